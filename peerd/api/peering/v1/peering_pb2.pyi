from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Scope(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SCOPE_UNSPECIFIED: _ClassVar[Scope]
    GLOBAL: _ClassVar[Scope]
    SEGMENT: _ClassVar[Scope]
SCOPE_UNSPECIFIED: Scope
GLOBAL: Scope
SEGMENT: Scope

class FederatedService(_message.Message):
    __slots__ = ("summary", "capacity", "sidecars", "endpoints_digest", "renewed_parts", "routed_capacity", "groups", "port_sets", "new_ports")
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    CAPACITY_FIELD_NUMBER: _ClassVar[int]
    SIDECARS_FIELD_NUMBER: _ClassVar[int]
    ENDPOINTS_DIGEST_FIELD_NUMBER: _ClassVar[int]
    RENEWED_PARTS_FIELD_NUMBER: _ClassVar[int]
    ROUTED_CAPACITY_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    PORT_SETS_FIELD_NUMBER: _ClassVar[int]
    NEW_PORTS_FIELD_NUMBER: _ClassVar[int]
    summary: Summary
    capacity: _containers.RepeatedCompositeFieldContainer[Capacity]
    sidecars: _containers.RepeatedCompositeFieldContainer[Capacity]
    endpoints_digest: int
    renewed_parts: int
    routed_capacity: _containers.RepeatedCompositeFieldContainer[Capacity]
    groups: PodGroups
    port_sets: _containers.RepeatedCompositeFieldContainer[PortSet]
    new_ports: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, summary: _Optional[_Union[Summary, _Mapping]] = ..., capacity: _Optional[_Iterable[_Union[Capacity, _Mapping]]] = ..., sidecars: _Optional[_Iterable[_Union[Capacity, _Mapping]]] = ..., endpoints_digest: _Optional[int] = ..., renewed_parts: _Optional[int] = ..., routed_capacity: _Optional[_Iterable[_Union[Capacity, _Mapping]]] = ..., groups: _Optional[_Union[PodGroups, _Mapping]] = ..., port_sets: _Optional[_Iterable[_Union[PortSet, _Mapping]]] = ..., new_ports: _Optional[_Iterable[int]] = ...) -> None: ...

class PortSet(_message.Message):
    __slots__ = ("ports", "capacity")
    PORTS_FIELD_NUMBER: _ClassVar[int]
    CAPACITY_FIELD_NUMBER: _ClassVar[int]
    ports: _containers.RepeatedScalarFieldContainer[int]
    capacity: _containers.RepeatedCompositeFieldContainer[Capacity]
    def __init__(self, ports: _Optional[_Iterable[int]] = ..., capacity: _Optional[_Iterable[_Union[Capacity, _Mapping]]] = ...) -> None: ...

class PodGroups(_message.Message):
    __slots__ = ("keys", "groups")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedScalarFieldContainer[str]
    groups: _containers.RepeatedCompositeFieldContainer[PodGroup]
    def __init__(self, keys: _Optional[_Iterable[str]] = ..., groups: _Optional[_Iterable[_Union[PodGroup, _Mapping]]] = ...) -> None: ...

class PodGroup(_message.Message):
    __slots__ = ("labels", "healthy", "missing_ports")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    LABELS_FIELD_NUMBER: _ClassVar[int]
    HEALTHY_FIELD_NUMBER: _ClassVar[int]
    MISSING_PORTS_FIELD_NUMBER: _ClassVar[int]
    labels: _containers.ScalarMap[str, str]
    healthy: int
    missing_ports: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, labels: _Optional[_Mapping[str, str]] = ..., healthy: _Optional[int] = ..., missing_ports: _Optional[_Iterable[int]] = ...) -> None: ...

