"""Derives the Services to which mirrors add endpoints: our own global ones, and synthetic waypoints.

A synthetic waypoint is a Service that exists only in the mirrors, and leads ztunnels to the peers of a global
name. Both are made from our objects alone. So a peer cannot choose a name, label, port or address in a
mirror.
"""

from peerd.addon.routing.assignment import MirrorTarget
from peerd.derive import labels
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.global_names import GlobalName
from peerd.derive.names.istiod_scope import IstiodScope
from peerd.model.address import ip_text
from peerd.model.generated import SyntheticWaypoint
from peerd.model.keys import ISTIO_EXPORT_TO, USE_WAYPOINT
from peerd.model.mirror import MirrorPort, MirrorService

_SYNTHETIC_WAYPOINT_PORT = MirrorPort("tcp-hbone", HBONE_PORT, HBONE_PORT)


class MirrorTargets:
    """Derives, for each hostname, the Service under which the mirrors list the peers' endpoints.

    `table` and *synthetic* are keyed by `<namespace>/<hostname that callers use>`.
    """

    def __init__(
        self, engine: Engine, given: GivenNames, synthetic: Collection[str, SyntheticWaypoint]
    ) -> None:
        self._hostnames = given.hostnames.table
        self._objects = given.inputs.services
        self._scope = IstiodScope(given)
        names = given.global_services.names
        self.table = engine.union(
            "targets of mirrors",
            engine.derive("mirrored Services", names, self._of_service, joined=(self._hostnames,)),
            engine.derive("mirrored synthetic waypoints", synthetic, self._of_synthetic_waypoint),
        )

    def _labels(self, ctx: Context, namespace: str) -> labels.Labels:
        """Return the labels of a mirrored Service: those that make it global to istiod, and no waypoint."""
        return labels.freeze({USE_WAYPOINT: "none", **dict(self._scope.global_labels(ctx, namespace) or ())})

    def _of_service(self, ctx: Context, _key: str, name: GlobalName) -> MirrorTarget | None:
        """Return the mirrors' copy of the local Service with this hostname, or None if there is none.

        It has the local Service's cluster IPs, TCP ports and `exportTo`.
        """
        info = ctx.same(self._hostnames)
        if info is None or info.source != SERVICE or not (own := ctx.get(self._objects, str(info.object))):
            return None
        valid = {port.service_port for port in info.service.ports}
        ports = tuple(
            MirrorPort(port.name, port.port, port.target_port or port.port, port.app_protocol)
            for port in own.spec.ports
            if port.protocol == "TCP" and port.port in valid
        )
        service = MirrorService(
            labels=self._labels(ctx, name.namespace),
            addresses=tuple(ip_text(vip.address) for vip in info.service.addresses),
            ports=ports,
            export_to=ISTIO_EXPORT_TO.text(own.metadata),
            ip_families=info.service.ip_families,
        )
        return MirrorTarget(name.namespace, name.name, service, has_waypoint=info.service.has_waypoint)

    def _of_synthetic_waypoint(self, ctx: Context, _key: str, waypoint: SyntheticWaypoint) -> MirrorTarget:
        """Return the mirror-only Service through which ztunnels reach the peers of a global name.

        Its `exportTo: ~` hides it from Envoys. ztunnels ignore that field.
        """
        service = MirrorService(
            self._labels(ctx, waypoint.namespace), (), (_SYNTHETIC_WAYPOINT_PORT,), export_to="~"
        )
        return MirrorTarget(waypoint.namespace, waypoint.name, service, is_synthetic=True)
