"""Leads istiod's ztunnels to the working nodes of a peer whose gateway has another port than 15008.

For ztunnels, istiod assumes that port for a mirror's gateway, and takes only one address of a link, dead or
not. But a gateway may be the hostname of a Service, and ztunnel then chooses an endpoint and its port itself.
So our own mirror on our network gets a Service for the peer's gateway, with a Pod for each working address.
"""

from collections.abc import Sequence

from peerd.derive import labels
from peerd.derive.given import Given
from peerd.derive.incremental.engine import Context
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import hostname
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.generated_names import mirrored_name
from peerd.derive.names.istiod_scope import IstiodScope
from peerd.model.address import Locality, NetworkAddress
from peerd.model.federation import NetworkGateway
from peerd.model.generated import GENERATED_PREFIX
from peerd.model.keys import USE_WAYPOINT
from peerd.model.mirror import WEIGHTED, Mirrored, MirrorKey, MirrorPod, MirrorPort, MirrorService

_PORT = "hbone"
_NO_WAYPOINT = {USE_WAYPOINT: "none"}


class NodePortServices:
    """Each method takes a peer's cluster id, and the healthiest addresses of its gateway."""

    def __init__(self, given: Given) -> None:
        self._mesh, self._taken, self._scope = given.mesh, given.inputs.taken, IstiodScope(given)

    def host(self, ctx: Context, cluster: str, gateways: Sequence[NetworkGateway]) -> str:
        """Return the hostname of the peer's Service once istiod has it. Until then, the link must do."""
        if self._labels(ctx, cluster, gateways) is None:
            return ""
        if (taken := ctx.get(self._taken, ONLY)) is not None and not taken.get(WEIGHTED):
            return ""
        return hostname(_name(cluster), gateways[0].namespace, self._mesh.settings.domain)

    def objects(
        self, ctx: Context, cluster: str, gateways: Sequence[NetworkGateway]
    ) -> dict[MirrorKey, Mirrored]:
        """Return the peer's Service and its Pods, if it needs them."""
        if (of_service := self._labels(ctx, cluster, gateways)) is None:
            return {}
        name, namespace = _name(cluster), gateways[0].namespace
        service = MirrorService(of_service, (), (MirrorPort("tcp-hbone", HBONE_PORT, _PORT),), export_to="~")
        objects: dict[MirrorKey, Mirrored] = {(WEIGHTED, "services", namespace, name): service}
        for gateway in gateways:
            port = gateway.address.hbone_mtls_port
            objects[WEIGHTED, "pods", namespace, mirrored_name(name, f"{gateway.value} {port}")] = MirrorPod(
                addresses=(gateway.value,),
                account=gateway.service_account,
                locality=Locality(),
                labels=labels.freeze(_NO_WAYPOINT),
                ports=((_PORT, port),),
                ambient=False,
                service=name,
                host_network=True,
            )
        return objects

    def _labels(self, ctx: Context, cluster: str, gateways: Sequence[NetworkGateway]) -> labels.Labels | None:
        """Return the labels of the peer's Service, or None if it needs none or can have none."""
        if not cluster or all(gateway.address.hbone_mtls_port == HBONE_PORT for gateway in gateways):
            return None
        if not all(isinstance(gateway.address.destination, NetworkAddress) for gateway in gateways):
            return None
        namespace = gateways[0].namespace
        scope = self._scope.global_labels(ctx, namespace)
        if scope is None or self._scope.lacks_rules(ctx) or not ctx.ask(self._mesh.discovered, namespace):
            return None
        return labels.freeze(dict(scope) | _NO_WAYPOINT)


def _name(cluster: str) -> str:
    return mirrored_name(f"{GENERATED_PREFIX}-nodes", cluster)