class Summary(_message.Message):
    __slots__ = ("name", "namespace", "global_host", "local_host", "scope", "takeover", "aliases", "ports", "identities", "distribution", "waypoint", "created", "headless", "affinity_seconds", "failover", "weights", "min_ready", "ip_family", "cluster_name", "pods", "policies", "bridge", "protection", "no_global_names", "names_unasked", "suspect", "no_spreading", "pods_unready")
    NAME_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    GLOBAL_HOST_FIELD_NUMBER: _ClassVar[int]
    LOCAL_HOST_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    TAKEOVER_FIELD_NUMBER: _ClassVar[int]
    ALIASES_FIELD_NUMBER: _ClassVar[int]
    PORTS_FIELD_NUMBER: _ClassVar[int]
    IDENTITIES_FIELD_NUMBER: _ClassVar[int]
    DISTRIBUTION_FIELD_NUMBER: _ClassVar[int]
    WAYPOINT_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    HEADLESS_FIELD_NUMBER: _ClassVar[int]
    AFFINITY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    FAILOVER_FIELD_NUMBER: _ClassVar[int]
    WEIGHTS_FIELD_NUMBER: _ClassVar[int]
    MIN_READY_FIELD_NUMBER: _ClassVar[int]
    IP_FAMILY_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_NAME_FIELD_NUMBER: _ClassVar[int]
    PODS_FIELD_NUMBER: _ClassVar[int]
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    BRIDGE_FIELD_NUMBER: _ClassVar[int]
    PROTECTION_FIELD_NUMBER: _ClassVar[int]
    NO_GLOBAL_NAMES_FIELD_NUMBER: _ClassVar[int]
    NAMES_UNASKED_FIELD_NUMBER: _ClassVar[int]
    SUSPECT_FIELD_NUMBER: _ClassVar[int]
    NO_SPREADING_FIELD_NUMBER: _ClassVar[int]
    PODS_UNREADY_FIELD_NUMBER: _ClassVar[int]
    name: str
    namespace: str
    global_host: str
    local_host: str
    scope: Scope
    takeover: bool
    aliases: _containers.RepeatedScalarFieldContainer[str]
    ports: _containers.RepeatedCompositeFieldContainer[Port]
    identities: _containers.RepeatedScalarFieldContainer[str]
    distribution: str
    waypoint: str
    created: str
    headless: bool
    affinity_seconds: int
    failover: str
    weights: str
    min_ready: str
    ip_family: str
    cluster_name: bool
    pods: _containers.RepeatedCompositeFieldContainer[NamedPod]
    policies: Policies
    bridge: _containers.RepeatedScalarFieldContainer[str]
    protection: Protection
    no_global_names: bool
    names_unasked: bool
    suspect: bool
    no_spreading: bool
    pods_unready: bool
    def __init__(self, name: _Optional[str] = ..., namespace: _Optional[str] = ..., global_host: _Optional[str] = ..., local_host: _Optional[str] = ..., scope: _Optional[_Union[Scope, str]] = ..., takeover: _Optional[bool] = ..., aliases: _Optional[_Iterable[str]] = ..., ports: _Optional[_Iterable[_Union[Port, _Mapping]]] = ..., identities: _Optional[_Iterable[str]] = ..., distribution: _Optional[str] = ..., waypoint: _Optional[str] = ..., created: _Optional[str] = ..., headless: _Optional[bool] = ..., affinity_seconds: _Optional[int] = ..., failover: _Optional[str] = ..., weights: _Optional[str] = ..., min_ready: _Optional[str] = ..., ip_family: _Optional[str] = ..., cluster_name: _Optional[bool] = ..., pods: _Optional[_Iterable[_Union[NamedPod, _Mapping]]] = ..., policies: _Optional[_Union[Policies, _Mapping]] = ..., bridge: _Optional[_Iterable[str]] = ..., protection: _Optional[_Union[Protection, _Mapping]] = ..., no_global_names: _Optional[bool] = ..., names_unasked: _Optional[bool] = ..., suspect: _Optional[bool] = ..., no_spreading: _Optional[bool] = ..., pods_unready: _Optional[bool] = ...) -> None: ...

