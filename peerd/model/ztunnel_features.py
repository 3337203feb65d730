"""What peerd sends that not every ztunnel knows, and the release that added it (wire-contract §2.6).

A ztunnel ignores an unknown field without a word. `peerd/xds/core/older.py` changes resources where that
would be unsafe, and `peerd check` names what each ztunnel lacks.
"""

from collections.abc import Callable, Sequence

from peerd.model.address import Scope
from peerd.model.record import Record
from peerd.model.versions import Version, numbers


class Feature(Record, frozen=True):
    """A field or a value of ztunnel's messages. `lack` says what happens with a ztunnel that lacks it."""

    name: str
    minor: int  # the first release is Istio 1.<minor>
    lack: str

    @property
    def since(self) -> str:
        return f"1.{self.minor}"


VISIBILITY = Feature("visibility", 31, "ServiceEntries that are limited to their namespace are not sent")
CANONICAL = Feature(
    "canonical", 30, "of ServiceEntries that share a host or an address, only the first is sent"
)
DRY_RUN = Feature("dry_run", 29, "dry-run policies are not tried")
PASSTHROUGH = Feature("passthrough", 28, "ServiceEntries with resolution NONE need endpoints or a waypoint")
SERVICE_ACCOUNTS = Feature("service_accounts", 25, "serviceAccounts of policies are sent as principals")

GUARDED = (VISIBILITY, CANONICAL, DRY_RUN, PASSTHROUGH, SERVICE_ACCOUNTS)
"""peerd changes resources for a ztunnel that lacks one of these."""

FEATURES = (
    *GUARDED,
    Feature("weighted_waypoints", 31, "a canary waypoint gets no calls"),
    Feature("length", 30, "a CIDR block of a ServiceEntry covers only its first address"),
    Feature("capacity", 26, "all endpoints have the same weight"),
    Feature("network_gateway", 26, "calls to other networks fail"),
    Feature(
        "network_mode", 24, "Pods on the host network and addresses of EndpointSlices count as ordinary Pods"
    ),
    Feature("health_policy", 24, "publishNotReadyAddresses has no effect"),
    Feature("ip_families", 23, "calls may go to an IP family that the Service does not have"),
)

ZTUNNELS = "(ztunnels)"
"""The object of a diagnostic about a feature that ztunnels lack."""


def release_of(version: str) -> Version | None:
    """Return the major and minor number of a ztunnel's `ISTIO_VERSION`, or None if it has none."""
    return numbers(version, at_start=True)[:2] or None


def lacking(version: str) -> tuple[Feature, ...]:
    """Return what a ztunnel lacks. One without a version may lack whatever it would ignore unsafely.

    It does get PASSTHROUGH. A ztunnel that lacks this value says so by rejecting it, and all others need it.
    """
    release = release_of(version)
    if release is None:
        return tuple(feature for feature in GUARDED if feature != PASSTHROUGH)
    return tuple(feature for feature in FEATURES if release < (1, feature.minor))


def closeness(
    scopes: Sequence[Scope], is_same: Callable[[Scope], bool], *, ends_at_network: bool = False
) -> tuple[bool, ...]:
    """Return ztunnel's rank of an endpoint: which of the *scopes* it shares with the caller. More is nearer.

    A scope counts only if all earlier ones are shared. Since Istio 1.31, a leading network need not be.
    """
    met: list[bool] = []
    for scope in scopes:
        earlier = met[1:] if scopes[0] is Scope.NETWORK and not ends_at_network else met
        met.append(all(earlier) and is_same(scope))
    return tuple(met)
