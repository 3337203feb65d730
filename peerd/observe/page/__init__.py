"""The page at `/` of `--http-addr`: HTML rendered by peerd, without scripts or external resources.

pages.py chooses the view: page.py for the cluster, name_view.py for a name, peer_view.py for a peer.
findings.py turns peerd's state into findings, worst first, and history.py remembers how they changed. The
other files render parts. markup.py escapes every text.
"""
