"""Since Istio 1.32, sidecars reach a peer's bridge only if istiod knows the gateway's port for sidecars.

A mirror shows that port.
"""

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.model.generated import istiod_versions
from peerd.model.istio_faults import SIDECARS_NEED_OWN_PORT


def needed_bridge_ports(engine: Engine, given: GivenNames) -> Collection[tuple[str, int], bool]:
    """Return the (link, port) pairs whose gateway port for sidecars istiod must know.

    These are the peers with a bridge from sidecars to ambient Pods, while an istiod is 1.32 or later.
    """

    def is_needed(ctx: Context, _key: object, _port: object) -> bool | None:
        """Return True if some istiod's sidecars need the gateway's port for sidecars, or else None."""
        return SIDECARS_NEED_OWN_PORT.affects_any(istiod_versions(ctx.get(given.inputs.istiod, ONLY))) or None

    bridges = engine.distinct("bridges by link and port", (given.global_services.offers,), _bridge_port)
    return engine.derive("ports of bridges that istiod needs", bridges, is_needed)


def _bridge_port(imported: Import) -> list[tuple[str, int]]:
    """Return the link and the gateway's port for sidecars, if an import behind that gateway has a bridge."""
    origin, service = imported.origin, imported.service
    has_bridge = service.bridge and origin.sidecar_port and (service.waypoint or not origin.flat)
    return [(origin.peer, origin.sidecar_port)] if has_bridge else []
