"""Decides which clusters get the calls of each shared hostname, with which weight, and why.

The inputs are the services that peers export (an *import* is one service of one peer), the results of health
probes, and the local Services with their annotations and DestinationRules. `Routing.route` (decision.py)
judges one peer in both modes: it returns a `CallShare`, which has the peer's share and the reason.
In mode addon, `assign_load` (rules.py) then takes all routes of a hostname, and returns a `LoadAssignment`:
the endpoints and whole weights that istiod can express. The mirrors, the WorkloadEntries, the hop and the
Service's status only read that result. docs/internals/architecture.md lists each rule with its function.

For example, `shop/reviews` has one ready Pod in east, where this peerd runs, six in west and two in north.
All three are on different networks, and north fails its probes:

1. `rank_of` gives west the best health rank, and north the rank FAILING.
2. `Routing.route` gives west its whole share, with the reason `serving`. North gets the share 0 and the
   reason `unreachable`, because healthier clusters exist.
3. `remote_workloads` makes one Workload of weight 6 behind west's gateway. North's serves no hostname.
4. `assign_load` gives west the weight 6, since istiod counts the local Pod as 1. West's mirror gets
   endpoints of that weight, and north's gets none. The fractions are 1/7 for east and 6/7 for west.
5. `NameStatus` collects what the condition `Routed` then says: calls go to this cluster and west, and north
   does not answer probes.

With the annotation `weights: east=50,west=50`, `plan_steering` would change step 2, and west would get the
weight 1. With `trafficDistribution: PreferClose`, the proxies would keep all calls in east.
"""
