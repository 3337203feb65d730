"""The faults of Istio's releases that touch peerd. A release of unknown version counts as affected."""

import re
from collections.abc import Iterator, Mapping

from peerd.model.keys import INGRESS_USE_WAYPOINT
from peerd.model.mode import RunMode
from peerd.model.record import Record

Version = tuple[int, ...]

SUPPORTED = (1, 30)
_ADDON = (RunMode.ADDON,)


class Fault(Record, frozen=True):
    """`mended` is the first later release that is known to lack it. `remedy` is for supported releases."""

    mended: Version
    text: str
    remedy: str = ""
    modes: tuple[RunMode, ...] = tuple(RunMode)
    after: Version = ()  # the last earlier release that lacks it

    def affects(self, version: Version) -> bool:
        return not version or (version > self.after and (not self.mended or version < self.mended))

    @property
    def releases(self) -> str:
        return f"before {dotted(self.mended)}" if self.mended else f"after {dotted(self.after)}"


INGRESS_SKIPS_WAYPOINT = Fault(  # Istio's issue 61092
    (1, 31),
    "ingress gateways can skip the waypoint of a global Service that has endpoints in another network",
    "put istio.io/ingress-use-waypoint on the Namespace",
    _ADDON,
)
IGNORES_LATE_CLUSTERS = Fault(
    (1, 31),
    "an istiod that starts while no peerd answers keeps the peers from its ztunnels, also later",
    "peerd wakes it through the Secret of the mirrors",
    _ADDON,
)
DEAF_AFTER_REMOVAL = Fault(
    (),
    "once a remote cluster is removed, ztunnels miss changes of ServiceEntries, WorkloadEntries and"
    " PeerAuthentications",
    "restart istiod after you delete a remote secret or replace the mirrors' token",
    _ADDON,
    after=(1, 30, 3),
)
FAULTS = (
    Fault((1, 26), "its ztunnel cannot call other networks"),
    Fault((1, 27), "its ztunnel breaks calls to other networks that carry large frames"),
    Fault(SUPPORTED, "its ztunnel lacks features (docs/start/compatibility.md#versions)"),
    Fault(
        (1, 29, 2),
        "waypoints can confuse two global names",
        modes=tuple(mode for mode in RunMode if mode.istiod_is_multi_network),
    ),
    INGRESS_SKIPS_WAYPOINT,
    IGNORES_LATE_CLUSTERS,
    DEAF_AFTER_REMOVAL,
    Fault(  # Istio's issues 60920 and 61043
        (1, 31),
        "a remote secret that changes in place loses calls",
        "never edit the data of the mirrors' Secret; peerd changes it under a second id",
        _ADDON,
    ),
    Fault(
        (1, 31),
        "a new istiod can serve before it has read the mirrors, and calls to peers then fail for seconds",
        "do not restart istiod and peerd together, and delay istiod's readiness"
        " (docs/platform/sizing.md#give-a-new-istiod-time)",
        _ADDON,
    ),
)


def faults_of(version: Version, mode: RunMode) -> Iterator[Fault]:
    return (fault for fault in FAULTS if mode in fault.modes and fault.affects(version))


def advice(version: Version, mode: RunMode) -> list[str]:
    """Return each fault that has a remedy, with that remedy."""
    faults = (fault for fault in faults_of(version, mode) if fault.remedy)
    return [f"{fault.releases}, {fault.text}: {fault.remedy}" for fault in faults]


def asks_alone_for_waypoint(service: Mapping[str, str], namespace: Mapping[str, str]) -> bool:
    """Return whether INGRESS_SKIPS_WAYPOINT concerns a global Service with these labels."""
    own, above = (labels.get(INGRESS_USE_WAYPOINT, "").lower() for labels in (service, namespace))
    return own in {"1", "t", "true"} and above != "true"


def numbers(text: str) -> Version:
    """Return the numbers of a version such as `v1.34.2-gke.5`, or none."""
    found = re.search(r"(\d{1,9})\.(\d{1,9})(?:\.(\d{1,9}))?", text)
    return tuple(map(int, found.groups("0"))) if found else ()


def version_of_image(image: str) -> Version:
    """Return Istio's version from a tag, or none. A tag such as `2026.3` is somebody else's number."""
    version = numbers(image.partition("@")[0].rpartition("/")[2].partition(":")[2])
    return version if version[:1] == SUPPORTED[:1] else ()


def dotted(version: Version) -> str:
    return ".".join(map(str, version))
