"""Which kinds of endpoints each local service has.

These tables change only when the first endpoint of a kind appears or the last one goes. So a rule that reads
them does not run for each Pod of a large service (decision D3).
"""

from collections.abc import Callable, Iterable, Sequence
from enum import IntEnum, auto
from itertools import takewhile
from typing import Any

from peerd.derive.exports.ready_endpoints import ReadyEndpoints
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.pod_facts import PodFacts, PodShape
from peerd.derive.local.port_order import order_of_own
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.workloads.endpoints import Endpoints, has_ztunnel, ports_in, services_of, takes_names
from peerd.model import keys
from peerd.model.address import NetworkMode, ServicePorts, Withheld, Workload
from peerd.model.record import Record

_REVISIONS = "pod-template-hash", "rollouts-pod-template-hash", "controller-revision-hash"


class Kind(Record, frozen=True, order=True):
    """Endpoints that have the same ports and policies."""

    entry: ServicePorts
    namespace: str
    policies: tuple[str, ...]
    has_ztunnel: bool
    has_sidecar: bool
    takes_mtls: bool  # istiod assumes a sidecar, also for a WorkloadEntry with a host name and an account
    is_machine: bool  # they are WorkloadEntries


class Outsider(IntEnum):
    """Why gateways do not reach an endpoint through a ztunnel."""

    POD = auto()
    SIDECAR = auto()
    HOST_NETWORK = auto()
    MACHINE = auto()  # a WorkloadEntry
    ADDRESS = auto()  # in a ServiceEntry or an EndpointSlice
    FOREIGN = auto()
    NOT_ALLOWED = auto()


class Owner(Record, frozen=True, order=True):
    """A Deployment, or a similar owner of endpoints that gateways cannot reach."""

    service: str
    name: str
    why: Outsider


class Template(Record, frozen=True, order=True):
    """What the manifest of selected Pods says. Pods that are stopping do not count."""

    service: str
    declared_ports: tuple[int, ...]
    dataplane_mode: str


class EndpointKinds:
    """`kinds`, `owners` and `templates`, each by the resource name of a service; and all `shapes` of Pods.

    `ready` counts the ready endpoints.
    """

    def __init__(
        self,
        engine: Engine,
        *,
        workloads: Sequence[Collection[str, Workload]],
        pods: Collection[str, PodFacts],
        endpoints: Endpoints,
    ) -> None:
        self._endpoints, self._pods = endpoints, pods
        # Nearly all workloads have a ztunnel. Rules about the others read only this small table.
        self.without_ztunnel = engine.filter(
            "workloads without a ztunnel", workloads, lambda workload: not has_ztunnel(workload)
        )
        kinds = engine.distinct("kinds of endpoints", workloads, _kinds)
        owners = engine.distinct("owners of unreachable endpoints", (self.without_ztunnel,), _owners)
        self.shapes = shapes = engine.distinct("shapes of pods", (pods,), _shapes)
        of_shapes = engine.derive("templates of shapes", shapes, self._templates)
        templates = engine.distinct("templates of pods", (of_shapes,), lambda each: each)
        self.kinds = _by_service(engine, kinds, lambda kind: kind.entry.service)
        self.owners = _by_service(engine, owners, lambda owner: owner.service)
        self.templates = _by_service(engine, templates, lambda template: template.service)
        scoped = (endpoints.global_services.scoped,)
        named = engine.filter("services with a named port among several", scoped, _may_differ)
        uneven = engine.derive_many(
            "services whose endpoints differ in the first port", named, self._if_uneven
        )
        self._members = engine.index("their endpoints", workloads, services_of, wanted=uneven)
        new_ports = engine.derive("ports that a rollout adds", uneven, self._new_ports)
        self.ready = ReadyEndpoints(engine, workloads, endpoints, new_ports)

    def _if_uneven(self, ctx: Context, _key: str, scoped: ScopedService) -> dict[str, tuple[int, ...]]:
        """Return a service's ports, apart from metrics, if its endpoints differ in the first of these."""
        order = tuple(port for port, is_metrics in order_of_own(scoped.info).items() if not is_metrics)
        kinds = (
            {to.service_port for to in kind.entry.ports} for kind in ctx.find(self.kinds, scoped.info.key)
        )
        firsts = {next((port for port in order if port in has), 0) for has in kinds}
        return {scoped.info.key: order} if len(firsts - {0}) > 1 else {}

    def _new_ports(self, ctx: Context, service: str, order: tuple[int, ...]) -> tuple[int, ...] | None:
        """Return the first ports if the Pods that lack them are no workers, but of the same Deployments.

        Pods that are not ready count too, so that a rollout is known before it serves the port.
        """
        kinds = {
            (_template_owner(ctx.get(self._pods, pod.uid)) or pod.uid, has)
            for pod in ctx.find(self._members, service)
            if (has := ports_in(pod, service))
        }
        owners = {port: own for port in order if (own := {owner for owner, has in kinds if port in has})}
        ports = tuple(owners)
        for at, port in enumerate(takewhile(lambda port: owners[port] == owners[ports[0]], ports)):
            if all(port in has for owner, has in kinds if owner in owners[port]):
                return ports[:at] or None
        return None

    def keeps_own_ports(self, ctx: Context, info: ServiceInfo) -> bool:
        """Return whether the ServiceEntry of a global name may have only the ports of our service *info*.

        istiod would give each further port to our waypoint and Pods, and no peer may open a port on these.
        """
        return info.service.has_waypoint or bool(ctx.find(self.kinds, info.key))

    def _templates(self, ctx: Context, shape: PodShape, _shape: PodShape) -> tuple[Template, ...] | None:
        mode = dict(shape.labels).get(keys.DATAPLANE_MODE, "")
        services = ctx.ask(self._endpoints.pod, shape).services
        return tuple(Template(entry.service, shape.declared_ports, mode) for entry in services) or None


