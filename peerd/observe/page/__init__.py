"""The page at `/` of `--http-addr`: HTML rendered by peerd, without external resources.

pages.py chooses the view: page.py for the cluster, name_view.py for a name, peer_view.py for a peer.
verdicts.py and own_cluster.py turn peerd's state into verdicts, worst first, and history.py remembers how
they changed. The other files render parts. markup.py escapes every text.
"""
