"""Kinds of the core and discovery API groups."""

import msgspec

from peerd.model.kube.meta import (
    AnnotatedMeta,
    ConditionsStatus,
    KubeObject,
    KubeRecord,
    TargetReference,
)
from peerd.model.record import shared


class Namespace(KubeObject, frozen=True):
    """A Namespace. Its labels set the waypoint, the network and the scope of its services."""

    metadata: AnnotatedMeta = AnnotatedMeta()


class Condition(KubeRecord, frozen=True):
    """One status condition."""

    type: str = ""
    status: str = ""


class NodeAddress(KubeRecord, frozen=True):
    """One address of a Node."""

    type: str = ""
    address: str = ""


class NodeStatus(KubeRecord, frozen=True):
    """The status of a Node."""

    addresses: tuple[NodeAddress, ...] = ()
    conditions: tuple[Condition, ...] = ()


class Taint(KubeRecord, frozen=True):
    """One taint of a Node."""

    key: str = ""


class NodeSpec(KubeRecord, frozen=True):
    """The spec of a Node."""

    taints: tuple[Taint, ...] = ()
    unschedulable: bool = False


class Node(KubeObject, frozen=True):
    """A Node. Its labels give the locality; the rest is used if a gateway is reached by NodePort."""

    spec: NodeSpec = NodeSpec()
    status: NodeStatus = NodeStatus()


class ConfigMap(KubeObject, frozen=True):
    """peerd reads only the ConfigMaps of the mesh configuration (D6), revocation lists and trust domains."""

    data: dict[str, str] = {}


def _default_protocol(port: ContainerPort | ServicePort | EndpointPort) -> None:
    """Read an empty protocol as TCP, as the API server does."""
    if not port.protocol:
        msgspec.structs.force_setattr(port, "protocol", "TCP")


class ContainerPort(KubeRecord, frozen=True):
    """A port that a Service can target by name."""

    container_port: int = 0
    name: str = ""
    protocol: str = "TCP"

    def __post_init__(self) -> None:
        _default_protocol(self)


class ExecAction(KubeRecord, frozen=True):
    """The command of a hook."""

    command: tuple[str, ...] = ()


class SleepAction(KubeRecord, frozen=True):
    """The sleep of a hook."""

    seconds: int = 0


class LifecycleHandler(KubeRecord, frozen=True):
    """A hook of a container. One that sends an HTTP request has neither field."""

    exec: ExecAction = ExecAction()
    sleep: SleepAction | None = None


class Lifecycle(KubeRecord, frozen=True):
    """The hooks of a container."""

    pre_stop: LifecycleHandler | None = None


class Container(KubeRecord, frozen=True):
    """A container of a Pod."""

    ports: tuple[ContainerPort, ...] = ()
    restart_policy: str = ""  # `Always` makes an init container a native sidecar
    lifecycle: Lifecycle = Lifecycle()
    image: str = ""  # tells the release of a ztunnel


class PodSpec(KubeRecord, frozen=True):
    """Node, service account, containers and DNS name of a Pod."""

    node_name: str = ""
    service_account_name: str = ""
    host_network: bool = False
    containers: tuple[Container, ...] = ()
    init_containers: tuple[Container, ...] = ()
    subdomain: str = ""  # the headless Service under which the Pod has its `hostname`
    hostname: str = ""


class PodIP(KubeRecord, frozen=True):
    """One address of a Pod."""

    ip: str = ""


class PodStatus(KubeRecord, frozen=True):
    """Phase, addresses and readiness of a Pod."""

    phase: str = ""
    pod_ip: str = msgspec.field(name="podIP", default="")
    pod_ips: tuple[PodIP, ...] = msgspec.field(name="podIPs", default=())
    conditions: tuple[Condition, ...] = ()


class Pod(KubeObject, frozen=True):
    """A Pod."""

    spec: PodSpec = PodSpec()
    status: PodStatus = PodStatus()