class Protection(_message.Message):
    __slots__ = ("closed", "waypoint_digest", "needs_caller", "needs_single_uri", "spreads", "grants", "restricted", "only_by_grant", "traffic_digests", "waypoint_meaning", "enforcement", "route_parents", "open_by_grant", "counted_equal", "follows_rollouts", "refuses_waypoints", "refused_waypoints", "admitted_clusters", "outline", "routed_hosts", "routed_in_part", "subset_ways")
    CLOSED_FIELD_NUMBER: _ClassVar[int]
    WAYPOINT_DIGEST_FIELD_NUMBER: _ClassVar[int]
    NEEDS_CALLER_FIELD_NUMBER: _ClassVar[int]
    NEEDS_SINGLE_URI_FIELD_NUMBER: _ClassVar[int]
    SPREADS_FIELD_NUMBER: _ClassVar[int]
    GRANTS_FIELD_NUMBER: _ClassVar[int]
    RESTRICTED_FIELD_NUMBER: _ClassVar[int]
    ONLY_BY_GRANT_FIELD_NUMBER: _ClassVar[int]
    TRAFFIC_DIGESTS_FIELD_NUMBER: _ClassVar[int]
    WAYPOINT_MEANING_FIELD_NUMBER: _ClassVar[int]
    ENFORCEMENT_FIELD_NUMBER: _ClassVar[int]
    ROUTE_PARENTS_FIELD_NUMBER: _ClassVar[int]
    OPEN_BY_GRANT_FIELD_NUMBER: _ClassVar[int]
    COUNTED_EQUAL_FIELD_NUMBER: _ClassVar[int]
    FOLLOWS_ROLLOUTS_FIELD_NUMBER: _ClassVar[int]
    REFUSES_WAYPOINTS_FIELD_NUMBER: _ClassVar[int]
    REFUSED_WAYPOINTS_FIELD_NUMBER: _ClassVar[int]
    ADMITTED_CLUSTERS_FIELD_NUMBER: _ClassVar[int]
    OUTLINE_FIELD_NUMBER: _ClassVar[int]
    ROUTED_HOSTS_FIELD_NUMBER: _ClassVar[int]
    ROUTED_IN_PART_FIELD_NUMBER: _ClassVar[int]
    SUBSET_WAYS_FIELD_NUMBER: _ClassVar[int]
    closed: _containers.RepeatedScalarFieldContainer[str]
    waypoint_digest: int
    needs_caller: bool
    needs_single_uri: bool
    spreads: bool
    grants: _containers.RepeatedScalarFieldContainer[int]
    restricted: bool
    only_by_grant: bool
    traffic_digests: _containers.RepeatedScalarFieldContainer[int]
    waypoint_meaning: int
    enforcement: Enforcement
    route_parents: _containers.RepeatedCompositeFieldContainer[Enforcement]
    open_by_grant: _containers.RepeatedScalarFieldContainer[str]
    counted_equal: _containers.RepeatedScalarFieldContainer[int]
    follows_rollouts: bool
    refuses_waypoints: bool
    refused_waypoints: _containers.RepeatedScalarFieldContainer[int]
    admitted_clusters: _containers.RepeatedScalarFieldContainer[int]
    outline: RouteOutline
    routed_hosts: _containers.RepeatedScalarFieldContainer[str]
    routed_in_part: bool
    subset_ways: SubsetWays
    def __init__(self, closed: _Optional[_Iterable[str]] = ..., waypoint_digest: _Optional[int] = ..., needs_caller: _Optional[bool] = ..., needs_single_uri: _Optional[bool] = ..., spreads: _Optional[bool] = ..., grants: _Optional[_Iterable[int]] = ..., restricted: _Optional[bool] = ..., only_by_grant: _Optional[bool] = ..., traffic_digests: _Optional[_Iterable[int]] = ..., waypoint_meaning: _Optional[int] = ..., enforcement: _Optional[_Union[Enforcement, _Mapping]] = ..., route_parents: _Optional[_Iterable[_Union[Enforcement, _Mapping]]] = ..., open_by_grant: _Optional[_Iterable[str]] = ..., counted_equal: _Optional[_Iterable[int]] = ..., follows_rollouts: _Optional[bool] = ..., refuses_waypoints: _Optional[bool] = ..., refused_waypoints: _Optional[_Iterable[int]] = ..., admitted_clusters: _Optional[_Iterable[int]] = ..., outline: _Optional[_Union[RouteOutline, _Mapping]] = ..., routed_hosts: _Optional[_Iterable[str]] = ..., routed_in_part: _Optional[bool] = ..., subset_ways: _Optional[_Union[SubsetWays, _Mapping]] = ...) -> None: ...

class SubsetWays(_message.Message):
    __slots__ = ("past_waypoint", "by_route")
    PAST_WAYPOINT_FIELD_NUMBER: _ClassVar[int]
    BY_ROUTE_FIELD_NUMBER: _ClassVar[int]
    past_waypoint: bool
    by_route: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, past_waypoint: _Optional[bool] = ..., by_route: _Optional[_Iterable[str]] = ...) -> None: ...

