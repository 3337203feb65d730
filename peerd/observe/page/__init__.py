"""The page at `/` of `--http-addr`: HTML rendered by peerd, without scripts or external resources.

findings.py turns peerd's state into findings, worst first. tables.py, mesh_picture.py and style.py render the
parts of the page, and page.py puts them together. markup.py escapes every text.
"""
