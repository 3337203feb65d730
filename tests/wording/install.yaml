asks: Install cluster {0} in context {1}
kubernetes-unsupported: 'Kubernetes {0}: Istio {1} does not support it; use {2}'
move-mesh-config: move it to {0}
no-waypoints: without istiod, and so without waypoints
not-ready: 'is not ready: {0}'
ready: Cluster {0} is ready
