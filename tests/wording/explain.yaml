address-of-gateway: that of {0}'s gateway
closed-by-policy: go to this cluster; {0} is closed to all known callers by a NetworkPolicy
domain-not-listed: '{0} does not list {1}'
domain-one-sided: one side does not accept
domain-unknown: only in some trust domains
exporter-refused: which exports it, is refused ({0})
fails-at: at the {0} in {1}
goes-directly: goes directly
kind-hidden: may not list the kind {0}
label-unread: check that namespace {0} has
link-down: the link to {0} is down
lossy: Some calls are slow or fail, because the path to {0}
mesh-policies-hidden: policies for the whole mesh
mirror-not-taken: istiod does not use
mirror-partly-taken: from some proxies
names-off: names off; call the ordinary name of the Service.
no-hop: no local hop, because {0}
no-such-cluster: no cluster {0} is known
no-such-pod: has no ready Pod of that name
not-allowed: allows {0} on port {1}
peer-chooses-version: waypoint of {0}, whose route chooses the version
pod-of-peer: is a Pod in {0}. Sidecars resolve this name
pod-unready: '{0} fails its readiness check'
policies-hidden: AuthorizationPolicies of namespace {0}
policies-unread: the {0} of {1} were not checked
policy-drops: '{0} drops connections from {1}'
shares: '{0} gets {1}, {2} gets {3}'
some-fail: 'About {0} of the calls fail at the {1} in {2}:'
takes-hop: takes the local hop
works: The call works, and is answered in {0}.
