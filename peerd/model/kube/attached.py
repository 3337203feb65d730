"""The routes, policies and settings that users attach to a service. istiod applies them; peerd only looks."""

from typing import Any

import msgspec

from peerd.model.kube.kinds import GATEWAY, SERVICE_ENTRY, Kind
from peerd.model.kube.meta import KubeObject, ObjectKey, TargetReference

ALL_UNREADABLE = ObjectKey("*", "*")
"""A source reports an empty object with this key while it may not list the kind."""


class Attached(KubeObject, frozen=True):
    """An object of any of these kinds. They come only from an API server, which has checked their form."""

    spec: dict[str, Any] = {}

    @property
    def references(self) -> list[TargetReference]:
        listed = self.spec.get("targetRefs") or filter(None, [self.spec.get("targetRef")])
        return [msgspec.convert(each, TargetReference) for each in listed]


def _kind(name: str, group: str, *versions: str) -> Kind:
    plural = name.lower().removesuffix("y") + ("ies" if name.endswith("y") else "s")
    return Kind(name, group, versions, plural, True, Attached, optional=True)


_POLICIES = (
    _kind("RequestAuthentication", "security.istio.io", "v1", "v1beta1"),
    _kind("WasmPlugin", "extensions.istio.io", "v1alpha1"),
    _kind("TrafficExtension", "extensions.istio.io", "v1alpha1"),
    _kind("EnvoyFilter", SERVICE_ENTRY.group, "v1alpha3"),
)
_TRAFFIC = (
    _kind("HTTPRoute", GATEWAY.group, "v1", "v1beta1"),
    _kind("GRPCRoute", GATEWAY.group, "v1"),
    _kind("TCPRoute", GATEWAY.group, "v1", "v1alpha2"),
    _kind("TLSRoute", GATEWAY.group, "v1", "v1alpha2"),
    _kind("VirtualService", SERVICE_ENTRY.group, *SERVICE_ENTRY.versions),
    _kind("DestinationRule", SERVICE_ENTRY.group, *SERVICE_ENTRY.versions),
    _kind("Telemetry", "telemetry.istio.io", "v1", "v1alpha1"),
)
ATTACHED_KINDS = {kind.name: kind for kind in (*_POLICIES, *_TRAFFIC)}
"""peerd follows these kinds only on an API server. Without an istiod, it says that nothing applies them."""
ISTIO_GATEWAY = Kind(
    "IstioGateway", SERVICE_ENTRY.group, SERVICE_ENTRY.versions, "gateways", True, Attached, optional=True
)
"""It says which Pods serve a VirtualService. Its real name, Gateway, is taken by the Gateway API."""


def can_refuse(kind: str, obj: Attached) -> bool:
    """Any extension may refuse requests, unless its owner has placed it among the statistics."""
    return ATTACHED_KINDS[kind] in _POLICIES and obj.spec.get("phase") != "STATS"
