"""Per-Pod hostnames of a global service, and per-cluster ones (docs/apps/stateful-services.md).

Both work alike, so the source calls both *per-Pod names*.
ztunnel resolves only Services, and crosses networks only by a Service's name. So each per-Pod name is a
global service of its own, which one cluster serves. Its name is `<cluster>.<service>` or
`<hostname>.<cluster>.<service>`, and all later steps treat it like any other service. Peers do not receive it
as a service: they build it from the summary of the whole service (imports/per_pod_imports.py).
"""

import msgspec

from peerd.derive import labels
from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.pod_facts import PodName, pod_uid
from peerd.derive.local.services import SERVICE
from peerd.derive.names.alias_templates import LONGEST_HOST, is_label
from peerd.derive.names.clusterset import clusterset_host
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.global_names import Definition
from peerd.derive.names.scope import Reach
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed
from peerd.limits import POD_NAMES, hit
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import CLUSTER_NAMES
from peerd.model.kube.istio import ServiceEntry
from peerd.model.printable import some
from peerd.model.problems.base import Problem
from peerd.model.problems.istiod import IstiodProblem
from peerd.model.problems.names import PerPodNameProblem
from peerd.model.record import Record

_POD_FIELD = "spec.clusterIP"
_POD_LABEL = "statefulset.kubernetes.io/pod-name"


def per_pod_name(service: str, cluster: str, hostname: str = "") -> str:
    """Return what stands before the namespace in the name of one cluster, or of a Pod in that cluster."""
    return f"{hostname}.{cluster}.{service}" if hostname else f"{cluster}.{service}"


def is_whole_export(scoped: ScopedService) -> bool:
    """Return whether a service is exported. Its per-Pod names share its problems, so they do not count."""
    return scoped.definition is not None and not is_per_pod_or_cluster(scoped.definition.name)


def per_pod_hosts(name: str, namespace: str, whole: str, aliases: tuple[str, ...]) -> tuple[str, ...]:
    """Return the global host and the aliases of a per-Pod *name*, or nothing if one is too long for DNS.

    *whole* and *aliases* are the hosts of the whole service. KEP-1645 has names for Pods, but forbids names
    for clusters.
    """
    service, _, domain = whole.partition(".")
    hosts = [f"{name}.{domain}"]
    if name.count(".") == 2 and clusterset_host(service, namespace) in aliases:
        hosts.append(clusterset_host(name, namespace))
    return tuple(hosts) if all(len(host) <= LONGEST_HOST for host in hosts) else ()


class PerPodHostnames(Record, frozen=True):
    """The per-Pod names of one of our services."""

    cluster: bool = False  # our cluster has a name
    pods: dict[str, tuple[PodName, ...]] = {}  # the Pods that have a name, by hostname
    # A service for each of these names, by hostname. The cluster's name has the empty hostname. There are
    # none if our cluster id is no DNS label. Peers then still hear of the names, and report the id.
    services: dict[str, ScopedService] = {}
    diagnostics: dict[str, Diagnostic] = {}


class PodService(Record, frozen=True):
    """The resource names of a Pod's own global name, and of the local Service that gives it its ports."""

    key: str
    local: str


_STILL_MADE = (None, IstiodProblem.NameOnlyForPeers)


