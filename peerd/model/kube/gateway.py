"""Kinds of the Gateway API: waypoints, network gateways, peers."""

import msgspec

from peerd.model.balancers import is_for_balancer
from peerd.model.keys import GATEWAY_ACCOUNT
from peerd.model.kube.meta import ConditionsStatus, KubeObject, KubeRecord, ObjectMeta, StatusCondition
from peerd.model.mode import RunMode

REMOTE_CLASS = "istio-remote"
EAST_WEST_CLASS = "istio-eastwest"
ISTIOS_EAST_WEST_CLASS = "istio-east-west"
EAST_WEST_CLASSES = frozenset({EAST_WEST_CLASS, ISTIOS_EAST_WEST_CLASS})


def east_west_classes(mode: RunMode) -> frozenset[str]:
    """Return the classes of the gateways that peers call. In mode addon, Istio's serves remote secrets."""
    return frozenset({EAST_WEST_CLASS}) if mode == RunMode.ADDON else EAST_WEST_CLASSES


class GatewayAddressField(KubeRecord, frozen=True):
    """An entry of `spec.addresses` or `status.addresses`."""

    value: str = ""
    type: str = ""  # IPAddress or Hostname


class RouteNamespaces(KubeRecord, frozen=True):
    """The namespaces whose routes may attach to a listener."""

    from_: str = msgspec.field(name="from", default="Same")
    selector: dict[str, object] | None = None  # an empty selector selects all namespaces


class AllowedRoutes(KubeRecord, frozen=True):
    """The routes that may attach to a listener. Default: those of the Gateway's own namespace."""

    namespaces: RouteNamespaces = RouteNamespaces()


class Listener(KubeRecord, frozen=True):
    """One port of a Gateway."""

    name: str = ""
    port: int = 0
    protocol: str = ""
    allowed_routes: AllowedRoutes = AllowedRoutes()


class ParametersReference(KubeRecord, frozen=True):
    """The object with the parameters of a Gateway."""

    group: str = ""
    kind: str = ""
    name: str = ""


class Infrastructure(KubeRecord, frozen=True):
    """How to run a Gateway. All objects created for the Gateway get these labels and annotations."""

    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}
    parameters_ref: ParametersReference | None = None


class GatewaySpec(KubeRecord, frozen=True):
    """The spec of a Gateway, with the requested addresses."""

    gateway_class_name: str = ""
    listeners: tuple[Listener, ...] = ()
    addresses: tuple[GatewayAddressField, ...] = ()
    infrastructure: Infrastructure = Infrastructure()


class GatewayStatus(KubeRecord, frozen=True):
    """The status of a Gateway, with the addresses that its controller assigned."""

    addresses: tuple[GatewayAddressField, ...] = ()
    conditions: tuple[StatusCondition, ...] = ()


class GatewayMeta(ObjectMeta, frozen=True):
    """Also keeps the annotations for a load balancer, so that peerd can say that they have no effect."""

    def __post_init__(self) -> None:
        misplaced = {name: text for name, text in self.annotations.items() if is_for_balancer(name)}
        ObjectMeta.__post_init__(self)
        if misplaced:
            msgspec.structs.force_setattr(self, "annotations", self.annotations | misplaced)


class Gateway(KubeObject, frozen=True):
    """A waypoint, an east-west gateway, or a link to a peer (class `istio-remote`)."""

    metadata: GatewayMeta = GatewayMeta()
    spec: GatewaySpec = GatewaySpec()
    status: GatewayStatus = GatewayStatus()

    @property
    def service_account(self) -> str:
        """The account in its annotation, or else the default of its class (wire-contract §4.6)."""
        suffix = f"-{REMOTE_CLASS}" if self.spec.gateway_class_name == REMOTE_CLASS else ""
        return GATEWAY_ACCOUNT.read(self.metadata) or self.metadata.name + suffix


class GatewayWithoutRole(Gateway, frozen=True):
    """A Gateway in a namespace that is trusted only with peerd's Role and an approval, but lacks one."""


class GatewayClassSpec(KubeRecord, frozen=True):
    """The spec of a GatewayClass."""

    controller_name: str = ""


class GatewayClass(KubeObject, frozen=True):
    """A GatewayClass. Its labels give defaults for `istio.io/waypoint-for`."""

    spec: GatewayClassSpec = GatewayClassSpec()
    status: ConditionsStatus = ConditionsStatus()
