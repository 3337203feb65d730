"""The nodes at which other clusters can reach a gateway with a NodePort."""

from peerd.derive.imports.candidates import select_addresses
from peerd.derive.imports.network_gateways import trusted_namespaces
from peerd.derive.incremental.engine import Context, Engine, Input
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.pod_facts import NodeAddresses, PodFacts
from peerd.limits import TOLD_NODES
from peerd.model.kube.core import Service
from peerd.model.kube.gateway import EAST_WEST_CLASS
from peerd.model.mesh import Settings


class NodePorts:
    """Chooses the nodes that this cluster announces."""

    def __init__(
        self, engine: Engine, settings: Settings, nodes: Input[str, NodeAddresses], pods: Input[str, PodFacts]
    ) -> None:
        namespaces = frozenset(trusted_namespaces(EAST_WEST_CLASS, settings))
        self._nodes = engine.index("all node addresses", nodes, lambda _name, _node: (ONLY,))
        near = engine.filter("Pods beside gateways", (pods,), lambda pod: pod.shape.namespace in namespaces)
        self._pods = engine.index(
            "Pods by namespace of gateways", near, lambda _uid, pod: (pod.shape.namespace,)
        )

    def addresses(self, ctx: Context, service: Service) -> dict[str, str]:
        """Map the address of each node that can carry a connection to *service* to its second one, if any.

        Like a cloud's load balancer, it leaves out those that are being removed or are excluded by a label.
        If no node remains, return those that are most likely to work. The conditions may be wrong: all nodes
        turn NotReady when they lose the API server, but still carry connections.
        """
        families = service.spec.ip_families or ("IPv4", "IPv6")  # kube-proxy opens node ports only on these
        nodes = [node for node in ctx.find(self._nodes, ONLY) if any(node.addresses(families))]
        preferences = [
            {node.name for node in nodes if node.ready},
            {node.name for node in nodes if not node.is_leaving},
            {node.name for node in nodes if not node.is_excluded},
            # AKS and AWS's termination handler only cordon a node that they take back.
            {node.name for node in nodes if not node.is_cordoned},
        ]
        if service.spec.external_traffic_policy == "Local":
            selector = service.spec.selector.items()
            candidates = ctx.find(self._pods, service.metadata.namespace) if selector else ()
            pods = [pod for pod in candidates if selector <= dict(pod.shape.labels).items()]
            # A node without a Pod drops the connection, so that matters more than the node's condition.
            preferences = [
                {pod.node for pod in pods},
                {pod.node for pod in pods if pod.healthy},
                *preferences,
            ]
        for names in preferences:
            nodes = [node for node in nodes if node.name in names] or nodes
        addresses = dict(sorted(node.addresses(families) for node in nodes))
        return {each: addresses[each] for each in select_addresses(list(addresses), TOLD_NODES.value)}