class PerPodNames:
    """`table` is keyed like *scoped*, `scoped` by `<namespace>/<per-Pod name>`, and `of_pod` by uid."""

    def __init__(
        self,
        engine: Engine,
        given: Given,
        *,
        entries: Collection[str, ServiceEntry],
        scoped: Collection[str, ScopedService],
    ) -> None:
        self._cluster = given.settings.cluster_id
        self._mode = given.settings.mode
        self._namespaces = given.inputs.namespaces
        self._waypoints = given.waypoints
        self._objects = given.inputs.services
        self._entries = entries
        self._wholes = scoped
        self._pods = engine.index(
            "named Pods", given.inputs.pod_names, lambda _uid, pod: (f"{pod.namespace}/{pod.subdomain}",)
        )
        joined = (given.inputs.services, entries, self._pods)
        self.table = engine.derive("per-Pod names", scoped, self._per_pod, joined=joined)
        self.scoped = engine.derive_many("services of per-Pod names", self.table, _by_key)
        self.of_pod = engine.derive_many("names of Pods", self.table, self._by_pod, joined=(scoped,))
        self.diagnostics = engine.derive_many(
            "per-Pod name diagnostics",
            self.table,
            lambda _ctx, _key, pod_hostnames: pod_hostnames.diagnostics,
        )

    def _per_pod(self, ctx: Context, _key: str, whole: ScopedService) -> PerPodHostnames | None:
        definition = whole.definition
        if definition is None or is_per_pod_or_cluster(definition.name) or not whole.has_global_names:
            return None
        wanted: dict[str, tuple[PodName, ...]] = {"": ()} if self._wants_cluster_name(ctx, whole) else {}
        for pod in self._named_pods(ctx, whole):
            wanted[pod.hostname] = (*wanted.get(pod.hostname, ()), pod)
        if not wanted:
            return None
        told: dict[str, tuple[PodName, ...]] = {}
        services: dict[str, ScopedService] = {}
        problems: dict[Problem[str], list[str]] = {}
        count = 0
        for hostname, pods in wanted.items():
            count += len(pods)
            name = per_pod_name(definition.name, self._cluster, hostname)
            hosts = per_pod_hosts(name, definition.namespace, definition.host, whole.aliases)
            selector = _selector(whole, pods)
            problem = self._refusal(ctx, whole, pods, count) or self._limitation(whole, hosts, selector)
            if problem is not None:
                problems.setdefault(problem, []).append(f"{name}.{definition.host.partition('.')[2]}")
            if problem in _STILL_MADE:
                services[hostname] = _service(whole, definition, name, hosts, selector)
            if problem in _STILL_MADE or problem is PerPodNameProblem.ClusterIdNoDnsLabel:
                told[hostname] = pods
        if PerPodNameProblem.TooManyPodNames in problems:
            hit(POD_NAMES)
        field = CLUSTER_NAMES.field if len(wanted) == 1 and "" in wanted else _POD_FIELD
        diagnostics = keyed(
            kind(whole.info.where, field, some(hosts, most=1)) for kind, hosts in problems.items()
        )
        return PerPodHostnames(told.pop("", None) is not None, told, services, diagnostics)

    def _wants_cluster_name(self, ctx: Context, whole: ScopedService) -> bool:
        """As with the scope, a Namespace's value applies to its Services only."""
        if whole.info.source != SERVICE:
            entry = ctx.same(self._entries)
            return entry is not None and CLUSTER_NAMES.read(entry.metadata)
        service = ctx.same(self._objects)
        namespace = ctx.get(self._namespaces, whole.info.object.namespace)
        return service is not None and CLUSTER_NAMES.read(service.metadata, namespace)

    def _named_pods(self, ctx: Context, whole: ScopedService) -> list[PodName]:
        """Return the Pods that have a name in the cluster's DNS, too. A StatefulSet's come in their order."""
        service, selector = ctx.same(self._objects), whole.info.selector
        if (
            whole.info.source != SERVICE
            or service is None
            or service.spec.cluster_ip != "None"
            or not selector
        ):
            return []
        pods = [pod for pod in ctx.same(self._pods) or () if labels.contains(pod.labels, selector)]
        return sorted(pods, key=lambda pod: (len(pod.hostname), pod.hostname, pod.name))

    def _refusal(
        self, ctx: Context, whole: ScopedService, pods: tuple[PodName, ...], count: int
    ) -> Problem[str] | None:
        """*count* includes the *pods* of this name, and those of all names before it."""
        if count > POD_NAMES.value:
            return PerPodNameProblem.TooManyPodNames
        # A call to a Pod's ordinary name goes through the waypoint of the Pod, not that of the Service.
        if whole.info.service.has_waypoint or any(
            self._waypoints.for_workload(ctx, pod.namespace, pod.labels).waypoint for pod in pods
        ):
            return PerPodNameProblem.NameBypassesWaypoint
        if pods and not is_label(pods[0].hostname):
            return PerPodNameProblem.HostnameNoDnsLabel
        return None if is_label(self._cluster) else PerPodNameProblem.ClusterIdNoDnsLabel

    def _limitation(
        self, whole: ScopedService, hosts: tuple[str, ...], selector: labels.Labels
    ) -> Problem[str] | None:
        if not hosts:
            return PerPodNameProblem.NameTooLong
        if selector or not self._mode.has_istiod:
            return None
        has_named_port = whole.info.has_named_port
        return PerPodNameProblem.NameNeedsPortNumbers if has_named_port else IstiodProblem.NameOnlyForPeers

    def _by_pod(self, ctx: Context, _key: str, pod_hostnames: PerPodHostnames) -> dict[str, PodService]:
        whole = ctx.same(self._wholes)
        return {
            pod_uid(self._cluster, pod.namespace, pod.name): PodService(service.info.key, whole.info.key)
            for hostname, service in pod_hostnames.services.items()
            for pod in pod_hostnames.pods.get(hostname, ())
            if whole is not None
        }


def _selector(whole: ScopedService, pods: tuple[PodName, ...]) -> labels.Labels:
    """Return a selector by which an istiod finds only the one Pod of a name; empty if there is none.

    The Service's own selector is not enough, because the WorkloadEntries of peers match it too.
    """
    own = pods[0].labels.get(_POD_LABEL) if len(pods) == 1 else None
    return (
        labels.freeze({**dict(whole.info.selector), _POD_LABEL: own}) if own and own == pods[0].name else ()
    )


def _service(
    whole: ScopedService, definition: Definition, name: str, hosts: tuple[str, ...], selector: labels.Labels
) -> ScopedService:
    """Return the service of a per-Pod name. It has no ordinary name, so its endpoints count by its host."""
    host, *aliases = hosts
    service = msgspec.structs.replace(whole.info.service, name=name, hostname=host, addresses=())
    return msgspec.structs.replace(
        whole,
        info=msgspec.structs.replace(whole.info, service=service, selector=selector, diagnostics=()),
        reach=Reach(definition.scope),
        definition=msgspec.structs.replace(definition, key=service.resource_name, host=host, name=name),
        requests_takeover=False,
        aliases=tuple(aliases),
        diagnostics=(),
    )


def _by_key(_ctx: Context, _key: str, pod_hostnames: PerPodHostnames) -> dict[str, ScopedService]:
    return {
        f"{each.info.service.namespace}/{each.info.service.name}": each
        for each in pod_hostnames.services.values()
    }
