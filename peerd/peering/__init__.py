"""Exchanges global services with the peerds of other clusters (protocol: api/peering/v1/README.md).

Two peers go through these steps, in the modules shown:

1. Dial: `dialer.py` keeps one link for each istio-remote Gateway. `link.py` connects and retries.
2. Hello: each side checks the other side's certificate and the names that the other side claims
   (`access.py`, `core/validation.py`).
3. Full sync: the dialler requests all exports (`core/session.py`, `core/subscription.py`), and the other side
   sends them (`server.py`, `exports.py`).
4. Updates: the other side sends each later change. `core/importer.py` keeps the valid changes and passes them
   on to derivation.
5. Heartbeat: the dialler sends a heartbeat every 15 s and expects an answer (`core/heartbeat.py`).

docs/internals/code-paths.md says what happens when a peer disappears.
`persistence.py` keeps imports over restarts. `peers.py` has the table that shows peers to operators.
"""