class RouteOutline(_message.Message):
    __slots__ = ("rules", "settings", "applied_settings", "applied_rules")
    RULES_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    APPLIED_SETTINGS_FIELD_NUMBER: _ClassVar[int]
    APPLIED_RULES_FIELD_NUMBER: _ClassVar[int]
    rules: _containers.RepeatedCompositeFieldContainer[OutlineRule]
    settings: int
    applied_settings: int
    applied_rules: int
    def __init__(self, rules: _Optional[_Iterable[_Union[OutlineRule, _Mapping]]] = ..., settings: _Optional[int] = ..., applied_settings: _Optional[int] = ..., applied_rules: _Optional[int] = ...) -> None: ...

class OutlineRule(_message.Message):
    __slots__ = ("table", "port", "conditions", "scope", "effect", "backends", "to_service", "stays", "own_weights")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    BACKENDS_FIELD_NUMBER: _ClassVar[int]
    TO_SERVICE_FIELD_NUMBER: _ClassVar[int]
    STAYS_FIELD_NUMBER: _ClassVar[int]
    OWN_WEIGHTS_FIELD_NUMBER: _ClassVar[int]
    table: int
    port: int
    conditions: _containers.RepeatedScalarFieldContainer[int]
    scope: int
    effect: int
    backends: _containers.RepeatedScalarFieldContainer[int]
    to_service: bool
    stays: bool
    own_weights: bool
    def __init__(self, table: _Optional[int] = ..., port: _Optional[int] = ..., conditions: _Optional[_Iterable[int]] = ..., scope: _Optional[int] = ..., effect: _Optional[int] = ..., backends: _Optional[_Iterable[int]] = ..., to_service: _Optional[bool] = ..., stays: _Optional[bool] = ..., own_weights: _Optional[bool] = ...) -> None: ...

class Enforcement(_message.Message):
    __slots__ = ("service", "policies", "settings", "http_ports", "tcp_ports", "closed_ports", "local_only", "allows_gaps", "changes", "reads", "reads_locally", "foreign_waypoints", "rules", "all_settings")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    POLICIES_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    HTTP_PORTS_FIELD_NUMBER: _ClassVar[int]
    TCP_PORTS_FIELD_NUMBER: _ClassVar[int]
    CLOSED_PORTS_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    ALLOWS_GAPS_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    READS_FIELD_NUMBER: _ClassVar[int]
    READS_LOCALLY_FIELD_NUMBER: _ClassVar[int]
    FOREIGN_WAYPOINTS_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    ALL_SETTINGS_FIELD_NUMBER: _ClassVar[int]
    service: int
    policies: int
    settings: int
    http_ports: _containers.RepeatedScalarFieldContainer[int]
    tcp_ports: _containers.RepeatedScalarFieldContainer[int]
    closed_ports: _containers.RepeatedScalarFieldContainer[int]
    local_only: bool
    allows_gaps: bool
    changes: int
    reads: int
    reads_locally: int
    foreign_waypoints: _containers.RepeatedScalarFieldContainer[str]
    rules: _containers.RepeatedCompositeFieldContainer[WaypointRuleSet]
    all_settings: int
    def __init__(self, service: _Optional[int] = ..., policies: _Optional[int] = ..., settings: _Optional[int] = ..., http_ports: _Optional[_Iterable[int]] = ..., tcp_ports: _Optional[_Iterable[int]] = ..., closed_ports: _Optional[_Iterable[int]] = ..., local_only: _Optional[bool] = ..., allows_gaps: _Optional[bool] = ..., changes: _Optional[int] = ..., reads: _Optional[int] = ..., reads_locally: _Optional[int] = ..., foreign_waypoints: _Optional[_Iterable[str]] = ..., rules: _Optional[_Iterable[_Union[WaypointRuleSet, _Mapping]]] = ..., all_settings: _Optional[int] = ...) -> None: ...

class WaypointRuleSet(_message.Message):
    __slots__ = ("refusals", "admissions", "others")
    REFUSALS_FIELD_NUMBER: _ClassVar[int]
    ADMISSIONS_FIELD_NUMBER: _ClassVar[int]
    OTHERS_FIELD_NUMBER: _ClassVar[int]
    refusals: _containers.RepeatedScalarFieldContainer[int]
    admissions: _containers.RepeatedScalarFieldContainer[int]
    others: int
    def __init__(self, refusals: _Optional[_Iterable[int]] = ..., admissions: _Optional[_Iterable[int]] = ..., others: _Optional[int] = ...) -> None: ...

