"""Gives our own Pods a weight above 1, so that a peer can get a small share of the calls (`--mode=addon`).

istiod gives each Pod the weight 1, and a peer cannot have less. But a WorkloadEntry with the Pod's address
can have any weight. For example, `reviews` has three Pods in east, and the weights `east=95,west=5`:

1. `Demands` (demands.py) finds that each Pod needs the weight 19, and which proxies must learn that.
2. `weight_entries` (entries.py) makes a WorkloadEntry for each ready Pod. The Pod owns it.
3. West gets no calls yet, because 5 % is nearer to nothing than to one Pod in four.
4. The API server reports the entries. `WeightedPods` (weighted_pods.py) now counts the Pods as 57, and
   `assign_load` gives west the weight 3.
5. When the weights end, `Spares` (spares.py) keeps each entry without a hostname, until its Pod goes.

So a peer's weight rises only after the entries exist, and the status stays true if they are refused.
"""
