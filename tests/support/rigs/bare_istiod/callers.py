"""Where a ztunnel, a waypoint, an ingress gateway and a sidecar send their calls, for all names at once."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import count
from typing import Any, NamedTuple

from envoy.config.cluster.v3.cluster_pb2 import Cluster
from envoy.config.endpoint.v3.endpoint_pb2 import ClusterLoadAssignment
from msgspec.structs import astuple, replace

from peerd.model.address import Locality, Service, Workload, ip_text
from peerd.model.resource import CLUSTER, ENDPOINT
from tests.support.builders.drafts import EAST, Draft
from tests.support.builders.kube_objects import SYSTEM
from tests.support.oracles.istiod_model.destination_rules import Group
from tests.support.oracles.ztunnel_choice import DOUBLE_HBONE, Client, RefusedError, Target, Ztunnel
from tests.support.rigs.bare_istiod.envoys import upstream
from tests.support.rigs.bare_istiod.istiod import Istiod
from tests.support.waiting import eventually

_QUIET = 7  # seconds
_FLAGS = {"PILOT_DEBOUNCE_MAX": "2s", "PILOT_REMOTE_CLUSTER_TIMEOUT": "0", "GOGC": "400"}
ZTUNNEL, WAYPOINT, INGRESS, SIDECAR = "ztunnel", "waypoint", "ingress", "sidecar"
_CLIENT = Client(EAST.network, cluster=EAST.name, node="east-a", locality=Locality(EAST.region, "a"))


class Question(NamedTuple):
    host: str
    port: int
    subset: str
    caller: str


class Path(NamedTuple):
    """One endpoint of a caller."""

    address: str  # with the port; for another network, its gateway
    weight: int
    way: str
    identities: frozenset[str]  # that the caller accepts from the workload
    priority: int = 0
    details: str = ""  # the locality and the labels of metrics, or the identity of a ztunnel's gateway


class Answer(NamedTuple):
    """*paths* are in istiod's order. *settings* are all else that the caller knows of the name."""

    paths: tuple[Path, ...] = ()
    settings: Any = None
    groups: tuple[Group, ...] = ()  # an Envoy's paths again, by locality


def used(paths: Iterable[Path], caller: str) -> list[Path]:
    """Return one path for each address. ztunnel adds up equal addresses, and Envoy keeps only the first."""
    kept: dict[str, Path] = {}
    for path in paths:
        if path.address not in kept:
            kept[path.address] = path
        elif caller == ZTUNNEL:
            kept[path.address] = path._replace(weight=kept[path.address].weight + path.weight)
    return list(kept.values())