class Policies(_message.Message):
    __slots__ = ("scheme", "authorization", "authentication", "selectors", "unlisted", "at_waypoint", "in_namespace", "may_differ", "pods")
    SCHEME_FIELD_NUMBER: _ClassVar[int]
    AUTHORIZATION_FIELD_NUMBER: _ClassVar[int]
    AUTHENTICATION_FIELD_NUMBER: _ClassVar[int]
    SELECTORS_FIELD_NUMBER: _ClassVar[int]
    UNLISTED_FIELD_NUMBER: _ClassVar[int]
    AT_WAYPOINT_FIELD_NUMBER: _ClassVar[int]
    IN_NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    MAY_DIFFER_FIELD_NUMBER: _ClassVar[int]
    PODS_FIELD_NUMBER: _ClassVar[int]
    scheme: int
    authorization: Digest
    authentication: Digest
    selectors: _containers.RepeatedCompositeFieldContainer[SelectorDigest]
    unlisted: Digest
    at_waypoint: Digest
    in_namespace: bool
    may_differ: _containers.RepeatedScalarFieldContainer[str]
    pods: PodRules
    def __init__(self, scheme: _Optional[int] = ..., authorization: _Optional[_Union[Digest, _Mapping]] = ..., authentication: _Optional[_Union[Digest, _Mapping]] = ..., selectors: _Optional[_Iterable[_Union[SelectorDigest, _Mapping]]] = ..., unlisted: _Optional[_Union[Digest, _Mapping]] = ..., at_waypoint: _Optional[_Union[Digest, _Mapping]] = ..., in_namespace: _Optional[bool] = ..., may_differ: _Optional[_Iterable[str]] = ..., pods: _Optional[_Union[PodRules, _Mapping]] = ...) -> None: ...

class PodRules(_message.Message):
    __slots__ = ("on_all", "on_some", "on_none", "is_isolated")
    ON_ALL_FIELD_NUMBER: _ClassVar[int]
    ON_SOME_FIELD_NUMBER: _ClassVar[int]
    ON_NONE_FIELD_NUMBER: _ClassVar[int]
    IS_ISOLATED_FIELD_NUMBER: _ClassVar[int]
    on_all: _containers.RepeatedScalarFieldContainer[int]
    on_some: _containers.RepeatedScalarFieldContainer[int]
    on_none: _containers.RepeatedScalarFieldContainer[int]
    is_isolated: bool
    def __init__(self, on_all: _Optional[_Iterable[int]] = ..., on_some: _Optional[_Iterable[int]] = ..., on_none: _Optional[_Iterable[int]] = ..., is_isolated: _Optional[bool] = ...) -> None: ...

class SelectorDigest(_message.Message):
    __slots__ = ("labels", "authorization", "authentication", "within")
    LABELS_FIELD_NUMBER: _ClassVar[int]
    AUTHORIZATION_FIELD_NUMBER: _ClassVar[int]
    AUTHENTICATION_FIELD_NUMBER: _ClassVar[int]
    WITHIN_FIELD_NUMBER: _ClassVar[int]
    labels: _containers.RepeatedScalarFieldContainer[int]
    authorization: Digest
    authentication: Digest
    within: bool
    def __init__(self, labels: _Optional[_Iterable[int]] = ..., authorization: _Optional[_Union[Digest, _Mapping]] = ..., authentication: _Optional[_Union[Digest, _Mapping]] = ..., within: _Optional[bool] = ...) -> None: ...

class Digest(_message.Message):
    __slots__ = ("written", "meant")
    WRITTEN_FIELD_NUMBER: _ClassVar[int]
    MEANT_FIELD_NUMBER: _ClassVar[int]
    written: int
    meant: int
    def __init__(self, written: _Optional[int] = ..., meant: _Optional[int] = ...) -> None: ...

class NamedPod(_message.Message):
    __slots__ = ("hostname", "ready", "workloads")
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    WORKLOADS_FIELD_NUMBER: _ClassVar[int]
    hostname: str
    ready: bool
    workloads: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, hostname: _Optional[str] = ..., ready: _Optional[bool] = ..., workloads: _Optional[_Iterable[str]] = ...) -> None: ...

class Port(_message.Message):
    __slots__ = ("number", "name", "protocol", "app_protocol", "target")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    APP_PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    number: int
    name: str
    protocol: str
    app_protocol: int
    target: int
    def __init__(self, number: _Optional[int] = ..., name: _Optional[str] = ..., protocol: _Optional[str] = ..., app_protocol: _Optional[int] = ..., target: _Optional[int] = ...) -> None: ...

