"""The settings of `peerd serve`: each annotated field of `ServeConfig` is one setting.

A field and its `Setting` define the flag, the variable `PEERD_...`, the key in the configuration file, the
text of `--help` and the row in docs/reference/settings.md. peerd/cli/config.py reads the values.
"""

from typing import Annotated, Literal

import msgspec

from peerd.model import forms
from peerd.model.endpoint_ranges import ENDPOINT_RANGE
from peerd.model.mode import RunMode
from peerd.model.record import Record
from peerd.model.sizes import SIZES

ENVOY_IMAGE = "docker.io/envoyproxy/envoy:distroless-v1.40.2"
GLOBAL_NAMES = ("on", "asked", "off")


class Setting(Record, frozen=True):
    """The description of one setting. `SETTINGS` adds what it can derive from the field of `ServeConfig`."""

    metavar: str
    """The form or unit of the value, as `--help` shows it. Empty if `choices` is set."""
    help: str
    example: str = ""
    default: str = ""
    """The default value, described in words. Empty if the field's own default is clear enough."""
    kind: Literal["text", "list", "switch", "seconds", "address", "target"] = "text"
    """How the text is read; the field's type does not decide this. `seconds` is a number from 1 to 300.

    `address` is an address to listen on. `target` is an address to connect to.
    """
    choices: tuple[str, ...] = ()
    form: forms.Form | None = None
    """The form of the text, or of each item of a list."""
    may_be_empty: bool = False
    """Whether the text may be empty. An empty text then means the same as a missing setting."""
    field: str = ""
    required: bool = False

    @property
    def name(self) -> str:
        """The name of the flag without the leading `--`. It is also the key in the configuration file."""
        return self.field.replace("_", "-")

    @property
    def variable(self) -> str:
        return f"PEERD_{self.field.upper()}"


