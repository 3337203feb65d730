"""EndpointSlices: endpoints that are not Pods, and Pods that no selector finds (wire-contract §4.3)."""

from collections.abc import Iterable, Iterator

from peerd.derive.addresses import parse_address
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.pod_facts import pod_uid
from peerd.derive.local.services import SERVICE, ServiceInfo, hostname, valid_port
from peerd.derive.local.slice_facts import SliceFacts
from peerd.derive.policy.policies import Policies
from peerd.derive.problems import keyed
from peerd.model import keys
from peerd.model.address import NetworkMode, Port, ServicePorts, Workload, WorkloadStatus, WorkloadType
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.services import ServiceProblem
from peerd.model.record import Record


class PodReference(Record, frozen=True):
    """A Pod that a slice names as an endpoint of `<namespace>/<service>`.

    If `uid` is empty, any Pod with that name matches. If `ports` is None, the ports of the Service are used.
    """

    pod: str
    uid: str
    namespace: str
    service: str
    ports: ServicePorts | None
    is_foreign: bool  # the Pod is in another namespace, and no operator allows that


def slice_ports(slice_: SliceFacts, info: ServiceInfo) -> ServicePorts:
    """Return the TCP ports of a slice, matched with the Service's ports by name."""
    numbers: dict[str, int] = {}
    for port, (name, _) in zip(info.service.ports, info.port_names, strict=True):
        numbers.setdefault(name, port.service_port)
    return ServicePorts(
        info.key,
        tuple(
            Port(numbers[port.name], port.port)
            for port in slice_.ports
            if port.protocol == "TCP" and port.name in numbers and valid_port(port.port)
        ),
    )


