"""Generates the ServiceEntries and WorkloadEntries through which istiod serves global names.

istiod does not know a hostname such as `reviews.shop.mesh.internal`, and gives a ServiceEntry no endpoints
from other clusters. So peerd writes a ServiceEntry for the hostname (service_entries.py), and
WorkloadEntries for the peers' endpoints (workload_entries.py, with input from peer_entries.py,
remote_sidecars.py and istiod_weights.py). ztunnels reach other networks over a *synthetic waypoint*: a
waypoint that has no proxy (synthetic_waypoints.py). A mixed name's synthetic waypoint also leads to the local
Pods (peerd/addon/routing/local_gateway.py). The other modules report what these objects cannot express.

Example, in mode addon: east and west are in different networks. In both, `shop/reviews` asks for a global
name and has no waypoint. West has three ready Pods, and an HTTPRoute of east's ingress gateway names the
global name.

1. `EntryPlacements` chooses the namespace `shop` and the Service's own selector.
2. `GlobalServiceEntries` makes the ServiceEntry `autogen.shop.reviews`, which thus selects east's Pods.
3. `PeerGatewayEndpoints` and `RemoteWorkloadEntries` make a WorkloadEntry for west. It has no address, but a
   network that leads to west's gateway. Nothing selects it yet.
4. East's last Pod stops. `RoutedEntries` changes the ServiceEntry's selector to that WorkloadEntry's label,
   so the ingress gateway calls west. It also binds the ServiceEntry to the synthetic waypoint, so ztunnels
   call west too.

With the traffic distribution `Any`, the name is mixed after step 3. A second ServiceEntry then selects west's
WorkloadEntry, and the first is bound to the synthetic waypoint, which has the gateways of both clusters.
"""