class AskedIstiod(Istiod):
    """Its callers are in zone a of east."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._flags |= _FLAGS

    def settled(self, drafts: Sequence[Draft]) -> dict[Question, Answer]:
        self.settle()
        return self._answers(drafts)

    def settle(self) -> None:
        """Wait until istiod has read all clusters, and has had nothing to push for a while."""
        eventually(lambda: all(cluster["syncStatus"] == "synced" for cluster in self.debug("clusterz")))
        pushes: list[int] = []

        def is_quiet() -> bool:
            self.debug("clusterz")  # a busy istiod answers late
            pushes.append(self.log.read_bytes().count(b"Push debounce stable"))
            return pushes[-_QUIET:] == pushes[-1:] * _QUIET

        eventually(is_quiet, "istiod keeps pushing", pause=1)

    def _answers(self, drafts: Sequence[Draft]) -> dict[Question, Answer]:
        gateway = {"gateway.istio.io/managed": "istio.io-gateway-controller"}
        envoys = [
            (INGRESS, self._node("router", "ingress", SYSTEM, labels=gateway)),
            (SIDECAR, self._node("sidecar", "caller", SYSTEM)),
            *(
                (WAYPOINT, self._node("waypoint", pod.name, draft.name, pod.address, pod.labels))
                for draft in drafts
                for pod in draft.selected(EAST, "waypoint")
            ),
        ]
        answers = dict(of_ztunnels(self.ztunnel().values()))
        for caller, node in envoys:
            node["metadata"]["NODE_NAME"] = _CLIENT.node
            answers.update(self._of_envoy(caller, node | {"locality": {"region": EAST.region, "zone": "a"}}))
        return about(drafts, answers)

    def _of_envoy(self, caller: str, node: dict[str, Any]) -> Iterator[tuple[Question, Answer]]:
        clusters = {name: Cluster.FromString(payload) for name, payload in self._ask(node, CLUSTER).items()}
        prefix = "inbound-vip|" if caller == WAYPOINT else "outbound|"
        names = sorted(name for name in clusters if name.startswith(prefix))
        dynamic = [name for name in names if clusters[name].type == Cluster.EDS]
        payloads = self._ask(node, ENDPOINT, *dynamic) if dynamic else {}
        for name in names:
            config, (_, port, subset, host) = clusters[name], name.split("|")
            assignment = config.load_assignment
            if name in payloads:
                assignment = ClusterLoadAssignment.FromString(payloads[name])
            paths, groups = [], []
            is_weighted = config.common_lb_config.HasField("locality_weighted_lb_config")
            for group in assignment.endpoints:
                paths += (own := list(_paths_of_envoy(config, group, clusters)))
                weight = group.load_balancing_weight.value if is_weighted else None
                groups.append(Group(group.priority, weight, tuple((to.address, to.weight) for to in own)))
            config.ClearField("transport_socket_matches")  # the paths tell what these mean
            config.ClearField("transport_socket")
            subset = subset.partition("/")[2] if caller == WAYPOINT else subset
            yield Question(host, int(port), subset, caller), Answer(tuple(paths), config, tuple(groups))


def about(drafts: Sequence[Draft], answers: dict[Question, Answer]) -> dict[Question, Answer]:
    """Leave out the names of other namespaces, and synthetic waypoints, which nobody calls by name."""
    names = {draft.name for draft in drafts}
    return {
        question: answers[question]
        for question in sorted(answers)
        if question.host.split(".")[1] in names and not question.host.startswith("autogen-")
    }


def _paths_of_envoy(config: Any, group: Any, clusters: dict[str, Any]) -> Iterator[Path]:
    for member in group.lb_endpoints:
        alone = ClusterLoadAssignment(endpoints=[{"locality": group.locality, "lb_endpoints": [member]}])
        (to,) = upstream(config, alone, clusters).endpoints
        labels = dict(member.metadata.filter_metadata["istio"].items()).get("workload", "")
        if to.healthy:
            details = f"{to.locality} {labels}"
            yield Path(to.address, to.weight, to.way, frozenset(to.identities), group.priority, details)


def of_ztunnels(records: Iterable[Service | Workload]) -> Iterator[tuple[Question, Answer]]:
    spaces = defaultdict(list)  # `Ztunnel` searches all that it has, so each name gets only what it needs
    for record in records:
        spaces[record.namespace].append(record)
    ours = (
        r for space in spaces.values() for r in space if isinstance(r, Workload) and r.node == _CLIENT.node
    )
    client = replace(_CLIENT, network=next(ours).network)
    for service in [record for space in spaces.values() for record in space if isinstance(record, Service)]:
        if service.name.startswith("autogen-nodes-"):
            continue  # it stands for a peer's gateway, so nobody calls it by name
        of_waypoint = service.waypoint.destination.namespace if service.waypoint else SYSTEM
        needed = [record for name in {service.namespace, of_waypoint, SYSTEM} for record in spaces[name]]
        settings = replace(service, addresses=(), subject_alt_names=())
        for port in {port.service_port for port in service.ports}:
            paths = tuple(_paths_of_ztunnel(needed, client, service, port))
            yield Question(service.hostname, port, "", ZTUNNEL), Answer(paths, settings)


def _paths_of_ztunnel(
    records: list[Service | Workload], client: Client, service: Service, port: int
) -> Iterator[Path]:
    """The next priority is what ztunnel chooses without the endpoints of this one."""
    if not service.addresses:
        ztunnel = Ztunnel(records)
        for address in set(ztunnel.resolve(client, service.hostname)):
            yield from (
                _path(ztunnel, client, to, 0) for to in ztunnel.request(client, ip_text(address), port)
            )
        return
    for priority in count():
        ztunnel = Ztunnel(records)
        try:
            targets = ztunnel.request(client, service.hostname, port)
        except RefusedError:
            return
        yield from (_path(ztunnel, client, target, priority) for target in targets)
        records = [record for record in records if all(record is not to.workload for to in targets)]


def _path(ztunnel: Ztunnel, client: Client, target: Target, priority: int) -> Path:
    pod, way = target.workload, target.path.replace(" ", "-")
    if target.problem:
        address, details = f"{target.problem}:0", ""
    elif target.path == DOUBLE_HBONE:
        host, port = min(ztunnel.gateway_addresses(client, pod))  # one replica stands for our own gateway
        address, details = f"{host}:{port}", " ".join(target.outer)
    else:
        labels = pod.workload_name, pod.canonical_name, pod.canonical_revision, pod.cluster_id
        address = f"{ip_text(pod.addresses[0])}:{target.port}"
        details = " ".join((*astuple(pod.locality or Locality()), *labels))
    return Path(address, pod.weight, way, frozenset(target.identities), priority, details)
