"""Carries streams of bytes with metadata and a peer certificate. `base.py` has the contract.

Our own HTTP/2 serves all ports and connects peers; other clients use grpc.aio. Tests also have a transport
in memory. One conformance suite (tests/conformance/test_transport.py) checks them all.
"""