class Slices:
    """The endpoints in EndpointSlices.

    `written` has the endpoints that are not Pods. `of_pod` has the references to each Pod, except those that
    are in `foreign`.
    """

    def __init__(self, engine: Engine, given: GivenNames, policies: Policies) -> None:
        self._policies = policies
        self._rights = given.rights
        self._cluster = given.settings.cluster_id
        self._domain = given.settings.domain
        self._mesh = given.mesh
        self._services = given.hostnames.table
        self._global_services = given.global_services
        self._pods = given.inputs.pods
        references = engine.derive_many("pods named by slices", given.inputs.slices, self._references)
        self.of_pod = engine.index(
            "slices by pod", references, lambda _key, each: () if each.is_foreign else (each.pod,)
        )
        self.foreign = engine.filter("foreign pods in slices", (references,), lambda each: each.is_foreign)
        self.written = engine.derive_many("slice workloads", given.inputs.slices, self._workloads)
        self.diagnostics = engine.derive_many("slice diagnostics", given.inputs.slices, self._diagnostics)

    def _service(self, ctx: Context, slice_: SliceFacts) -> ServiceInfo | None:
        if slice_.service is None or not ctx.ask(self._mesh.selected, slice_.namespace):
            return None
        host = hostname(slice_.service, slice_.namespace, self._domain)
        info = ctx.get(self._services, f"{slice_.namespace}/{host}")
        return info if info is not None and info.source == SERVICE else None

    def _references(self, ctx: Context, key: str, slice_: SliceFacts) -> dict[tuple[str, int], PodReference]:
        info = self._service(ctx, slice_)
        if info is None:
            return {}
        if info.selector and slice_.is_made_by_kubernetes:
            # Kubernetes made this slice from the Service's selector. The selector already finds these Pods by
            # their labels.
            return {}
        namespace, service = info.object.namespace, info.object.name
        ports = slice_ports(slice_, info) if slice_.ports else None
        is_trusted = self._rights.is_trusted(namespace)
        return {
            (key, pod.at): PodReference(
                pod_uid(self._cluster, pod.namespace, pod.name),
                pod.uid,
                namespace,
                service,
                ports,
                is_foreign=pod.namespace != namespace and not is_trusted,
            )
            for pod in slice_.pods
        }

    def _diagnostics(self, ctx: Context, key: str, slice_: SliceFacts) -> dict[str, Diagnostic]:
        where = f"EndpointSlice/{key}"
        problems = [
            ServiceProblem.AddressInvalid(where, f"endpoints[{at}].addresses", text, "the endpoint")
            for at, endpoint in slice_.others
            for text in endpoint.addresses
            if parse_address(text) is None
        ]
        if not slice_.is_made_by_kubernetes and ctx.ask(self._mesh.selected, slice_.namespace):
            problems += self._strays(ctx, where, slice_)
        return keyed(problems)

    def _strays(self, ctx: Context, where: str, slice_: SliceFacts) -> Iterator[Diagnostic]:
        """Yield a problem for each reference to a missing Service, port or Pod."""
        info = self._service(ctx, slice_)
        if info is None:
            field = f"metadata.labels[{keys.SLICE_SERVICE}]"
            name = slice_.service
            what = "is missing" if name is None else f"there is no Service {name} with endpoints"
            yield ServiceProblem.SliceWithoutService(where, field, what)
            return
        names = {name for name, _ in info.port_names}
        for at, port in enumerate(slice_.ports):
            if port.protocol == "TCP" and port.name not in names:
                yield ServiceProblem.SlicePortUnknown(
                    where,
                    f"ports[{at}].name",
                    info.object.name,
                    port.name,
                    ", ".join(map(repr, sorted(names))),
                )
        if not slice_.ports and slice_.others:
            yield ServiceProblem.SliceWithoutPorts(where, "ports")
        for target in slice_.pods:
            pod = ctx.get(self._pods, pod_uid(self._cluster, target.namespace, target.name))
            if pod is None or (target.uid and target.uid != pod.uid):
                name = target.name if pod is None else f"{target.name} of this uid"
                text = f"there is no Pod {name}"
                yield ServiceProblem.SlicePodMissing(where, f"endpoints[{target.at}].targetRef", text)

    def _workloads(self, ctx: Context, _key: str, slice_: SliceFacts) -> dict[str, Workload]:
        """Return one workload for each endpoint that is not a Pod.

        Such a workload has no identity, no policies and no locality. It may share its address with other
        workloads, so it is treated like a Pod on the host network.
        """
        info = self._service(ctx, slice_) if slice_.others else None
        if info is None or self._policies.in_place_of_waypoint(ctx, info.key):  # nothing would enforce them
            return {}
        mesh = self._mesh.of(ctx)
        services = self._global_services.expand(ctx, (slice_ports(slice_, info),))
        workloads: dict[str, Workload] = {}
        for _, endpoint in slice_.others:
            addresses = _packed(endpoint.addresses)
            if not addresses:
                continue
            uid = (
                f"{self._cluster}/discovery.k8s.io/EndpointSlice/{slice_.namespace}/{slice_.name}"
                f"/{endpoint.addresses[0]}"
            )
            workloads.setdefault(
                uid,
                Workload(
                    uid=uid,
                    name=slice_.name,
                    namespace=slice_.namespace,
                    addresses=addresses,
                    network=mesh.network,
                    trust_domain=mesh.trust_domain,
                    # Istiod leaves the type unset, which means DEPLOYMENT (golden: endpoint-slices).
                    workload_type=WorkloadType.DEPLOYMENT,
                    status=WorkloadStatus.UNHEALTHY
                    if endpoint.conditions.ready is False
                    else WorkloadStatus.HEALTHY,
                    cluster_id=self._cluster,
                    services=services,
                    network_mode=NetworkMode.HOST_NETWORK,
                ),
            )
        return workloads


def _packed(texts: Iterable[str]) -> tuple[bytes, ...]:
    """Return the addresses, or none at all if one of them is invalid."""
    packed = [parse_address(text) for text in texts]
    return () if None in packed else tuple(address for address in packed if address is not None)