class Locality(_message.Message):
    __slots__ = ("region", "zone", "subzone")
    REGION_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    SUBZONE_FIELD_NUMBER: _ClassVar[int]
    region: str
    zone: str
    subzone: str
    def __init__(self, region: _Optional[str] = ..., zone: _Optional[str] = ..., subzone: _Optional[str] = ...) -> None: ...

class Capacity(_message.Message):
    __slots__ = ("network", "locality", "healthy", "undrained")
    NETWORK_FIELD_NUMBER: _ClassVar[int]
    LOCALITY_FIELD_NUMBER: _ClassVar[int]
    HEALTHY_FIELD_NUMBER: _ClassVar[int]
    UNDRAINED_FIELD_NUMBER: _ClassVar[int]
    network: str
    locality: Locality
    healthy: int
    undrained: int
    def __init__(self, network: _Optional[str] = ..., locality: _Optional[_Union[Locality, _Mapping]] = ..., healthy: _Optional[int] = ..., undrained: _Optional[int] = ...) -> None: ...

class Segment(_message.Message):
    __slots__ = ("name", "domain")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DOMAIN_FIELD_NUMBER: _ClassVar[int]
    name: str
    domain: str
    def __init__(self, name: _Optional[str] = ..., domain: _Optional[str] = ...) -> None: ...

class PeerInfo(_message.Message):
    __slots__ = ("cluster", "network", "trust_domain", "lineage", "segment", "segment_domain", "addresses", "gateway_service_account", "gateway_namespace", "capabilities", "version", "draining", "sidecar_port", "trust", "links", "internal_addresses", "unknown_ca")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    NETWORK_FIELD_NUMBER: _ClassVar[int]
    TRUST_DOMAIN_FIELD_NUMBER: _ClassVar[int]
    LINEAGE_FIELD_NUMBER: _ClassVar[int]
    SEGMENT_FIELD_NUMBER: _ClassVar[int]
    SEGMENT_DOMAIN_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    GATEWAY_SERVICE_ACCOUNT_FIELD_NUMBER: _ClassVar[int]
    GATEWAY_NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    CAPABILITIES_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    DRAINING_FIELD_NUMBER: _ClassVar[int]
    SIDECAR_PORT_FIELD_NUMBER: _ClassVar[int]
    TRUST_FIELD_NUMBER: _ClassVar[int]
    LINKS_FIELD_NUMBER: _ClassVar[int]
    INTERNAL_ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    UNKNOWN_CA_FIELD_NUMBER: _ClassVar[int]
    cluster: str
    network: str
    trust_domain: str
    lineage: str
    segment: str
    segment_domain: str
    addresses: _containers.RepeatedCompositeFieldContainer[DataPlaneAddress]
    gateway_service_account: str
    gateway_namespace: str
    capabilities: _containers.RepeatedScalarFieldContainer[str]
    version: str
    draining: int
    sidecar_port: int
    trust: Trust
    links: int
    internal_addresses: _containers.RepeatedCompositeFieldContainer[DataPlaneAddress]
    unknown_ca: str
    def __init__(self, cluster: _Optional[str] = ..., network: _Optional[str] = ..., trust_domain: _Optional[str] = ..., lineage: _Optional[str] = ..., segment: _Optional[str] = ..., segment_domain: _Optional[str] = ..., addresses: _Optional[_Iterable[_Union[DataPlaneAddress, _Mapping]]] = ..., gateway_service_account: _Optional[str] = ..., gateway_namespace: _Optional[str] = ..., capabilities: _Optional[_Iterable[str]] = ..., version: _Optional[str] = ..., draining: _Optional[int] = ..., sidecar_port: _Optional[int] = ..., trust: _Optional[_Union[Trust, _Mapping]] = ..., links: _Optional[int] = ..., internal_addresses: _Optional[_Iterable[_Union[DataPlaneAddress, _Mapping]]] = ..., unknown_ca: _Optional[str] = ...) -> None: ...

