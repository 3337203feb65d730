"""Transports carry streams of bytes, with metadata and a peer certificate. `base.py` has the contract.

peerd's own HTTP/2 implementation serves all gRPC ports and dials peers. peerd's other gRPC clients use
grpc.aio. Tests also use an in-memory transport. One conformance suite (tests/conformance/test_transport.py)
checks all three transports.
"""
