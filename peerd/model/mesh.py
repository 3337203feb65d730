"""Settings of the mesh and of this cluster (decision D6)."""

from typing import Any

import msgspec

from peerd.model.keys import ISTIO_GLOBAL
from peerd.model.kube.meta import KubeRecord, LabelSelector
from peerd.model.mode import RunMode
from peerd.model.record import Record

API_SERVER = "default/kubernetes"
"""This Service never leaves its cluster."""


class Settings(Record, frozen=True):
    """The settings of peerd that derivation needs. They override the mesh configuration."""

    cluster_id: str = "Kubernetes"
    trust_domain: str = ""  # empty: taken from the mesh configuration
    system_namespace: str = "istio-system"
    network: str = ""  # used if the system namespace has no label `topology.istio.io/network`
    revision: str = ""
    peering: bool = True
    probe_failover: bool = True  # whether the results of probes decide where calls go (D60)
    domain: str = "cluster.local"  # the DNS domain: Services are `<name>.<namespace>.svc.<domain>`
    # The service account of a peer's control plane, unless the peer's Gateway names another account (D14).
    peer_service_account: str = "peerd"
    mode: RunMode = RunMode.NO_API_SERVER
    is_mode_known: bool = True  # it is not if `peerd explain` cannot ask peerd, and derives by itself
    gateway_namespaces: tuple[str, ...] = ()  # where peerd runs east-west gateways
    envoy_image: str = ""  # of these gateways; empty if peerd runs none
    # Gateways that link clusters are trusted in these namespaces and in the system namespace. Our own
    # east-west gateways are trusted in the same namespaces, and also in `gateway_namespaces`.
    trusted_gateway_namespaces: tuple[str, ...] = ("istio-eastwest",)
    endpoint_ranges: tuple[str, ...] = ()  # as peerd/model/endpoint_ranges.py reads them
    service_exports: bool = True  # whether our own and our peers' ServiceExports have an effect
    has_namespaces: bool = False  # whether the source has a Namespace for each object, as an API server does
    global_names: bool = True  # whether services have other names than their ordinary one
    only_asked_names: bool = False  # a Service needs a scope label or a ServiceExport to get them
    sends_digests: bool = True  # whether peers get the digests of our services' policies
    rollout_seconds: int = 0  # the rollout window of a service without that annotation

    @property
    def lacks_istiod(self) -> bool:
        """Whether it is certain that nothing configures Istio's Envoys."""
        return self.is_mode_known and not self.mode.has_istiod


class ScopeRule(KubeRecord, frozen=True):
    """An entry of `serviceScopeConfigs`. It sets the scope of a service if both selectors match."""

    namespace_selector: LabelSelector = LabelSelector()
    services_selector: LabelSelector = LabelSelector()
    scope: str = "LOCAL"


class VisibilityRule(KubeRecord, frozen=True):
    """An entry of `matchingRules`. A rule of an unknown kind has no selector, and matches nothing."""

    namespace_selector: LabelSelector | None = None


class VisibilityPolicy(KubeRecord, frozen=True):
    """An entry of `serviceEntryVisibility.policies`: it applies where all its rules match."""

    visibility: str = ""
    matching_rules: tuple[VisibilityRule, ...] = ()


class ServiceEntryVisibility(KubeRecord, frozen=True):
    """Who sees ServiceEntries: PUBLIC (the default), NAMESPACE or NONE. The first matching policy wins."""

    default_visibility: str = ""
    policies: tuple[VisibilityPolicy, ...] = ()


class CaCertificate(KubeRecord, frozen=True):
    """An entry of `caCertificates`: root certificates (PEM) for the trust domains in `trust_domains`."""

    pem: str = ""
    trust_domains: tuple[str, ...] = ()


class HostSettings(KubeRecord, frozen=True):
    """The field `settings` of an entry of `serviceSettings`."""

    cluster_local: bool = False


class ServiceSettings(KubeRecord, frozen=True):
    """An entry of `serviceSettings`. A host may begin with `*`."""

    hosts: tuple[str, ...] = ()
    settings: HostSettings = HostSettings()


class Distribution(KubeRecord, frozen=True):
    """An entry of `localityLbSetting.distribute`. `to` has a weight for each locality, such as `eu/*`."""

    to: dict[str, int | str] = {}
    source: str = msgspec.field(default="", name="from")


class LocalityLbSetting(KubeRecord, frozen=True):
    """How Envoys choose among localities. A DestinationRule has this field too."""

    enabled: bool = True
    distribute: tuple[Distribution, ...] = ()
    failover_priority: tuple[str, ...] = ()

    @property
    def names_network(self) -> bool:
        """Whether it prefers a network by its name."""
        return any(label.startswith("topology.istio.io/network=") for label in self.failover_priority)


class DefaultTrafficPolicy(KubeRecord, frozen=True):
    """What ingress gateways and sidecars apply where a DestinationRule is silent. Waypoints ignore it."""

    outlier_detection: dict[str, Any] | None = None


class PathNormalization(KubeRecord, frozen=True):
    """How Envoys change a path before policies read it."""

    normalization: str | int = "DEFAULT"


class ProxyDefaults(KubeRecord, frozen=True):
    """The part of `defaultConfig` that changes the headers of a request."""

    proxy_headers: dict[str, Any] = {}

    @property
    def text(self) -> bytes:
        return msgspec.json.encode(self.proxy_headers, order="sorted")


class MeshConfig(KubeRecord, frozen=True):
    """The fields of Istio's MeshConfig that peerd reads, with the ambient profile's defaults (D6, D25)."""

    trust_domain: str = "cluster.local"
    trust_domain_aliases: tuple[str, ...] = ()
    root_namespace: str = ""  # empty: the system namespace
    discovery_selectors: tuple[LabelSelector, ...] = ()
    service_scope_configs: tuple[ScopeRule, ...] = (
        ScopeRule(services_selector=LabelSelector({ISTIO_GLOBAL: "true"}), scope="GLOBAL"),
    )
    service_entry_visibility: ServiceEntryVisibility = ServiceEntryVisibility()
    default_service_export_to: tuple[str, ...] = ()
    default_destination_rule_export_to: tuple[str, ...] = ()
    ca_certificates: tuple[CaCertificate, ...] = ()
    service_settings: tuple[ServiceSettings, ...] = ()
    locality_lb_setting: LocalityLbSetting = LocalityLbSetting()
    default_traffic_policy: DefaultTrafficPolicy = DefaultTrafficPolicy()
    path_normalization: PathNormalization = PathNormalization()
    default_config: ProxyDefaults = ProxyDefaults()

    def is_cluster_local(self, host: str) -> bool:
        """Return whether istiod keeps Envoys' calls to a Service in the cluster. The narrowest rule wins."""
        suffix = host.split(".", 2)[-1]
        rules = {f"*.kube-system.{suffix}": True, f"kubernetes.default.{suffix}": True}
        rules |= {name: rule.settings.cluster_local for rule in self.service_settings for name in rule.hosts}
        wildcards = (name for name in rules if name.startswith("*") and host.endswith(name[1:]))
        return rules.get(host, rules.get(max(wildcards, key=len, default=host), False))
