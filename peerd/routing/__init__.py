"""Decides which clusters get the calls of each shared hostname, with which weight, and why.

Data runs in one direction:

1. Facts. backends.py describes each *import* (one service of one peer) by Pods, health, drain and verdict.
   own_pods.py, port_plans.py and steering_policies.py add our own Pods, the main port and the annotations.
   dangers.py finds the peers in which some calls would fail.
2. Shares. `shares` (shares.py) is a pure function of these facts. decision.py calls it, and keeps the result.
3. An encoder. For peerd's own ztunnels, weights.py gives endpoints a weight where that is needed. In mode
   addon, `assign_load` (peerd/addon/routing) finds the endpoints and whole weights for istiod.

The hop, the statuses and `explain` only read the results. docs/internals/routing.md lists each rule.

For example, `shop/reviews` has one ready Pod in east, where this peerd runs, six in west and two in north.
All three are on different networks, and north fails its probes:

1. West's backend has the rank HEALTHY, and north's the rank FAILING.
2. `shares` gives west its whole share, with the reason `serving`. North gets the share 0 and the reason
   `unreachable`, because healthier clusters exist.
3. `remote_workloads` makes one Workload of weight 6 behind west's gateway. North's serves no hostname.
4. `assign_load` gives west the weight 6, since istiod counts the local Pod as 1. West's mirror gets
   endpoints of that weight, and north's gets none. The fractions are 1/7 for east and 6/7 for west.
5. `NameStatus` collects what the condition `Routed` then says: calls go to this cluster and west, and north
   does not answer probes.

With the annotation `weights: east=50,west=50`, `shares` would give west half of the calls, and so the weight
1. With `trafficDistribution: PreferClose`, the proxies would keep all calls in east.
"""
