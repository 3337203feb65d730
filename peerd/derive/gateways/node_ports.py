"""The nodes at which other clusters can reach a gateway with a NodePort."""

from peerd.derive.imports.network_gateways import EAST_WEST_CLASS, trusted_namespaces
from peerd.derive.incremental.engine import Context, Engine, Input
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.pod_facts import PodFacts
from peerd.model.kube.core import Node, Service
from peerd.model.mesh import Settings
from peerd.model.record import Record


class NodeEntrance(Record, frozen=True):
    """A node, and the address of its node ports. The node's heartbeats do not change this record."""

    name: str
    address: str
    ready: bool


def node_entrance(node: Node) -> NodeEntrance | None:
    """An external address is preferred. A node without conditions, as in a file, counts as ready."""
    conditions = {each.type: each.status for each in node.status.conditions}
    ready = (
        conditions.get("Ready", "True") == "True"
        and conditions.get("NetworkUnavailable") != "True"
        and not node.metadata.deletion_timestamp
    )
    for address_type in ("ExternalIP", "InternalIP"):
        for address in node.status.addresses:
            if address.type == address_type and address.address:
                return NodeEntrance(node.metadata.name, address.address, ready)
    return None


class NodePorts:
    """Chooses the nodes that this cluster announces."""

    def __init__(
        self, engine: Engine, settings: Settings, nodes: Input[str, NodeEntrance], pods: Input[str, PodFacts]
    ) -> None:
        namespaces = frozenset(trusted_namespaces(EAST_WEST_CLASS, settings))
        self._nodes = engine.index("all node entrances", nodes, lambda _name, _node: (ONLY,))
        near = engine.filter("Pods beside gateways", (pods,), lambda pod: pod.shape.namespace in namespaces)
        self._pods = engine.index(
            "Pods by namespace of gateways", near, lambda _uid, pod: (pod.shape.namespace,)
        )

    def addresses(self, ctx: Context, service: Service) -> list[str]:
        """Return the sorted addresses of the nodes that can carry a connection to *service*.

        If no node can, return those that are most likely to. The conditions may be wrong: all nodes turn
        NotReady when they lose the API server, but still carry connections.
        """
        nodes = list(ctx.find(self._nodes, ONLY))
        wishes = [{node.name for node in nodes if node.ready}]
        if service.spec.external_traffic_policy == "Local":
            selector = service.spec.selector.items()
            candidates = ctx.find(self._pods, service.metadata.namespace) if selector else ()
            pods = [pod for pod in candidates if selector <= dict(pod.shape.labels).items()]
            # A node without a Pod drops the connection, so that matters more than the node's condition.
            wishes = [{pod.node for pod in pods}, {pod.node for pod in pods if pod.healthy}, *wishes]
        for names in wishes:
            nodes = [node for node in nodes if node.name in names] or nodes
        return sorted({node.address for node in nodes})