class Trust(_message.Message):
    __slots__ = ("roots", "issuer", "issuer_since", "lifetime", "behind", "listed", "signs", "standalone", "needs_one_uri")
    ROOTS_FIELD_NUMBER: _ClassVar[int]
    ISSUER_FIELD_NUMBER: _ClassVar[int]
    ISSUER_SINCE_FIELD_NUMBER: _ClassVar[int]
    LIFETIME_FIELD_NUMBER: _ClassVar[int]
    BEHIND_FIELD_NUMBER: _ClassVar[int]
    LISTED_FIELD_NUMBER: _ClassVar[int]
    SIGNS_FIELD_NUMBER: _ClassVar[int]
    STANDALONE_FIELD_NUMBER: _ClassVar[int]
    NEEDS_ONE_URI_FIELD_NUMBER: _ClassVar[int]
    roots: _containers.RepeatedCompositeFieldContainer[Root]
    issuer: str
    issuer_since: int
    lifetime: int
    behind: bool
    listed: _containers.RepeatedCompositeFieldContainer[ListedDomain]
    signs: bool
    standalone: bool
    needs_one_uri: bool
    def __init__(self, roots: _Optional[_Iterable[_Union[Root, _Mapping]]] = ..., issuer: _Optional[str] = ..., issuer_since: _Optional[int] = ..., lifetime: _Optional[int] = ..., behind: _Optional[bool] = ..., listed: _Optional[_Iterable[_Union[ListedDomain, _Mapping]]] = ..., signs: _Optional[bool] = ..., standalone: _Optional[bool] = ..., needs_one_uri: _Optional[bool] = ...) -> None: ...

class ListedDomain(_message.Message):
    __slots__ = ("name", "root", "renewed_at", "gateways_behind")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ROOT_FIELD_NUMBER: _ClassVar[int]
    RENEWED_AT_FIELD_NUMBER: _ClassVar[int]
    GATEWAYS_BEHIND_FIELD_NUMBER: _ClassVar[int]
    name: str
    root: str
    renewed_at: int
    gateways_behind: bool
    def __init__(self, name: _Optional[str] = ..., root: _Optional[str] = ..., renewed_at: _Optional[int] = ..., gateways_behind: _Optional[bool] = ...) -> None: ...

class Root(_message.Message):
    __slots__ = ("key_sha256", "name", "not_after", "trust_domain", "since")
    KEY_SHA256_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NOT_AFTER_FIELD_NUMBER: _ClassVar[int]
    TRUST_DOMAIN_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    key_sha256: str
    name: str
    not_after: int
    trust_domain: str
    since: int
    def __init__(self, key_sha256: _Optional[str] = ..., name: _Optional[str] = ..., not_after: _Optional[int] = ..., trust_domain: _Optional[str] = ..., since: _Optional[int] = ...) -> None: ...

class DataPlaneAddress(_message.Message):
    __slots__ = ("type", "value", "port", "control_port")
    TYPE_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    CONTROL_PORT_FIELD_NUMBER: _ClassVar[int]
    type: str
    value: str
    port: int
    control_port: int
    def __init__(self, type: _Optional[str] = ..., value: _Optional[str] = ..., port: _Optional[int] = ..., control_port: _Optional[int] = ...) -> None: ...

class Member(_message.Message):
    __slots__ = ("cluster", "network", "trust_domain", "namespace", "service_account", "issuer", "addresses", "gateway_namespace", "gateway_service_account")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    NETWORK_FIELD_NUMBER: _ClassVar[int]
    TRUST_DOMAIN_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    SERVICE_ACCOUNT_FIELD_NUMBER: _ClassVar[int]
    ISSUER_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    GATEWAY_NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    GATEWAY_SERVICE_ACCOUNT_FIELD_NUMBER: _ClassVar[int]
    cluster: str
    network: str
    trust_domain: str
    namespace: str
    service_account: str
    issuer: str
    addresses: _containers.RepeatedCompositeFieldContainer[DataPlaneAddress]
    gateway_namespace: str
    gateway_service_account: str
    def __init__(self, cluster: _Optional[str] = ..., network: _Optional[str] = ..., trust_domain: _Optional[str] = ..., namespace: _Optional[str] = ..., service_account: _Optional[str] = ..., issuer: _Optional[str] = ..., addresses: _Optional[_Iterable[_Union[DataPlaneAddress, _Mapping]]] = ..., gateway_namespace: _Optional[str] = ..., gateway_service_account: _Optional[str] = ...) -> None: ...

class View(_message.Message):
    __slots__ = ("names", "problems", "neighbours", "more")
    NAMES_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    NEIGHBOURS_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    names: int
    problems: int
    neighbours: _containers.RepeatedCompositeFieldContainer[Neighbour]
    more: int
    def __init__(self, names: _Optional[int] = ..., problems: _Optional[int] = ..., neighbours: _Optional[_Iterable[_Union[Neighbour, _Mapping]]] = ..., more: _Optional[int] = ...) -> None: ...