class ServicePort(KubeRecord, frozen=True):
    """A port of a Service."""

    port: int = 0
    name: str = ""
    protocol: str = "TCP"
    app_protocol: str = ""
    target_port: int | str = 0  # a number or a port name; 0: the same as `port`
    node_port: int = 0

    def __post_init__(self) -> None:
        _default_protocol(self)


class ClientIPConfig(KubeRecord, frozen=True):
    """How long a client stays with one endpoint."""

    timeout_seconds: int = 0


class SessionAffinityConfig(KubeRecord, frozen=True):
    """The settings of `sessionAffinity`."""

    client_ip: ClientIPConfig | None = msgspec.field(name="clientIP", default=None)


class ServiceSpec(KubeRecord, frozen=True):
    """The spec of a Service."""

    type: str = "ClusterIP"
    external_name: str = ""
    cluster_ip: str = msgspec.field(name="clusterIP", default="")
    cluster_ips: tuple[str, ...] = msgspec.field(name="clusterIPs", default=())
    ports: tuple[ServicePort, ...] = ()
    selector: dict[str, str] = {}
    ip_families: tuple[str, ...] = ()
    internal_traffic_policy: str = ""
    external_traffic_policy: str = ""
    traffic_distribution: str = ""
    publish_not_ready_addresses: bool = False
    session_affinity: str = ""
    session_affinity_config: SessionAffinityConfig | None = None

    def __post_init__(self) -> None:
        """Every Service stays in memory, and most have the same values in these fields."""
        for name in ("type", "ports", "ip_families", "internal_traffic_policy", "session_affinity"):
            msgspec.structs.force_setattr(self, name, shared(getattr(self, name)))


class Service(KubeObject, frozen=True):
    """A Kubernetes Service (the Service that ztunnels receive is in peerd.model.address)."""

    metadata: AnnotatedMeta = AnnotatedMeta()
    spec: ServiceSpec = ServiceSpec()
    status: ConditionsStatus = ConditionsStatus()


class EndpointConditions(KubeRecord, frozen=True):
    """The conditions of an endpoint."""

    ready: bool | None = None  # None means ready


class Endpoint(KubeRecord, frozen=True):
    """One endpoint of a slice, usually a Pod."""

    addresses: tuple[str, ...] = ()
    conditions: EndpointConditions = EndpointConditions()
    target_ref: TargetReference | None = None


class EndpointPort(KubeRecord, frozen=True):
    """A port that every endpoint of a slice has."""

    name: str = ""
    port: int = 0
    protocol: str = "TCP"

    def __post_init__(self) -> None:
        _default_protocol(self)


class EndpointSlice(KubeObject, frozen=True):
    """Some endpoints of one Service. The label `kubernetes.io/service-name` names that Service."""

    address_type: str = ""
    endpoints: tuple[Endpoint, ...] = ()
    ports: tuple[EndpointPort, ...] = ()


class EnvVar(KubeRecord, frozen=True):
    """An environment variable."""

    name: str = ""
    value: str = ""
    value_from: dict[str, object] | None = None  # set if the value is in another object


class DeployedContainer(KubeRecord, frozen=True):
    """A container in the template of a Deployment."""

    name: str = ""
    image: str = ""
    env: tuple[EnvVar, ...] = ()
    env_from: tuple[dict[str, object], ...] = ()


class DeployedPodSpec(KubeRecord, frozen=True):
    """The spec of the Pods that a Deployment creates."""

    containers: tuple[DeployedContainer, ...] = ()


class PodTemplate(KubeRecord, frozen=True):
    """The template of the Pods that a Deployment creates."""

    spec: DeployedPodSpec = DeployedPodSpec()


class DeploymentSpec(KubeRecord, frozen=True):
    """The spec of a Deployment."""

    template: PodTemplate = PodTemplate()
    replicas: int = 1


class Deployment(KubeObject, frozen=True):
    """A Deployment."""

    spec: DeploymentSpec = DeploymentSpec()
