"""The kinds of Istio's networking and security API groups, and the kind Segment of admin.solo.io."""

import msgspec

from peerd.model.kube.core import Condition
from peerd.model.kube.meta import AnnotatedMeta, KubeObject, KubeRecord, LabelSelector, TargetReference


class ServiceEntryPort(KubeRecord, frozen=True):
    """A port of a ServiceEntry."""

    number: int = 0
    name: str = ""
    protocol: str = ""
    target_port: int = 0  # 0: the same as `number`


class WorkloadEntrySpec(KubeRecord, frozen=True):
    """A VM, an external host, or an inline endpoint of a ServiceEntry."""

    address: str = ""
    ports: dict[str, int] = {}
    labels: dict[str, str] = {}
    network: str = ""
    locality: str = ""
    weight: int = 0
    service_account: str = ""


class WorkloadSelector(KubeRecord, frozen=True):
    """Istio's older selector form."""

    labels: dict[str, str] = {}


class ServiceEntrySpec(KubeRecord, frozen=True):
    """The spec of a ServiceEntry."""

    hosts: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()
    ports: tuple[ServiceEntryPort, ...] = ()
    resolution: str = ""
    endpoints: tuple[WorkloadEntrySpec, ...] = ()
    workload_selector: WorkloadSelector | None = None
    export_to: tuple[str, ...] = ()
    subject_alt_names: tuple[str, ...] = ()


class AllocatedAddress(KubeRecord, frozen=True):
    """An automatically allocated address of one host."""

    value: str = ""
    host: str = ""


class ServiceEntryStatus(KubeRecord, frozen=True):
    """The addresses that a controller allocated."""

    addresses: tuple[AllocatedAddress, ...] = ()


class ServiceEntry(KubeObject, frozen=True):
    """A service that is not a Kubernetes Service, such as an external host."""

    metadata: AnnotatedMeta = AnnotatedMeta()
    spec: ServiceEntrySpec = ServiceEntrySpec()
    status: ServiceEntryStatus = ServiceEntryStatus()


class WorkloadEntryStatus(KubeRecord, frozen=True):
    """istiod writes the result of a sidecar's readiness probe here."""

    conditions: tuple[Condition, ...] = ()


class WorkloadEntry(KubeObject, frozen=True):
    """A workload that is not a Pod."""

    spec: WorkloadEntrySpec = WorkloadEntrySpec()
    status: WorkloadEntryStatus = WorkloadEntryStatus()


class PolicySource(KubeRecord, frozen=True):
    """`from[].source` of an AuthorizationPolicy."""

    principals: tuple[str, ...] = ()
    not_principals: tuple[str, ...] = ()
    request_principals: tuple[str, ...] = ()
    not_request_principals: tuple[str, ...] = ()
    namespaces: tuple[str, ...] = ()
    not_namespaces: tuple[str, ...] = ()
    service_accounts: tuple[str, ...] = ()
    not_service_accounts: tuple[str, ...] = ()
    ip_blocks: tuple[str, ...] = ()
    not_ip_blocks: tuple[str, ...] = ()
    remote_ip_blocks: tuple[str, ...] = ()
    not_remote_ip_blocks: tuple[str, ...] = ()
    trust_domains: tuple[str, ...] = ()
    not_trust_domains: tuple[str, ...] = ()


class PolicyFrom(KubeRecord, frozen=True):
    """One entry of `from`."""

    source: PolicySource = PolicySource()


class PolicyOperation(KubeRecord, frozen=True):
    """`to[].operation` of an AuthorizationPolicy."""

    hosts: tuple[str, ...] = ()
    not_hosts: tuple[str, ...] = ()
    ports: tuple[str, ...] = ()
    not_ports: tuple[str, ...] = ()
    methods: tuple[str, ...] = ()
    not_methods: tuple[str, ...] = ()
    paths: tuple[str, ...] = ()
    not_paths: tuple[str, ...] = ()


class PolicyTo(KubeRecord, frozen=True):
    """One entry of `to`."""

    operation: PolicyOperation = PolicyOperation()


class PolicyCondition(KubeRecord, frozen=True):
    """One entry of `when`."""

    key: str = ""
    values: tuple[str, ...] = ()
    not_values: tuple[str, ...] = ()


class PolicyRule(KubeRecord, frozen=True):
    """A rule matches if `from`, `to` and `when` all match."""

    from_: tuple[PolicyFrom, ...] = msgspec.field(name="from", default=())
    to: tuple[PolicyTo, ...] = ()
    when: tuple[PolicyCondition, ...] = ()


class PolicySelector(KubeRecord, frozen=True):
    """The selector of an AuthorizationPolicy."""

    match_labels: dict[str, str] | None = None  # only older istiods tell None from empty


class PolicyProvider(KubeRecord, frozen=True):
    """The external authorizer of a policy with the action CUSTOM."""

    name: str = ""


class AuthorizationPolicySpec(KubeRecord, frozen=True):
    """The spec of an AuthorizationPolicy."""

    selector: PolicySelector | None = None
    target_ref: TargetReference | None = None
    target_refs: tuple[TargetReference, ...] = ()
    action: str = "ALLOW"
    rules: tuple[PolicyRule, ...] = ()
    doubtful: bool = False  # a field could not be read (peerd/sources/faulty_policies.py)
    provider: PolicyProvider = PolicyProvider()

    @property
    def references(self) -> tuple[TargetReference, ...]:
        return self.target_refs or (() if self.target_ref is None else (self.target_ref,))


class AuthorizationPolicy(KubeObject, frozen=True):
    """Allows or denies connections."""

    spec: AuthorizationPolicySpec = AuthorizationPolicySpec()


class MutualTls(KubeRecord, frozen=True):
    """An mTLS mode. UNSET means that the mode is inherited."""

    mode: str = "UNSET"


class PeerAuthenticationSpec(KubeRecord, frozen=True):
    """The mTLS mode of the selected workloads."""

    selector: LabelSelector | None = None
    mtls: MutualTls = MutualTls()
    port_level_mtls: dict[str, MutualTls] = {}  # by port number
    doubtful: bool = False  # a field could not be read, so callers without an identity are refused


class PeerAuthentication(KubeObject, frozen=True):
    """Decides whether workloads accept plaintext."""

    spec: PeerAuthenticationSpec = PeerAuthenticationSpec()


class SegmentAlias(KubeRecord, frozen=True):
    """A template for additional host names of the selected services."""

    pattern: str = ""
    selector: LabelSelector = LabelSelector()


class SegmentSpec(KubeRecord, frozen=True):
    """The spec of a Segment."""

    domain: str = ""
    aliases: tuple[SegmentAlias, ...] = ()


class Segment(KubeObject, frozen=True):
    """Clusters that share a domain of global names."""

    spec: SegmentSpec = SegmentSpec()