class Neighbour(_message.Message):
    __slots__ = ("cluster", "state", "since", "reason")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    cluster: str
    state: str
    since: int
    reason: str
    def __init__(self, cluster: _Optional[str] = ..., state: _Optional[str] = ..., since: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

class Sync(_message.Message):
    __slots__ = ("state", "digest")
    class State(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        STATE_UNSPECIFIED: _ClassVar[Sync.State]
        COMPLETE: _ClassVar[Sync.State]
        VERSIONS_WANTED: _ClassVar[Sync.State]
    STATE_UNSPECIFIED: Sync.State
    COMPLETE: Sync.State
    VERSIONS_WANTED: Sync.State
    STATE_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    state: Sync.State
    digest: str
    def __init__(self, state: _Optional[_Union[Sync.State, str]] = ..., digest: _Optional[str] = ...) -> None: ...

class Heartbeat(_message.Message):
    __slots__ = ("sequence", "traffic", "traffic_age")
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    TRAFFIC_FIELD_NUMBER: _ClassVar[int]
    TRAFFIC_AGE_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    traffic: bytes
    traffic_age: int
    def __init__(self, sequence: _Optional[int] = ..., traffic: _Optional[bytes] = ..., traffic_age: _Optional[int] = ...) -> None: ...

class Traffic(_message.Message):
    __slots__ = ("seconds", "partial", "flows", "more")
    SECONDS_FIELD_NUMBER: _ClassVar[int]
    PARTIAL_FIELD_NUMBER: _ClassVar[int]
    FLOWS_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    seconds: int
    partial: bool
    flows: _containers.RepeatedCompositeFieldContainer[Flow]
    more: int
    def __init__(self, seconds: _Optional[int] = ..., partial: _Optional[bool] = ..., flows: _Optional[_Iterable[_Union[Flow, _Mapping]]] = ..., more: _Optional[int] = ...) -> None: ...

class Flow(_message.Message):
    __slots__ = ("cluster", "inbound", "opened", "failed", "requested", "answered")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    INBOUND_FIELD_NUMBER: _ClassVar[int]
    OPENED_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    REQUESTED_FIELD_NUMBER: _ClassVar[int]
    ANSWERED_FIELD_NUMBER: _ClassVar[int]
    cluster: str
    inbound: bool
    opened: int
    failed: int
    requested: int
    answered: int
    def __init__(self, cluster: _Optional[str] = ..., inbound: _Optional[bool] = ..., opened: _Optional[int] = ..., failed: _Optional[int] = ..., requested: _Optional[int] = ..., answered: _Optional[int] = ...) -> None: ...

class SuccessionProof(_message.Message):
    __slots__ = ("succession", "signature")
    SUCCESSION_FIELD_NUMBER: _ClassVar[int]
    SIGNATURE_FIELD_NUMBER: _ClassVar[int]
    succession: bytes
    signature: bytes
    def __init__(self, succession: _Optional[bytes] = ..., signature: _Optional[bytes] = ...) -> None: ...

class Succession(_message.Message):
    __slots__ = ("cluster", "key", "made", "terms")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    MADE_FIELD_NUMBER: _ClassVar[int]
    TERMS_FIELD_NUMBER: _ClassVar[int]
    cluster: str
    key: bytes
    made: int
    terms: _containers.RepeatedCompositeFieldContainer[Term]
    def __init__(self, cluster: _Optional[str] = ..., key: _Optional[bytes] = ..., made: _Optional[int] = ..., terms: _Optional[_Iterable[_Union[Term, _Mapping]]] = ...) -> None: ...

class Term(_message.Message):
    __slots__ = ("ca", "certificate", "signature", "until", "chain", "inherited")
    CA_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_FIELD_NUMBER: _ClassVar[int]
    SIGNATURE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    CHAIN_FIELD_NUMBER: _ClassVar[int]
    INHERITED_FIELD_NUMBER: _ClassVar[int]
    ca: bytes
    certificate: bytes
    signature: bytes
    until: int
    chain: _containers.RepeatedScalarFieldContainer[bytes]
    inherited: bool
    def __init__(self, ca: _Optional[bytes] = ..., certificate: _Optional[bytes] = ..., signature: _Optional[bytes] = ..., until: _Optional[int] = ..., chain: _Optional[_Iterable[bytes]] = ..., inherited: _Optional[bool] = ...) -> None: ...
