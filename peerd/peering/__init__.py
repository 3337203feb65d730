"""Exchanges global services with the peerds of other clusters (protocol: api/peering/v1/README.md).

The steps between two peers, and their modules:

1. Dial: `dialer.py` keeps one link for each istio-remote Gateway. `link.py` connects and retries.
2. Hello: both sides check the certificate and the names of the other (`access.py`, `core/validation.py`).
3. Full sync: the dialler requests all exports (`core/session.py`, `core/subscription.py`), and the other side
   sends them (`server.py`, `exports.py`).
4. Updates: changes follow. `core/importer.py` keeps the valid ones and passes them on to derivation.
5. Heartbeat: the dialler sends one every 15 s and expects an answer (`core/heartbeat.py`).

docs/architecture.md says what happens when a peer disappears.
`persistence.py` keeps imports over restarts. `peers.py` has the table of peers that people see.
"""
