"""The faults of Istio's releases that touch peerd. A release of unknown version counts as affected."""

from collections.abc import Iterable, Iterator, Mapping

from peerd.model.keys import INGRESS_USE_WAYPOINT
from peerd.model.mode import RunMode
from peerd.model.record import Record
from peerd.model.versions import Version, numbers, tag_of

RELEASES_PAGE = "docs/platform/istio-releases.md"
_FIRST_AMBIENT = (1, 18)
_VERSION_LABELS = ("app.kubernetes.io/version", "helm.sh/chart", "operator.istio.io/version")
_ADDON = (RunMode.ADDON,)


class Releases(Record, frozen=True, kw_only=True):
    """All releases from `first` to `last`. Two numbers mean a whole release line, and none means no limit."""

    first: Version = ()
    last: Version = ()

    def __contains__(self, version: Version) -> bool:
        return self.first <= version and version[: len(self.last)] <= self.last


class Fault(Record, frozen=True):
    """A fault with a `remedy` is one that users of a supported release must know of."""

    releases: tuple[Releases, ...]
    text: str
    remedy: str = ""
    modes: tuple[RunMode, ...] = tuple(RunMode)

    def affects(self, version: Version) -> bool:
        return not version or any(version in releases for releases in self.releases)

    def affects_any(self, versions: Iterable[Version]) -> bool:
        """No version at all is like an unknown one."""
        return any(map(self.affects, list(versions) or [()]))


def _up_to(*last: int) -> tuple[Releases]:
    return (Releases(last=last),)


# The numbers are those of Istio's issues and pull requests.
INGRESS_SKIPS_WAYPOINT = Fault(  # 61092
    _up_to(1, 30, 3),
    "ingress gateways can skip the waypoint of a global Service that has endpoints in another network",
    "put istio.io/ingress-use-waypoint on the Namespace",
    _ADDON,
)
IGNORES_LATE_CLUSTERS = Fault(  # 61306
    _up_to(1, 30, 3),
    "an istiod that starts while no peerd answers keeps the peers from its ztunnels, also later",
    "peerd wakes it through the Secret of the mirrors",
    _ADDON,
)
READY_TOO_EARLY = Fault(  # 61306
    _up_to(1, 30, 3),
    "a new istiod can serve before it has read the mirrors, and calls to peers then fail for seconds",
    "do not restart istiod and peerd together, and delay istiod's readiness"
    f" ({RELEASES_PAGE}#delay-istiods-readiness)",
    _ADDON,
)
DEAF_AFTER_REMOVAL = Fault(  # 61261 began it, and 61827 ended it
    (Releases(first=(1, 30, 4), last=(1, 30, 5)), Releases(first=(1, 31, 0), last=(1, 31, 1))),
    "once a remote cluster is removed, ztunnels miss changes of ServiceEntries, WorkloadEntries and"
    " PeerAuthentications",
    "restart istiod after you delete a remote secret or replace the mirrors' token",
    _ADDON,
)
# These decide what a mirror shows, and which problems a Service or a link gets.
INGRESS_MISSES_SIDECARS = Fault(  # 61548
    _up_to(1, 31), "ingress gateways speak only HBONE to other networks, also to Pods with a sidecar"
)
INGRESS_TAKES_BRIDGE = Fault(  # 61548
    (Releases(first=(1, 32)),), "ingress gateways call like sidecars wherever an endpoint accepts sidecars"
)
SIDECARS_NEED_OWN_PORT = Fault(  # 61618
    (Releases(first=(1, 32)),), "sidecars use no gateway that has only an HBONE port"
)
IGNORES_EMPTY_SELECTORS = Fault(  # GHSA-6v6w-3mxm-pq9g; it is reported on each such policy
    (*_up_to(1, 30, 9), Releases(first=(1, 31), last=(1, 31, 5)), Releases(first=(1, 32), last=(1, 32, 1))),
    "ztunnels do not get a policy with an empty selector",
)
NEEDS_ONE_URI = Fault(  # ztunnel's 2304; it decides whether certificates get placeholders (D63)
    (
        Releases(first=(1, 30, 10), last=(1, 30)),
        Releases(first=(1, 31, 6), last=(1, 31)),
        Releases(first=(1, 32, 2)),
    ),
    "its ztunnel refuses the certificates with which calls cross trust domains",
)
FAULTS = (
    Fault(_up_to(1, 25), "its ztunnel cannot call other networks"),
    Fault(_up_to(1, 26), "its ztunnel breaks calls to other networks that carry large frames"),
    Fault(_up_to(1, 29), f"its ztunnel lacks features ({RELEASES_PAGE})"),
    Fault(_up_to(1, 29, 1), "waypoints can confuse two global names", modes=_ADDON),
    INGRESS_SKIPS_WAYPOINT,
    IGNORES_LATE_CLUSTERS,
    READY_TOO_EARLY,
    DEAF_AFTER_REMOVAL,
    Fault(  # 60920, 61043 and 61348
        _up_to(1, 31),
        "a remote secret that changes in place loses calls",
        "never edit the data of the mirrors' Secret; peerd changes it under a second id",
        _ADDON,
    ),
)


def needs_one_uri(version: Version) -> bool:
    """Return whether this release of ztunnel refuses placeholders. An unknown release keeps getting them."""
    return bool(version) and NEEDS_ONE_URI.affects(version)


def faults_of(version: Version, mode: RunMode) -> Iterator[Fault]:
    return (fault for fault in FAULTS if mode in fault.modes and fault.affects(version))


def asks_alone_for_waypoint(service: Mapping[str, str], namespace: Mapping[str, str]) -> bool:
    """Return whether INGRESS_SKIPS_WAYPOINT concerns a global Service with these labels."""
    own, above = (labels.get(INGRESS_USE_WAYPOINT, "").lower() for labels in (service, namespace))
    return own in {"1", "t", "true"} and above != "true"


def istio_release(text: str) -> Version:
    """Return the release of Istio that *text* names, or none.

    A tag such as `1.31` may follow the newest patch. A number before the first release with ambient mode, or
    one such as `2026.3.1`, is somebody else's, or the 1.0.0 of Istio's source.
    """
    version = numbers(text, needs_patch=True)
    return version if _FIRST_AMBIENT <= version < (2,) else ()


def version_of_image(image: str) -> Version:
    return istio_release(tag_of(image))


def version_of_program(image: str, labels: Mapping[str, str]) -> Version:
    """Return Istio's version from a tag, or else from the labels that Istio's charts and istioctl write."""
    labelled = (istio_release(labels.get(key, "")) for key in _VERSION_LABELS)
    return version_of_image(image) or next(filter(None, labelled), ())


def version_of_istiod(user_agent: str) -> Version:
    """Return the version in a user agent such as `pilot-discovery/1.31.0`, or none."""
    program, _, rest = user_agent.partition("/")
    return istio_release(rest.partition(" ")[0]) if program == "pilot-discovery" else ()
