"""Takes meshes through `join` and their labels, and asks a real istiod for all that each proxy gets."""

from dataclasses import dataclass, field

from peerd.addon.mirror_server.kubeconfigs import IDENTITY_MIRROR
from peerd.derive.istiod_flags import installed_flags
from peerd.model.keys import AUTO_ALLOCATE
from peerd.model.mirror import IDENTITIES
from peerd.model.resource import ADDRESS, AUTHORIZATION, CLUSTER, ENDPOINT, LISTENER, ROUTE
from tests.conformance.no_harm.meshes import PEERS
from tests.conformance.no_harm.traffic import SIDECAR_SCOPE, edge
from tests.support.builders.drafts import DISCOVERED, EAST, SIDECAR
from tests.support.builders.kube_objects import SYSTEM, namespace
from tests.support.rigs.bare_istiod import ServedMirrors
from tests.support.rigs.bare_istiod.callers import AskedIstiod
from tests.support.rigs.bare_istiod.trees import tree_of, values_of
from tests.support.rigs.drafted import Drafted, Stored
from tests.support.waiting import eventually

BEFORE = "before join"
KINDS = {
    *(("networking.istio.io", kind) for kind in ("Gateway", "Sidecar", "VirtualService")),
    *(("gateway.networking.k8s.io", f"{kind}Route") for kind in ("HTTP", "GRPC", "TCP", "TLS")),
}
"""The CRDs that the API server needs besides the usual ones."""

QUIET_FLAGS = {
    "AMBIENT_ENABLE_STATUS": "false",
    "ENABLE_LEADER_ELECTION": "false",  # the second istiod would wait for the first one's Lease
    "PILOT_ENABLE_ALPHA_GATEWAY_API": "true",
    "PILOT_ENABLE_GATEWAY_API_DEPLOYMENT_CONTROLLER": "false",
    "PILOT_ENABLE_GATEWAY_API_STATUS": "false",
    "PILOT_MAX_REQUESTS_PER_SECOND": "1000",
}
_NOT_JOINED = {flag: "false" for flag in installed_flags() if "MULTI_NETWORK" in flag}


@dataclass
class Stage:
    """East at one time."""

    name: str
    objects: list
    mirrored: dict = field(default_factory=dict)
    has_global_names: bool = False
    shared: frozenset = frozenset()  # the hosts of the Services with the label
    with_sidecars: frozenset = frozenset()  # the hosts for which a peer has a Pod with a sidecar


def stages(meshes, *, has_network=True):
    """The peers share their Services from the start. Without *has_network*, east has no network label."""
    common = edge()
    if not has_network:
        common.others[EAST].append(namespace(SYSTEM, DISCOVERED))
    yield Stage(BEFORE, [*EAST.base(), *(tree for each in (common, *meshes) for tree in each.trees(EAST))])
    with_sidecars = frozenset(
        mesh.host(name)
        for mesh in meshes
        for name in mesh.sharing
        for peer in PEERS
        if any(pod.kind == SIDECAR for pod in mesh.selected(peer, name))
    )
    clusters = {names: Drafted(PEERS, global_names=names) for names in (False, True)}
    for is_labelled, names in ((False, False), (False, True), (True, True), (True, False)):
        clusters[names].show([common, *(mesh.labelled() if is_labelled else mesh for mesh in meshes)])
        east = clusters[names].east
        yield Stage(
            f"{'labelled' if is_labelled else 'joined'}, global names {'on' if names else 'off'}",
            clusters[names].of_east(),
            dict(east.mirrored),
            names,
            frozenset(mesh.host(name) for mesh in meshes for name in mesh.sharing if is_labelled),
            with_sidecars,
        )


def served(api, root, meshes, *, has_network=True):
    """Yield each stage, with the resources by proxy, type and name."""
    stored, (first, *later) = Stored(api), stages(meshes, has_network=has_network)
    stored.show(
        tree
        for tree in first.objects
        if tree["metadata"].get("namespace") != "edge" or tree["kind"] != "Gateway"
    )
    api.admin.create(SIDECAR_SCOPE)
    with _Istiod(
        api, root, network=EAST.network if has_network else "", flags=QUIET_FLAGS | _NOT_JOINED
    ) as istiod:
        istiod.settle()  # a busy istiod once gave no listener to a Gateway that it read during its start
        stored.show(first.objects)
        yield first, istiod.everything(api, meshes)
    with ServedMirrors({}) as mirrors, _Istiod(api, root, flags=QUIET_FLAGS) as istiod:
        for stage in later:
            mirrors.show(stage.mirrored)
            ids = {peer.name: peer.name for peer in PEERS} | {IDENTITY_MIRROR: IDENTITIES}
            stored.show([*stage.objects, mirrors.secret(ids)])
            yield stage, istiod.everything(api, meshes)


class _Istiod(AskedIstiod):
    def everything(self, api, meshes):
        eventually(lambda: _have_addresses(api), "istiod gives each ServiceEntry an address", pause=1)
        self.settle()
        node = self._node("ztunnel", "ztunnel", SYSTEM)
        answers = {
            "ztunnel": {"addresses": self._trees(node, ADDRESS), "policies": self._trees(node, AUTHORIZATION)}
        }
        common = edge()
        for pod in common.members[EAST]:
            answers[f"ingress {pod.labels['app']}"] = self._of_pod("router", common, pod)
        for mesh in meshes:
            capture = str(mesh.captures_dns).lower()
            for pod in mesh.members[EAST]:
                if pod.kind == SIDECAR:
                    answers[f"sidecar {pod.name}.{mesh.name}"] = self._of_pod(
                        "sidecar", mesh, pod, DNS_CAPTURE=capture
                    )
            for pod in mesh.selected(EAST, "waypoint"):
                answers[f"waypoint {mesh.name}"] = self._of_pod("waypoint", mesh, pod)
        return answers

    def _of_pod(self, kind, draft, pod, **metadata):
        node = self._node(kind, pod.name, draft.name, pod.address, pod.labels)
        node["metadata"] |= metadata | {"NODE_NAME": f"{EAST.name}-{pod.zone}"}
        listeners, clusters = self._trees(node, LISTENER), self._trees(node, CLUSTER)
        routes = set(values_of(listeners, "route_config_name"))
        dynamic = [name for name, cluster in clusters.items() if "eds_cluster_config" in cluster]
        return {
            "listeners": listeners,
            "routes": self._trees(node, ROUTE, *routes) if routes else {},
            "clusters": clusters,
            "endpoints": self._trees(node, ENDPOINT, *dynamic) if dynamic else {},
        }

    def _trees(self, node, type_url, *names):
        return {
            name: tree_of(type_url, data) for name, data in sorted(self._ask(node, type_url, *names).items())
        }


def _have_addresses(api):
    return all(
        entry["spec"].get("addresses") or entry.get("status", {}).get("addresses")
        for entry in api.admin.items("networking.istio.io/v1", "ServiceEntry")
        if AUTO_ALLOCATE not in entry["metadata"].get("labels", {})
    )
