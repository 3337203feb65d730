"""Finds the fields of the mesh configuration that move calls of istiod's proxies, and that peerd ignores."""

from collections.abc import Iterator, Mapping
from typing import Any

from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.istiod import IstiodProblem


def unread_fields(where: str, tree: Mapping[str, Any]) -> Iterator[Diagnostic]:
    """Yield a warning for each such field of the configuration *tree* that differs from istiod's default."""
    zones, localities = _mapping(tree.get("zoneAwareLbSetting")), _mapping(tree.get("localityLbSetting"))
    sources = (str(_mapping(each).get("address")) for each in _listed(tree.get("configSources")))
    effects = {
        "zoneAwareLbSetting": zones
        and zones.get("enabled") is not False
        and "ingress gateways and sidecars may prefer their zone to the shares that the status shows",
        "localityLbSetting.failover": localities.get("failover")
        and localities.get("enabled") is not False
        and "Envoys with outlier detection may fail over to another region than the status shows",
        "defaultVirtualServiceExportTo": {*map(str, _listed(tree.get("defaultVirtualServiceExportTo")))}
        - {"*"}
        and "it counts a VirtualService also for the proxies that cannot see it",
        "configSources": any(not address.startswith("k8s://") for address in sources)
        and "it knows no policy, route or DestinationRule from there",
        "enableAutoMtls": tree.get("enableAutoMtls") is False
        and "sidecars reach no other network unless a DestinationRule asks for ISTIO_MUTUAL",
    }
    for field, effect in effects.items():
        if effect:
            yield IstiodProblem.MeshFieldUnread(where, f"data.mesh.{field}", str(effect))


def _mapping(value: object) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}


def _listed(value: object) -> list[Any]:
    return value if isinstance(value, list) else []
