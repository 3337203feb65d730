"""Gives a DestinationRule's subsets by Pod labels the matching Pods of peers (docs/internals/subsets.md).

Routing has already given each peer a weight for the whole hostname. This package divides that among the
groups of the peer's Pods. For example, east has the subsets `v1` and `v2` of `shop/reviews`. West is in
another network, has the weight 3, and announces two Pods with `version=v1` and one with `version=v2`:

1. Each group gets an address of east's own gateway (addresses.py).
2. Nothing keeps west out, such as a waypoint that would choose the version again (obstacles.py).
3. The groups get the weights 2 and 1, and west's ordinary endpoint keeps none (assignments.py).
4. West's mirror gets a Pod with each label, in a network whose gateway is that address
   (addon/mirrors/subset_endpoints.py).
5. East's gateway sends the tunnels for each address to west's, and asks for the group (gateway_routes.py).

Steps 3 and 4 wait until a route names one of the subsets. The gateway refuses callers whose egress policies
forbid west (egress.py).

Pods on our own network need no address, only their labels. reports/subsets.py says why a subset lacks a
peer. weights.py makes steering hold within each subset, and envoy_shares.py tells the status the result.
"""
