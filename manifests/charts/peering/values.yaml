# This cluster's own gateway, through which other clusters come in.
eastwest:
  create: false
  name: istio-eastwest
  # This cluster's id and network. They must equal those of its control plane.
  cluster: ""
  network: ""
  deployment: {}
  # Run as user 65532. Set it to false where the platform assigns user ids, as OpenShift does.
  fixedUser: true
  # loadbalancer or nodeport. Peers receive the addresses of the first type in the list.
  dataplaneServiceTypes: [loadbalancer]
  # Also pass on calls between Pods with sidecars, on port 15443 (docs/reference/gateway.md), and allow bridges (docs/optional/sidecars.md).
  sidecars: false
  # More annotations of the Gateway. Those for a cloud's load balancer belong in service.metadata.annotations.
  annotations: {}
  # Merged into the objects that peerd creates for the Gateway (Deployment, Service, HorizontalPodAutoscaler, PodDisruptionBudget).
  # A new load balancer is internal, unless the Service asks for a public one (docs/platform/load-balancers.md#a-public-address).
  service: {}
  horizontalPodAutoscaler: {}
  podDisruptionBudget: {}

# The clusters that this one calls. List all of them: a peer that you remove from the list is unlinked.
remote:
  create: false
  items: []
  # - name: istio-remote-peer-west # default: istio-remote-peer-<cluster>
  #   namespace: istio-eastwest    # default: that of the release
  #   cluster: west
  #   network: west-network
  #   addressType: IPAddress       # or Hostname
  #   address: 203.0.113.7
  #   moreAddresses: [{type: IPAddress, value: 203.0.113.8}]
  #   preferredDataplaneServiceType: loadbalancer
  #   nodeport: 31512              # the peer's node port for 15012; default: 15012 itself
  #   dataPort: 31508              # the peer's node port for 15008; default: 15008 itself
  #   trustDomain: west.local      # default: ours
  #   region: us-west1
  #   zone: us-west1-a
  #   serviceAccount: istio-eastwest
  #   annotations: {peering.peerd.io/import-namespaces: "shop,sales"} # docs/reference/annotations.md lists them

# Gives waypoints and ingress gateways a network name, if the mesh has none. `peerd join --generate` sets these values.
proxyConfig:
  create: false
  name: peerd-join
  # Istio's root namespace. By default it is that of the release.
  namespace: ""
  environmentVariables: {} # ISTIO_META_NETWORK: east-net

# Labels of all objects of this chart, and of the gateway's objects and Pods. They cannot replace the chart's own.
commonLabels: {}
