# The name by which peers know this cluster. Each cluster needs a different one.
clusterId: Kubernetes

# standalone: peerd serves this cluster's ztunnels. Its Service is named istiod.
# addon: an unmodified istiod keeps all its proxies. peerd gives its Services the endpoints of other clusters.
#        Its Service is named peerd.
mode: standalone

# The network of this cluster, if its system namespace has no label topology.istio.io/network.
network: ""

# If empty, the trust domain of the mesh configuration is used, or else cluster.local.
trustDomain: ""

# Other trust domains whose workloads call ours, or are called by ours (docs/optional/trust-domains.md). Write a name, or for a cluster
# with a root of its own {name: ..., roots: PEM}. Our own trust domain may be in the list.
trustedDomains: []

# An external CA that speaks Istio's protocol, such as cert-manager-istio-csr.cert-manager.svc:443. peerd then has no
# signing key and no right on Secrets. Set caAddress of ztunnel's chart to the same (docs/optional/external-ca.md).
caAddress: ""
# With caAddress: the TLS Secret with a certificate for peerd's Service, which ztunnels verify. istio-csr makes this one.
xdsSecret: istiod-tls

# The cluster's DNS domain, if it is not cluster.local. Set the same in the ztunnels' variable CLUSTER_DOMAIN.
clusterDomain: ""

# A revision reads ConfigMap istio-<revision> and is served as istiod-<revision>.
revision: ""

image:
  repository: peerd
  # Empty: the chart's appVersion.
  tag: ""
  # Such as sha256:0f3a…. It pins the image of peerd and of the gateways' companion, whatever the tag says.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# All replicas serve ztunnels. One of them writes to the API server.
replicas: 2

# small: 5,000 Pods and 20 peers; medium: 50,000 Pods and 200 peers; large: 2,000 peers.
# With two peers, peerd's request covers 500, 2,400 or 8,000 shared Services behind waypoints, but the gateways'
# only 300. xlarge is large with gateways for 9,000. `peerd check` names the size to take.
size: small
# If set, this overrides the size for peerd, but not for the gateways.
resources: {}

# Standalone: MeshConfig fields (trustDomain, discoverySelectors, serviceScopeConfigs, caCertificates, ...),
# written to ConfigMap istio (or istio-<revision>), key mesh. With null, the chart creates no ConfigMap.
meshConfig: {}

# Any option of `peerd serve` that has no value of its own above, without its dashes: {log-level: debug}.
# Without global-names, a new installation in mode addon gets asked, and an older one keeps on.
settings: {}

# peerd runs an Envoy for each Gateway of class istio-eastwest in its own namespace and in `namespaces`, which must
# exist. It configures them on port 15016. To choose the Envoy, use settings: {envoy-image: ...}.
gateways:
  create: true
  namespaces: []
  # More namespaces in which Gateways of the classes istio-remote and istio-eastwest have an effect. Anybody who can
  # create a Gateway there can link clusters to this one, so do not list a tenant's namespace.
  # istio-eastwest counts only if `namespaces` above lists it, or after `peerd multicluster expose`.
  trustedNamespaces: [istio-eastwest]

# Create the GatewayClasses. Next to an istiod, the chart creates only istio-eastwest: istiod creates istio-remote.
gatewayClasses:
  create: true

# A snapshot of the services of peers lets a new Pod serve them while a peer's control plane is away. It is in the
# ConfigMap peerd-imports. If the status of a link says that it does not fit, name a PersistentVolumeClaim here. All
# replicas mount it, so it must be ReadWriteMany (docs/reference/server.md#the-snapshot-of-imports).
imports:
  existingClaim: ""

# Inventories whose workloads join the mesh, by name (docs/optional/inventories.md, docs/optional/aws.md). The namespaces must exist.
#   vms:
#     ec2: {region: eu-west-1, tags: {mesh: east}}
#     namespaces: {shop: [legacy]}  # each namespace with the service accounts that tags may choose
inventories: {}

aws:
  # A Secret with AWS's file `credentials`, or its file `config`, or both. Leave it empty for EKS Pod Identity, and for
  # IRSA, whose role goes into serviceAccount.annotations.
  existingSecret: ""

# Rights on the Secrets of the system namespace. The threat model says what a stolen token of peerd can do with each.
rights:
  # peerd creates Secret istio-ca-secret if there is no CA. auto: grant the right only if helm finds neither that Secret nor
  # cacerts. `helm template`, which Argo CD uses, finds nothing: write never there if you bring a CA. Or always.
  createCaSecret: auto
  # Let peerd warn of Istio's leftover remote Secrets. This right can read every Secret of the namespace.
  listSecrets: false

# Run as user 65532. Set it to false where the platform assigns user ids, as OpenShift does.
fixedUser: true
# Fields that replace those of the chart in the security context of its Pods, and in that of their containers.
podSecurityContext: {}
securityContext: {}

# More environment variables of peerd, as in a Pod: [{name: HTTPS_PROXY, value: ...}]. peerd's own options belong in settings.
extraEnv: []

# Labels of all objects and Pods of this chart. They cannot replace the chart's own.
commonLabels: {}

serviceAccount:
  annotations: {}

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
# If empty, replicas prefer different nodes and zones.
affinity: {}
topologySpreadConstraints: []
# The gateways get this class too. For a built-in one (system-…), the chart also creates ResourceQuotas that allow it.
priorityClassName: system-cluster-critical

podDisruptionBudget:
  # Created only if there is more than one replica.
  create: true
  maxUnavailable: 1

networkPolicy:
  create: true
  # In mode addon: more addresses that may read the mirrors. An istiod with hostNetwork needs those of its nodes.
  istiodRanges: []

podMonitor:
  # Needs the CRD monitoring.coreos.com/v1 PodMonitor.
  create: false
  interval: 15s
  labels: {}

# Alerts, each with a link to the page of the docs that helps.
prometheusRule:
  # Needs the CRD monitoring.coreos.com/v1 PrometheusRule.
  create: false
  # Labels by which your Prometheus selects rules, such as {release: prometheus}.
  labels: {}
  # Where the project's files are published, such as https://git.example.com/peerd/blob/main/. Empty: alerts name the
  # page by its path in the project, such as docs/reference/checks.md#peers.
  docsUrl: ""

# A Grafana dashboard, in a ConfigMap with the label grafana_dashboard: "1", which Grafana's sidecar loads.
dashboard:
  create: false
  # For the sidecar, such as {grafana_folder: Mesh}.
  annotations: {}

# With the hook, `helm uninstall` removes all objects that peerd generated. CRDs stay. The CA's Secret and the root
# ConfigMaps stay too, unless purge is on.
uninstall:
  hook: true
  purge: false
