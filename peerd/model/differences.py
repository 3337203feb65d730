"""Digests of a global service's policies, and how clusters differ (docs/reference/differences.md)."""

from enum import StrEnum
from typing import NamedTuple

from peerd.model.printable import some
from peerd.model.record import Record


class Digest(NamedTuple):
    """Two readings of some policies, with 64 bits each. Clusters agree if they agree in either reading.

    `written` is equal for equal files. `meant` is equal for files that have the same effect, each in its own
    cluster: it has a variable for the cluster's trust domain, and only the PeerAuthentication that wins.
    """

    written: int = 0
    meant: int = 0


NO_POLICY = Digest()


class Aspect(StrEnum):
    """What can differ."""

    AUTHORIZATION = "authorization"
    AUTHENTICATION = "authentication"
    WAYPOINT = "waypoint"
    WAYPOINT_AUTHORIZATION = "waypoint-authorization"

    @property
    def text(self) -> str:
        return _ASPECTS[self]


_ASPECTS = {
    Aspect.AUTHORIZATION: "authorization policies",
    Aspect.AUTHENTICATION: "peer authentication",
    Aspect.WAYPOINT: "waypoint",
    Aspect.WAYPOINT_AUTHORIZATION: "authorization policies of the waypoint",
}
EXCUSES: dict[str, tuple[Aspect, ...]] = {
    "authorization": (Aspect.AUTHORIZATION, Aspect.WAYPOINT_AUTHORIZATION),
    "authentication": (Aspect.AUTHENTICATION,),
    "waypoint": (Aspect.WAYPOINT,),
    "all": tuple(Aspect),
    "none": (),
}
"""The words of the annotation `may-differ`."""


class SelectorDigest(Record, frozen=True):
    """The policies with one selector, which needs labels that the service's selector lacks."""

    labels: tuple[int, ...]  # a hash of each such label
    authorization: Digest = NO_POLICY  # of the rules that they add
    authentication: Digest | None = None  # of the mode that they set, if any
    within: bool = False  # the selector includes the service's, so it selects no other Pods


ANY_ALLOW = 1
"""Among the hashes of DENY rules, this says that an ALLOW policy applies, and so refuses other callers."""


class PodRules(Record, frozen=True):
    """The hashes of the DENY rules for a service's Pods, sorted. Each rule is in one of the lists."""

    on_all: tuple[int, ...] = ()
    on_some: tuple[int, ...] = ()
    on_none: tuple[int, ...] = ()  # they would apply to a Pod with further labels
    is_isolated: bool = False  # a NetworkPolicy restricts the ingress of the Pods at which peers arrive

    @property
    def used(self) -> tuple[int, ...]:
        return self.on_all + self.on_some

    def lacks(self, other: PodRules) -> set[int]:
        """Return the rules of *other* that a call to these Pods could skip."""
        return set(other.on_all).difference(self.on_all) | set(other.on_some).difference(
            self.used, self.on_none
        )


NO_RULES = PodRules()


class PolicyDigests(Record, frozen=True):
    """The policies of one service in one cluster. Only `pods` depends on its Pods."""

    # For every Pod that the service may select:
    authorization: Digest = NO_POLICY
    authentication: Digest = NO_POLICY
    # For some of them:
    selectors: tuple[SelectorDigest, ...] = ()
    unlisted: Digest = NO_POLICY  # replaces `selectors` if there are too many
    at_waypoint: Digest = NO_POLICY
    in_namespace: bool = False  # a policy of the service's own namespace applies
    may_differ: tuple[Aspect, ...] = ()
    pods: PodRules | None = None  # None: the exporter does not say

    @property
    def has_authorization(self) -> bool:
        """Whether an AuthorizationPolicy may apply to the service's Pods, or at its waypoint."""
        selecting = (each.authorization for each in self.selectors)
        return {self.authorization, self.unlisted, self.at_waypoint, *selecting} != {NO_POLICY}


class Difference(Record, frozen=True):
    """`groups` has the clusters that agree with each other. For a waypoint, those that have one are first."""

    aspect: Aspect
    groups: tuple[tuple[str, ...], ...]

    def __str__(self) -> str:
        first, *others = (some(group) for group in self.groups[:3])
        if self.aspect is Aspect.WAYPOINT:
            return f"a waypoint in {first}, but none in {others[0]}"
        more = ", and more" if len(self.groups) > 3 else ""
        return f"other {self.aspect.text} in {first} than in {', and than in '.join(others)}{more}"


class Gap(StrEnum):
    """Why a cluster's policies are not compared, or not all of them."""

    SILENT = "silent"
    STALE = "stale"
    TOO_MANY = "too-many-selectors"
    NO_PODS = "no-pods"
    ONLY_CALLS = "only-calls"
    MEANT = "may-differ"

    @property
    def text(self) -> str:
        return _GAPS[self]


_GAPS = {
    Gap.SILENT: "has sent no digests of its policies",
    Gap.STALE: "does not answer, so its digests may be outdated",
    Gap.TOO_MANY: "has too many policies whose selectors use other labels than the Service's",
    Gap.NO_PODS: "has no Pod that shows whether policies with other labels than the Service's apply",
    Gap.ONLY_CALLS: "has neither Pods nor policies for it, so it only calls it",
    Gap.MEANT: "has the annotation peering.peerd.io/may-differ",
}


class NotCompared(Record, frozen=True):
    """A cluster that is left out of a comparison, or of a part of it."""

    cluster: str
    reason: Gap

    def __str__(self) -> str:
        return f"{self.cluster} {self.reason.text}"


class Comparison(Record, frozen=True):
    """The result for one global service."""

    differences: tuple[Difference, ...] = ()
    not_compared: tuple[NotCompared, ...] = ()
    clusters: int = 0  # how many were compared


class AppliedPolicy(Record, frozen=True, order=True):
    """A policy of this cluster that applies to a service. It is shown to operators, never to peers."""

    aspect: Aspect
    object: str  # `<Kind>/<namespace>/<name>`
    digests: tuple[str, str]  # of both readings; they also cover how it applies
