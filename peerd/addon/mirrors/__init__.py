"""Computes the Kubernetes objects that istiod sees of each peer in mode addon (docs/internals/mirrors.md).

istiod reads each peer as a remote cluster, the peer's *mirror*. Routing has already decided which peers get a
hostname's calls, and with which weight (`LoadAssignment`). This package expresses that as Services, Pods,
EndpointSlices and Gateways, which peerd/addon/mirror_server then serves.
Pods on our own network are mirrored with their real addresses.
A peer in another network gets *synthetic* Pods, which istiod replaces with that peer's
east-west gateway. istiod gives each address the weight 1, so a weight becomes a number of addresses.

For example, `shop/reviews` has one ready Pod in east, and three in west, which is in another network. East's
mirror of west then has these objects:

- The Service `shop/reviews`, copied from east's own (services.py).
- One synthetic Pod with the service account of west's Pods (synthetic_pods.py).
- An EndpointSlice that lists this Pod under three addresses, for Envoys, and one with two addresses that
  name no Pod, for ztunnels. So both give west the weight 3.
- Gateways with those addresses of west's gateway that answer probes (networks.py).
- The Namespaces `shop` and `istio-system`, and the mesh's ConfigMap (mirrors.py).

If west fails its probes, the Pod and the EndpointSlices leave. Its service account stays in one more mirror
(identities.py), so that proxies accept its certificate as soon as it returns.
"""