class ServeConfig(Record, frozen=True):
    """The settings of one `peerd serve`. An empty host in an address means all interfaces."""

    source: Annotated[
        str,
        Setting(
            "kube[:PATH]|dir:PATH|URL|plugin:NAME[:TEXT]",
            "Where the objects of the cluster come from. kube: the API server of the cluster that peerd runs"
            " in. kube:PATH: the API server of a kubeconfig. dir:PATH: a directory of manifests. URL: an HTTP"
            " endpoint. plugin:NAME: an installed plug-in. Separate several sources with commas."
            " To add others to kube, use inventories.",
            "dir:./manifests",
        ),
    ]
    state_dir: Annotated[
        str,
        Setting(
            "DIR",
            "The directory for data that survives a restart. Each process needs its own directory.",
            "./state",
            form=forms.PATH,
        ),
    ]
    inventories: Annotated[
        str,
        Setting(
            "FILE",
            "A YAML file that lists inventories, such as EC2, ECS or a plug-in. Each adds workloads to the"
            " namespaces that the file gives it.",
            "./inventories.yaml",
            default="none",
            form=forms.PATH,
        ),
    ] = ""
    mode: Annotated[
        RunMode,
        Setting(
            "",
            "How peerd runs with an istiod. standalone: peerd serves ztunnels; there is no istiod. addon:"
            " an istiod serves everything, and peerd gives its Services the endpoints of other clusters.",
            choices=("standalone", "addon"),
        ),
    ] = RunMode.STANDALONE
    istiod_flags: Annotated[
        str,
        Setting(
            "",
            "Whether istiod's own flags allow istiod to read the objects that peerd writes. auto: read the"
            " flags from istiod's Deployment.",
            choices=("auto", "right", "wrong"),
        ),
    ] = "auto"
    istiod_addr: Annotated[
        str,
        Setting(
            "HOST:PORT",
            "The address of istiod's certificate service, for peerd's certificate in mode addon.",
            "istiod.istio-system.svc:15012",
            default="istiod's Service in the system namespace, port 15012",
            kind="target",
        ),
    ] = ""
    ca_cluster_id: Annotated[
        str,
        Setting(
            "ID",
            "The name by which istiod, or the CA at ca-addr, knows this cluster.",
            "Kubernetes",
            default="the cluster-id",
            form=forms.CLUSTER_ID,
        ),
    ] = ""
    istiod_token_file: Annotated[
        str,
        Setting(
            "FILE",
            "The service account token that peerd sends to istiod, or to the CA at ca-addr. The audience must"
            " be istio-ca.",
            form=forms.PATH,
        ),
    ] = "/var/run/secrets/tokens/istio-token"  # noqa: S105 (a path)
    istiod_root_file: Annotated[
        str,
        Setting(
            "FILE",
            "The root certificates of istiod, or of the CA at ca-addr, from ConfigMap istio-ca-root-cert.",
            form=forms.PATH,
        ),
    ] = "/var/run/secrets/istio/root-cert.pem"
    kube_context: Annotated[
        str, Setting("CTX", "The context in the kubeconfig.", "east", default="the current context")
    ] = ""
    cluster_id: Annotated[
        str,
        Setting("ID", "The id of this cluster. No peer may have the same id.", "east", form=forms.CLUSTER_ID),
    ] = "Kubernetes"
    trust_domain: Annotated[
        str,
        Setting(
            "TD",
            "The trust domain of this cluster.",
            "east.example.com",
            default="the trust domain in the mesh configuration, else cluster.local",
            form=forms.TRUST_DOMAIN,
            may_be_empty=True,
        ),
    ] = ""
    cluster_domain: Annotated[
        str,
        Setting(
            "DOMAIN",
            "The DNS domain of this cluster, as in the kubelets' clusterDomain. Services are called"
            " NAME.NAMESPACE.svc.DOMAIN.",
            form=forms.DOMAIN,
        ),
    ] = "cluster.local"
    system_namespace: Annotated[
        str,
        Setting(
            "NS",
            "The namespace of the control plane. Its label topology.istio.io/network names the network.",
            form=forms.NAMESPACE,
        ),
    ] = "istio-system"
    revision: Annotated[
        str,
        Setting(
            "REV",
            "The revision of this control plane. peerd reads the mesh configuration from ConfigMap"
            " istio-REV. It ignores objects whose label istio.io/rev names another revision.",
            "1-28",
            default="none: ConfigMap istio, and all objects",
            form=forms.REVISION,
            may_be_empty=True,
        ),
    ] = ""
    network: Annotated[
        str,
        Setting(
            "NET",
            "The network of this cluster, if the system namespace has no label topology.istio.io/network.",
            "east-net",
            form=forms.NETWORK,
            may_be_empty=True,
        ),
    ] = ""
    xds_addr: Annotated[
        str, Setting("HOST:PORT", "Serve delta xDS and certificates to ztunnels, over TLS.", kind="address")
    ] = ":15012"
    peer_addr: Annotated[
        str,
        Setting("HOST:PORT", "Serve the control planes of other clusters, over mutual TLS.", kind="address"),
    ] = ":15013"
    gateway_addr: Annotated[
        str,
        Setting(
            "HOST:PORT",
            "Serve xDS to this cluster's own east-west gateways, over mutual TLS.",
            ":15016",
            default="off",
            kind="address",
        ),
    ] = ""
    mirror_addr: Annotated[
        str,
        Setting(
            "HOST:PORT",
            "In mode addon, serve the mirrors of peers to istiod, over TLS. Without them, istiod gets no"
            " endpoints of other clusters.",
            ":15019",
            default="off",
            kind="address",
        ),
    ] = ""
    mirror_url: Annotated[
        str,
        Setting(
            "URL",
            "Where istiod finds the mirrors of all replicas.",
            "https://peerd.example.com:15019",
            default="the host of --mirror-addr, or else peerd's Service",
            form=forms.HTTPS_SERVER,
        ),
    ] = ""
    gateway_image: Annotated[
        str,
        Setting(
            "IMAGE",
            "If this is set, peerd runs the Gateways of class istio-eastwest. The value is the image of peerd"
            " for their Pods.",
            "registry.example.com/peerd:0.13.0",
            default="peerd runs no gateways",
            form=forms.IMAGE,
            may_be_empty=True,
        ),
    ] = ""
    gateway_namespaces: Annotated[
        tuple[str, ...],
        Setting(
            "NS,…",
            "More namespaces where peerd runs gateways, besides the system namespace. peerd's service"
            " account needs the same permissions there as in the system namespace.",
            "edge,istio-eastwest",
            kind="list",
            form=forms.NAMESPACE,
            may_be_empty=True,
        ),
    ] = ()
    trusted_gateway_namespaces: Annotated[
        tuple[str, ...],
        Setting(
            "NS,…",
            "peerd accepts Gateways of the classes istio-remote and istio-eastwest in these namespaces and in"
            " the system namespace. Every user who can create a Gateway there can link clusters."
            " istio-eastwest counts only after `expose` or `link` has set it up.",
            kind="list",
            form=forms.NAMESPACE,
            may_be_empty=True,
        ),
    ] = ("istio-eastwest",)
    endpoint_ranges: Annotated[
        tuple[str, ...],
        Setting(
            "[NS=]CIDR,…",
            "Addresses outside the cluster that all namespaces, or one, may offer through the east-west"
            " gateway. With NS=any, a namespace may also offer nodes and the Pods of other namespaces.",
            kind="list",
            example="10.20.0.0/16,shop=192.0.2.0/24",
            form=ENDPOINT_RANGE,
            may_be_empty=True,
        ),
    ] = ()
    gateway_parameters: Annotated[
        str,
        Setting(
            "",
            "What the ConfigMap of a gateway may set. checked: resources, placement, the gateway's Service"
            " and similar fields. any: every field; then every user who can write that ConfigMap can run any"
            " Pod there.",
            choices=("checked", "any"),
        ),
    ] = "checked"
    gateway_size: Annotated[
        str,
        Setting(
            "",
            "The size of the chart whose memory the gateways get. Only xlarge gives them more.",
            choices=tuple(SIZES),
        ),
    ] = "small"
    gateway_priority_class: Annotated[
        str,
        Setting(
            "NAME",
            "The PriorityClass of the gateways' Pods, or none. With a lower one than peerd's, a new"
            " Pod of peerd can evict a gateway.",
            form=forms.OBJECT,
        ),
    ] = "system-cluster-critical"
    envoy_image: Annotated[
        str,
        Setting(
            "IMAGE", "The image of an unmodified Envoy for the gateways, 1.36 or newer.", form=forms.IMAGE
        ),
    ] = ENVOY_IMAGE
    http_addr: Annotated[
        str,
        Setting(
            "HOST:PORT",
            "Serve /ready and /metrics. Authorised callers also get / and /debug.",
            kind="address",
        ),
    ] = ":15014"
    kiali_addr: Annotated[
        str,
        Setting(
            "HOST:PORT",
            "Serve the pages of --http-addr here too. Kiali requests /ready on port 8080.",
            "127.0.0.1:8080",
            default="off",
            kind="address",
        ),
    ] = ""
    debug_loopback: Annotated[
        str,
        Setting(
            "",
            "Which callers may see / and /debug over loopback, for example through a port-forward. open: all"
            " callers. token: only callers with a token, as for requests over the network.",
            choices=("open", "token"),
        ),
    ] = "open"
    count_traffic: Annotated[
        str,
        Setting(
            "",
            "Whether peerd counts the traffic between this cluster and others, for the page at / and the"
            " shared view. auto: yes, if prometheus-url is set or the view is shared.",
            choices=("auto", "on", "off"),
        ),
    ] = "auto"
    prometheus_url: Annotated[
        str,
        Setting(
            "URL",
            "The Prometheus that reads the metrics of ztunnels. peerd asks it for the traffic between this"
            " cluster and others.",
            "http://prometheus.monitoring:9090",
            default="peerd reads the ztunnels itself",
            form=forms.URL,
            may_be_empty=True,
        ),
    ] = ""
    prometheus_token_file: Annotated[
        str,
        Setting(
            "FILE", "A bearer token for the server at prometheus-url.", default="no token", form=forms.PATH
        ),
    ] = ""
    prometheus_ca_file: Annotated[
        str,
        Setting(
            "FILE",
            "The CA certificates for the TLS connection to the server at prometheus-url.",
            default="those of the system",
            form=forms.PATH,
        ),
    ] = ""
    insecure_plaintext_addr: Annotated[
        str,
        Setting(
            "127.0.0.1:PORT",
            "Serve delta xDS without TLS and authentication. Only a loopback address is allowed.",
            "127.0.0.1:15010",
            default="off",
            kind="address",
        ),
    ] = ""
    ca_dir: Annotated[
        str,
        Setting(
            "DIR",
            "The CA of this cluster: root, intermediate and key, as `peerd certs` writes them.",
            "./certs/east",
            default="in Kubernetes, the Secret cacerts or istio-ca-secret; elsewhere, a new self-signed"
            " root that is kept in the state directory and that no other cluster trusts",
            form=forms.PATH,
        ),
    ] = ""
    ca_addr: Annotated[
        str,
        Setting(
            "HOST:PORT",
            "An external CA that speaks Istio's protocol. peerd and its gateways get their certificates"
            " there. peerd then has no signing key, and writes no roots. This overrides istiod-addr.",
            "cert-manager-istio-csr.cert-manager.svc:443",
            default="peerd is the CA; in mode addon, istiod is",
            kind="target",
        ),
    ] = ""
    xds_cert_dir: Annotated[
        str,
        Setting(
            "DIR",
            "With ca-addr: the certificate for the host name by which ztunnels reach peerd, in tls.crt, and"
            " its key, in tls.key.",
            form=forms.PATH,
        ),
    ] = "/var/run/secrets/xds"
    snapshot_dir: Annotated[
        str,
        Setting(
            "DIR",
            "A directory that all replicas share. It holds the snapshot of imports, from which a new replica"
            " takes the services of peers that it cannot reach.",
            "/var/lib/peerd-snapshot",
            default="in Kubernetes, the ConfigMap peerd-imports; elsewhere, no snapshot",
            form=forms.PATH,
        ),
    ] = ""
    peering: Annotated[
        bool,
        Setting(
            "",
            "off: peerd reads the Gateways of other clusters, but does not connect to any peer.",
            kind="switch",
            choices=("on", "off"),
        ),
    ] = True
    probe_failover: Annotated[
        bool,
        Setting(
            "",
            "on: calls leave a cluster that does not answer peerd's probes. Use off if peerd's Pods may not"
            " reach port 15008 of other clusters. Calls then leave a cluster only when it is stale.",
            kind="switch",
            choices=("on", "off"),
        ),
    ] = True
    linking: Annotated[
        str,
        Setting(
            "",
            "How this cluster is linked to others. manual: you write each istio-remote Gateway. automatic:"
            " peerd also links to the clusters that its peers know, if linking-allow admits them.",
            choices=("manual", "automatic"),
        ),
    ] = "manual"
    linking_allow: Annotated[
        tuple[str, ...],
        Setting(
            "CLUSTER[=TD[=ISSUER]],…",
            "The clusters that may be linked automatically. An entry has a cluster id. It may also have a"
            " trust domain and the SHA-256 of the CA's public key. * means any.",
            "west,*=prod.example.com",
            default="every cluster of this trust domain",
            kind="list",
            form=forms.LINKING,
        ),
    ] = ("*",)
    linking_expire_after: Annotated[
        str,
        Setting(
            "DURATION",
            "An automatic link is removed when its cluster has been silent for this long. Without this"
            " setting, it stays for 24h, and then for as long as the cluster answers probes.",
            "7d",
            form=forms.DURATION,
            may_be_empty=True,
        ),
    ] = ""
    rollout_window: Annotated[
        str,
        Setting(
            "DURATION",
            "The default of the annotation peering.peerd.io/rollout-window. New policies can reach a peer's"
            " requests this late.",
            "10m",
            form=forms.WINDOW,
        ),
    ] = "0s"
    share_view: Annotated[
        str,
        Setting(
            "",
            "Whether operators of other clusters see this cluster's links and traffic totals, and how many"
            " global names and problems it has. auto: yes, if linking is automatic. off also"
            " withholds the digests of policies.",
            choices=("auto", "on", "off"),
        ),
    ] = "auto"
    global_names: Annotated[
        str,
        Setting(
            "",
            "Which shared Services get a global name, and the objects that it needs. on: all. asked: those"
            " with a scope label or a ServiceExport. off: none. Only mode addon accepts asked and off.",
            choices=GLOBAL_NAMES,
        ),
    ] = "on"
    global_names_if_new: Annotated[
        str,
        Setting(
            "",
            "The default of --global-names in a cluster where no peerd has run before. peerd records it in"
            " the ConfigMap peerd-defaults. The chart passes asked in mode addon.",
            choices=GLOBAL_NAMES,
        ),
    ] = "on"
    service_exports: Annotated[
        bool,
        Setting(
            "",
            "off: peerd ignores ServiceExports and writes no ServiceImports, because another program of"
            " this cluster handles them.",
            kind="switch",
            choices=("on", "off"),
        ),
    ] = True
    assume_ztunnel_features: Annotated[
        tuple[str, ...],
        Setting(
            "FEATURE,…",
            "peerd sends resources that need these features unchanged, even to a ztunnel that is too old or"
            " reports no version. This may be unsafe.",
            "visibility,dry_run",
            default="each ztunnel gets only what is safe for its version",
            kind="list",
            form=forms.FEATURE,
            may_be_empty=True,
        ),
    ] = ()
    wait_for_policies: Annotated[
        bool,
        Setting(
            "",
            "off: peerd becomes ready even if it cannot read input that may hold a policy. Calls that this"
            " policy would refuse are then allowed.",
            kind="switch",
            choices=("on", "off"),
        ),
    ] = True
    jwks_file: Annotated[
        str,
        Setting(
            "FILE",
            "The keys (JWKS) that verify the tokens of ztunnels.",
            "./tokens/jwks.json",
            default="in Kubernetes, the API server verifies the tokens",
            form=forms.PATH,
        ),
    ] = ""
    token_issuer: Annotated[
        str,
        Setting(
            "URL",
            "The only accepted issuer of tokens.",
            "https://kubernetes.default.svc",
            default="any issuer",
            form=forms.WORD,
        ),
    ] = ""
    token_audiences: Annotated[
        tuple[str, ...],
        Setting("AUD,…", "A token must have one of these audiences.", kind="list", form=forms.WORD),
    ] = ("istio-ca",)
    trusted_ztunnel_accounts: Annotated[
        tuple[str, ...],
        Setting(
            "NS/SA,…",
            "Service accounts of ztunnels. They may request certificates for the workloads on their node.",
            "istio-system/ztunnel",
            default="ztunnel in the system namespace and in istio-system",
            kind="list",
            form=forms.ACCOUNT,
        ),
    ] = ()
    long_certificates: Annotated[
        str,
        Setting(
            "",
            "Who may get a certificate for itself that lasts longer than a day. pods: only callers whose"
            " token is bound to a Pod. all: machines too; removing a machine does not end its certificate.",
            choices=("pods", "all"),
        ),
    ] = "pods"
    peer_service_account: Annotated[
        str,
        Setting(
            "SA",
            "The service account of all peers, and of this peerd. A Gateway may name a different account"
            " for its peer.",
            form=forms.OBJECT,
        ),
    ] = "peerd"
    peer_trust_domains: Annotated[
        tuple[str, ...],
        Setting(
            "TD,…",
            "More trust domains from which peers may connect. This cluster's trust domain and the trust"
            " domains in its istio-remote Gateways are always allowed.",
            "west.example.com",
            kind="list",
            form=forms.TRUST_DOMAIN,
            may_be_empty=True,
        ),
    ] = ()
    heartbeat_seconds: Annotated[
        int,
        Setting(
            "SECONDS",
            "The time between two heartbeats to a peer, from 1 to 300 seconds. A peer becomes stale when"
            " three heartbeats in a row are missing. Use the same value in all clusters.",
            kind="seconds",
        ),
    ] = 15
    log_format: Annotated[
        str,
        Setting(
            "",
            "The format of the log. auto: console on a terminal, else json.",
            choices=("auto", "json", "console"),
        ),
    ] = "auto"
    log_level: Annotated[
        str, Setting("", "The lowest level that is logged.", choices=("debug", "info", "warning", "error"))
    ] = "info"
    drain_seconds: float = 8.0
    """How long open streams may go on after SIGTERM. Users cannot set this field; only tests shorten it."""

    def __post_init__(self) -> None:
        msgspec.structs.force_setattr(self, "mode", RunMode(self.mode))
        if self.global_names != "on" and not self.mode.has_istiod:
            problem = f"mode {self.mode} needs global names"
            raise forms.ConfigError(
                "--global-names", self.global_names, problem, "remove it, or use --mode addon"
            )

    @property
    def own_host(self) -> str:
        """Peerd's Service. Tools and charts expect the name istiod, unless an istiod has it (D35)."""
        return self._host("peerd" if self.mode.has_istiod else "istiod")

    @property
    def external_ca(self) -> str:
        """The address of the CA that signs peerd's certificate; empty if peerd is the CA."""
        if self.ca_addr or not self.mode.has_istiod:
            return self.ca_addr
        return self.istiod_addr or self.gateway_ca

    @property
    def id_at_ca(self) -> str:
        """The cluster id in requests for a certificate."""
        return self.ca_cluster_id or self.cluster_id

    @property
    def gateway_ca(self) -> str:
        """The address of the CA that signs for gateways. It is istiod, if there is one (D34)."""
        return self.ca_addr or f"{self._host('istiod')}:15012"

    def _host(self, service: str) -> str:
        revision = f"-{self.revision}" if self.revision else ""
        return f"{service}{revision}.{self.system_namespace}.svc"

    @property
    def links_itself(self) -> bool:
        return self.peering and self.linking == "automatic"

    @property
    def shares_view(self) -> bool:
        """Whether operators of other clusters may see the state of this one."""
        return self.share_view == "on" or (self.share_view == "auto" and self.links_itself)

    @property
    def counts_traffic(self) -> bool:
        is_needed = bool(self.prometheus_url) or self.shares_view
        return self.count_traffic == "on" or (self.count_traffic == "auto" and is_needed)

    @property
    def ztunnels(self) -> tuple[str, ...]:
        """The service accounts of trusted ztunnels, as `namespace/account`."""
        default = (f"{self.system_namespace}/ztunnel", "istio-system/ztunnel")
        return self.trusted_ztunnel_accounts or tuple(dict.fromkeys(default))


def _default_text(value: object) -> str:
    if isinstance(value, tuple):
        return ",".join(value)
    return "on" if value is True else str(value)


SETTINGS = tuple(
    msgspec.structs.replace(
        setting,
        field=field.name,
        required=field.required,
        metavar=setting.metavar or "|".join(setting.choices),
        default="" if field.required else setting.default or _default_text(field.default),
    )
    for field in msgspec.structs.fields(ServeConfig)
    for setting in getattr(field.type, "__metadata__", ())
)
"""All settings, in the order of `--help`."""
