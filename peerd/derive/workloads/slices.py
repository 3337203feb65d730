"""EndpointSlices: endpoints that are not Pods, and Pods that no selector finds (wire-contract §4.3)."""

from collections.abc import Iterable, Iterator

from peerd.derive.addresses import parse_address
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.services import SERVICE, ServiceInfo, hostname, valid_port
from peerd.derive.problems import keyed, name_of
from peerd.model import keys
from peerd.model.address import NetworkMode, Port, ServicePorts, Workload, WorkloadStatus, WorkloadType
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.core import Endpoint, EndpointSlice
from peerd.model.kube.meta import TargetReference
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


def is_pod(endpoint: Endpoint) -> bool:
    """Whether the endpoint is a Pod. If so, its details come from the Pod object, not from the slice."""
    return endpoint.target_ref is not None and endpoint.target_ref.kind == "Pod"


def slice_ports(slice_: EndpointSlice, info: ServiceInfo) -> ServicePorts:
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


def check(slice_: EndpointSlice) -> tuple[Diagnostic, ...]:
    if slice_.address_type == "FQDN":
        return ()
    where = name_of("EndpointSlice", slice_)
    return tuple(
        ServiceProblem.AddressInvalid(where, f"endpoints[{at}].addresses", text, "the endpoint")
        for at, endpoint in enumerate(slice_.endpoints)
        if not is_pod(endpoint)
        for text in endpoint.addresses
        if parse_address(text) is None
    )


class Slices:
    """The endpoints in EndpointSlices.

    `written` has the endpoints that are not Pods. `of_pod` has the references to each Pod, except those that
    are in `foreign`.
    """

    def __init__(self, engine: Engine, given: GivenNames) -> None:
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

    def _service(self, ctx: Context, slice_: EndpointSlice) -> ServiceInfo | None:
        meta = slice_.metadata
        name = meta.labels.get(keys.SLICE_SERVICE)
        if name is None or slice_.address_type == "FQDN" or not ctx.ask(self._mesh.selected, meta.namespace):
            return None
        host = hostname(name, meta.namespace, self._domain)
        info = ctx.get(self._services, f"{meta.namespace}/{host}")
        return info if info is not None and info.source == SERVICE else None

    def _references(
        self, ctx: Context, key: str, slice_: EndpointSlice
    ) -> dict[tuple[str, int], PodReference]:
        info = self._service(ctx, slice_)
        if info is None:
            return {}
        if info.selector and _is_made_by_kubernetes(slice_):
            # Kubernetes made this slice from the Service's selector. The selector already finds these Pods by
            # their labels.
            return {}
        namespace, service = info.object.namespace, info.object.name
        ports = slice_ports(slice_, info) if slice_.ports else None
        is_trusted = self._rights.is_trusted(namespace)
        return {
            (key, at): PodReference(
                self._pod(slice_, target),
                target.uid,
                namespace,
                service,
                ports,
                is_foreign=target.namespace not in {"", namespace} and not is_trusted,
            )
            for at, endpoint in enumerate(slice_.endpoints)
            if is_pod(endpoint) and (target := endpoint.target_ref) is not None
        }

    def _pod(self, slice_: EndpointSlice, target: TargetReference) -> str:
        return f"{self._cluster}//Pod/{target.namespace or slice_.metadata.namespace}/{target.name}"

    def _diagnostics(self, ctx: Context, _key: str, slice_: EndpointSlice) -> dict[str, Diagnostic]:
        problems = list(check(slice_))
        by_hand = not _is_made_by_kubernetes(slice_) and slice_.address_type != "FQDN"
        if by_hand and ctx.ask(self._mesh.selected, slice_.metadata.namespace):
            problems += self._strays(ctx, name_of("EndpointSlice", slice_), slice_)
        return keyed(problems)

    def _strays(self, ctx: Context, where: str, slice_: EndpointSlice) -> Iterator[Diagnostic]:
        """Yield a problem for each reference to a missing Service, port or Pod."""
        info = self._service(ctx, slice_)
        if info is None:
            field = f"metadata.labels[{keys.SLICE_SERVICE}]"
            name = slice_.metadata.labels.get(keys.SLICE_SERVICE)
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
        if not slice_.ports and not all(map(is_pod, slice_.endpoints)):
            yield ServiceProblem.SliceWithoutPorts(where, "ports")
        for at, endpoint in enumerate(slice_.endpoints):
            target = endpoint.target_ref
            if target is None or not is_pod(endpoint):
                continue
            pod = ctx.get(self._pods, self._pod(slice_, target))
            if pod is None or (target.uid and target.uid != pod.uid):
                name = target.name if pod is None else f"{target.name} of this uid"
                text = f"there is no Pod {name}"
                yield ServiceProblem.SlicePodMissing(where, f"endpoints[{at}].targetRef", text)

    def _workloads(self, ctx: Context, _key: str, slice_: EndpointSlice) -> dict[str, Workload]:
        """Return one workload for each endpoint that is not a Pod.

        Such a workload has no identity, no policies and no locality. It may share its address with other
        workloads, so it is treated like a Pod on the host network.
        """
        info = self._service(ctx, slice_)
        if info is None:
            return {}
        mesh = self._mesh.of(ctx)
        services = self._global_services.expand(ctx, (slice_ports(slice_, info),))
        meta = slice_.metadata
        workloads: dict[str, Workload] = {}
        for endpoint in slice_.endpoints:
            addresses = _packed(endpoint.addresses)
            if is_pod(endpoint) or not addresses:
                continue
            uid = (
                f"{self._cluster}/discovery.k8s.io/EndpointSlice/{meta.namespace}/{meta.name}"
                f"/{endpoint.addresses[0]}"
            )
            workloads.setdefault(
                uid,
                Workload(
                    uid=uid,
                    name=meta.name,
                    namespace=meta.namespace,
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


def _is_made_by_kubernetes(slice_: EndpointSlice) -> bool:
    return slice_.metadata.labels.get(keys.SLICE_MANAGED_BY, "").startswith("endpointslice")


def _packed(texts: Iterable[str]) -> tuple[bytes, ...]:
    """Return the addresses, or none at all if one of them is invalid."""
    packed = [parse_address(text) for text in texts]
    return () if None in packed else tuple(address for address in packed if address is not None)
