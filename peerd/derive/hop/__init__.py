"""Configures the local hop, in which calls to peers first pass this cluster's own east-west gateway.

ztunnel never retries a connection, but the gateway's Envoy does. So if a peer dies, the hop sends a new
connection to another cluster, even while peerd is down. This package decides which links use the hop
(links.py), which gateway Pods can carry it (replicas.py), and which upstreams the hop's Envoy and the
ztunnels get (targets.py). The hop's routes come from `peerd.routing`. See docs/optional/local-hop.md.

Example: east has a link to west, and its Gateway `istio-eastwest` gets `peering.peerd.io/local-hop=true`.

1. `HopLinks` gives that Gateway a listener on port 15007, and selects the link to west.
2. The gateway's Pods are replaced by two that have this port. `HopReplicas` finds them once they are ready,
   and has them probed.
3. `HopUpstreams` gives the hop's Envoy the addresses and the identity of west's gateway.
4. In mode addon, `HopUpstreams.in_use` now lists the link, so west's mirror names the Service
   `istio-eastwest-hop` as west's gateway. In standalone, ztunnels get a Service whose endpoints are the two
   Pods.

If both Pods then fail their probes, calls go directly to west's gateway again.
"""