def _may_differ(scoped: ScopedService) -> bool:
    return len(scoped.info.service.ports) > 1 and scoped.info.has_named_port


def _template_owner(pod: PodFacts | None) -> str:
    """Return a Pod's controller if that has one Pod template. An operator may own Pods of several roles."""
    if pod is None or keys.WORKLOAD_NAME in (labels := dict(pod.shape.labels)):
        return ""
    return next((f"{key} {pod.workload_name}" for key in _REVISIONS if key in labels), "")


def _by_service[K](
    engine: Engine, table: Collection[Any, K], service: Callable[[K], str]
) -> Collection[str, tuple[K, ...]]:
    return engine.index(f"{table.name} by service", table, lambda _key, record: (service(record),))


def _kinds(workload: Workload) -> Iterable[Kind]:
    policies, ztunnel = workload.authorization_policies, has_ztunnel(workload)
    is_machine = "/WorkloadEntry/" in workload.uid
    takes_mtls = workload.sidecar or (is_machine and bool(workload.hostname and workload.service_account))
    return [
        Kind(entry, workload.namespace, policies, ztunnel, workload.sidecar, takes_mtls, is_machine)
        for entry in workload.services
    ]


def _shapes(pod: PodFacts) -> Iterable[PodShape]:
    return () if pod.terminating else (pod.shape,)


def _owners(workload: Workload) -> Iterable[Owner]:
    name, why = workload.workload_name or workload.name, _why(workload)
    called = (entry for entry in workload.services if entry.ports)  # a Job may lack all named target ports
    return [Owner(entry.service, name, why) for entry in called if not takes_names(workload, entry)]


def _why(workload: Workload) -> Outsider:
    if workload.withheld:
        return Outsider.FOREIGN if workload.withheld is Withheld.FOREIGN else Outsider.NOT_ALLOWED
    if workload.sidecar:
        return Outsider.SIDECAR
    if "//Pod/" in workload.uid:
        return Outsider.HOST_NETWORK if workload.network_mode is NetworkMode.HOST_NETWORK else Outsider.POD
    return Outsider.MACHINE if "/WorkloadEntry/" in workload.uid else Outsider.ADDRESS
