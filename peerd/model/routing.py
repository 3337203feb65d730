"""What probes find out about the paths to a peer, and where the calls of a global name go (decision D60)."""

from collections.abc import Iterable, Mapping
from enum import IntEnum, StrEnum

from msgspec.structs import replace

from peerd.model.dangers import Danger, Proxies
from peerd.model.printable import some
from peerd.model.record import Record

WHOLE = 10_000
"""The share of a cluster that gets all its usual calls."""

DATA_PLANE = "gloo.solo.io/PeerDataPlaneProgrammed"
"""The condition of a link that shows the probes' result. A new peerd starts from that result."""

WORKLOADS_UNREACHABLE = "WorkloadsUnreachable"
"""Its reason if the gateway answers, and nothing behind it does."""

LOSSY = "Lossy"
"""Its reason if the gateway answers, and many packets are lost on the way."""

OWN_GATEWAY = "local"
"""Stands in place of a link's key for connections that Envoys open to this cluster's gateway."""

OWN_CLUSTER = ""
"""This cluster has no link, so it has this key in lists of links."""

MOST_COMPARED_CLUSTERS = 64
"""With more clusters, finding out whether a change of health can wait would cost more than it saves."""


class Health(IntEnum):
    """The state of a path to a peer. Lower is better."""

    GOOD = 0  # it answers, or nothing is known against it
    RECOVERING = 1  # it answers again, but not for long enough
    FLAPPING = 2  # the same, after it has failed more than once within a few minutes
    LOSSY = 3  # it answers, but has lost many packets within the last minute
    STALE = 4  # no probe judges it, and the peer's control plane is silent
    PAST_WAYPOINT = 5  # its waypoint is down, and only ours has a grant to reach its Pods
    FAILING = 6
    NO_ADDRESS = 7

    @property
    def is_returning(self) -> bool:
        return self in {Health.RECOVERING, Health.FLAPPING}


class PathQuality(Record, frozen=True, rename="camel"):
    """The measured figures of a path. They change all the time, so they go into no derivation or write."""

    round_trip: float  # seconds
    loss: float  # the share of round trips that lose a packet in either direction, from 0 to 1

    @property
    def texts(self) -> tuple[str, str]:
        """The round trip and the loss as users see them."""
        milliseconds = 1000 * self.round_trip
        return "<1 ms" if milliseconds < 1 else f"{milliseconds:,.0f} ms", f"{self.loss:.0%}"

    def __str__(self) -> str:
        return "round trip {}, loss {}".format(*self.texts)


class ProbedLink(Record, frozen=True):
    """What probes must know about a link, beside its addresses."""

    was_silent: bool = False  # its status says that no workload behind the gateway answers
    was_lossy: bool = False  # or that the path to the gateway is lossy
    names_suspects: bool = False  # the peer tells us which services its gateways fail to reach
    is_unread: bool = False  # it would, but it cannot read them
    callers: int = 0  # about how many clusters probe its gateway; 0 if it does not say
    # Only for a peer on our own network:
    needs_gateway: bool = False  # some of its endpoints are reached through its gateway
    lacks_gateway: bool = False  # and our callers have no gateway that they can use


class ProbedService(Record, frozen=True):
    """A service of a peer, as probes need it. Without a `host`, its endpoints are called directly."""

    is_shared: bool  # another cluster has it too, and could take its calls
    host: str = ""  # as the peer's gateway knows it
    ports: tuple[int, ...] = ()
    identities: tuple[str, ...] = ()
    has_waypoint: bool = False
    is_suspect: bool = False

    @property
    def is_direct(self) -> bool:
        return not self.host


class ProbedAddress(Record, frozen=True):
    """The result for one address of a peer's gateway."""

    address: str  # `host:port`, as in the link or the announcement
    health: Health
    # Set if the host is a name that also leads to worse addresses. Calls must then go to these IPs only.
    ips: tuple[str, ...] = ()
    families: tuple[str, ...] = ()  # "IPv4" and "IPv6", as far as a host name resolves to them


class Probed(Record, frozen=True):
    """The results for one link. What has not been probed yet is left out."""

    addresses: tuple[ProbedAddress, ...] = ()
    pods: Health | None = None  # of a peer on our own network
    services: Mapping[str, Health] = {}  # those that are not good, by `<namespace>/<name>`
    may_follow: bool = False  # another peer has just failed or returned, and this one may do so too


class ProbeNote(Record, frozen=True, omit_defaults=True):
    """What a replica tells the others of its probes. Each number is when the asking replica asked."""

    missed: Mapping[str, float] = {}  # the paths that are not good here
    reached: Mapping[str, float] = {}  # by `<replica> <path>`: those that it misses, and that answer here


class Reconnected(Record, frozen=True, omit_defaults=True):
    """The counts of reconnects that stand at their far end (peering/core/reconnects.py)."""

    pools: tuple[tuple[str, str], ...] = ()  # as in `Commit.envoy_pools`
    exports: tuple[str, ...] = ()  # `<namespace>/<name>`


class Reason(StrEnum):
    """Why a cluster gets its share of a name's calls. The values appear in `/debug/names`."""

    SERVING = "serving"
    DRAINED = "drained"  # fully or in part
    NO_ENDPOINTS = "no-endpoints"
    RECOVERING = "recovering"
    LOSSY = "lossy"
    STALE = "stale"
    UNREACHABLE = "unreachable"
    WORKLOADS_UNREACHABLE = "workloads-unreachable"
    NO_GATEWAY = "no-gateway"
    WAYPOINT_DOWN = "waypoint-down"
    PAST_WAYPOINT = "past-waypoint"
    PARTLY_ROUTED = "partly-routed"
    NO_WAYPOINT = "no-waypoint"
    UNTRUSTED = "untrusted"
    RENEWING = "renewing"
    OTHER_CA = "other-ca"
    NO_GLOBAL_NAMES = "no-global-names"
    FARTHER = "farther"
    LEFT_OUT = "left-out"
    NOT_TAKEN = "not-taken"
    PARTLY_TAKEN = "partly-taken"
    NO_SCOPE_RULE = "no-scope-rule"
    NETWORK_POLICY = "network-policy"
    # These protect policies:
    CLOSED = "closed"
    OTHER_POLICIES = "other-policies"
    LACKS_POLICY = "lacks-policy"
    WHOLE_PRINCIPAL = "whole-principal"
    # These come from the annotations of a service:
    STANDBY = "standby"
    NO_WEIGHT = "no-weight"
    FEW_READY = "few-ready"
    SMALL_SHARE = "small-share"

    @property
    def text(self) -> str:
        """The end of a sentence that begins with the cluster's name."""
        return _TEXTS[self]

    @property
    def is_of_pods(self) -> bool:
        """Whether the reason comes and goes with the cluster's Pods."""
        return self in {Reason.NO_ENDPOINTS, Reason.FEW_READY}


_TEXTS = {
    Reason.SERVING: "serves it",
    Reason.DRAINED: "is drained",
    Reason.NO_ENDPOINTS: "has no ready endpoint",
    Reason.RECOVERING: "answers again, but is not stable yet",
    Reason.LOSSY: "has a path that loses packets",
    Reason.STALE: "sends no heartbeats",
    Reason.UNREACHABLE: "does not answer probes",
    Reason.WORKLOADS_UNREACHABLE: "has no Pod behind its gateway that answers for this service",
    Reason.NO_GATEWAY: "has no known east-west gateway",
    Reason.WAYPOINT_DOWN: "has a waypoint without a ready Pod",
    Reason.PAST_WAYPOINT: "has a waypoint without a ready Pod, so only our waypoint reaches its Pods",
    Reason.PARTLY_ROUTED: "has no ready Pod, and routes only some requests to other Pods",
    Reason.NO_WAYPOINT: "has no waypoint that could replace ours",
    Reason.UNTRUSTED: "has a trust domain or root that one side does not accept",
    Reason.RENEWING: "has a new trust domain or root, which not all proxies have yet",
    Reason.OTHER_CA: "has a trust domain or root that needs certificates from peerd's own CA",
    Reason.NO_GLOBAL_NAMES: "has global names off for this Service, and serves only its ordinary name",
    Reason.FARTHER: "stands by, because the name prefers nearer endpoints",
    Reason.LEFT_OUT: "has endpoints that istiod cannot use for this name",
    Reason.NOT_TAKEN: "has a mirror that the callers' istiod does not use",
    Reason.PARTLY_TAKEN: "may get no calls from some proxies, because their istiod does not use its mirror",
    Reason.NO_SCOPE_RULE: "gets no calls, because the callers' mesh configuration has no serviceScopeConfigs",
    Reason.CLOSED: "gets no calls by this name, because they would skip a policy or find no endpoint",
    Reason.OTHER_POLICIES: "gets no calls, because they would skip or mislead the policy of a waypoint",
    Reason.LACKS_POLICY: "gets no calls, because its Pods lack a policy that guards ours",
    Reason.WHOLE_PRINCIPAL: "has a policy for a whole principal, which would miss our callers",
    Reason.NETWORK_POLICY: "is closed to all known callers by a NetworkPolicy of ours",
    Reason.STANDBY: "stands by",
    Reason.NO_WEIGHT: "has no weight",
    Reason.SMALL_SHARE: "gets no calls, because its share is smaller than that of one Pod here",
    Reason.FEW_READY: "has fewer ready Pods than min-ready",
}
WORKLOADS_FIX = "check the Pods and ztunnels of {cluster}, and that its gateway may reach their port 15008"
LOSS_FIX = (
    "check the routes, VPNs and firewalls to {cluster}, its load balancer, and the nodes of its gateway"
)
SCOPE_RULE_FIX = (
    "ask the platform team to add a rule to meshConfig.serviceScopeConfigs, with the scope GLOBAL for the"
    " Services that have the label istio.io/global=true"
)
OR_MAY_DIFFER = "; or, if that is meant, annotate the Service peering.peerd.io/may-differ=authorization"
REFUSALS = frozenset({Reason.UNTRUSTED, Reason.RENEWING, Reason.OTHER_CA})
"""The reasons why a cluster would refuse our certificates (trust_domains.py)."""
FAULT_FIXES = {
    Reason.UNREACHABLE: "`peerd check --only data` says which step of a connection fails. On a shared"
    " network, peerd must reach port 15008 of the Pods in {cluster}",
    Reason.WORKLOADS_UNREACHABLE: WORKLOADS_FIX,
    Reason.NO_GATEWAY: "run an east-west gateway in {cluster} (`peerd multicluster expose`), and link again",
    Reason.STALE: "`peerd check --only control` says which step of a connection fails",
    **dict.fromkeys((Reason.NOT_TAKEN, Reason.PARTLY_TAKEN), "`peerd check --only mirrors,env` says why"),
    Reason.NO_SCOPE_RULE: SCOPE_RULE_FIX,
    Reason.PARTLY_ROUTED: "start Pods for the Service in {cluster}, and for each backend of its routes",
    Reason.LACKS_POLICY: f"apply the Service's policies in {{cluster}} too{OR_MAY_DIFFER}",
    Reason.RECOVERING: "wait a minute",
    Reason.LOSSY: LOSS_FIX,
    **dict.fromkeys((Reason.WAYPOINT_DOWN, Reason.PAST_WAYPOINT), "repair the waypoint of the Service"),
    **dict.fromkeys(sorted(REFUSALS), "`peerd check --only trust` says what the link to {cluster} needs"),
}
"""What the page and `check` advise for a fault of a cluster. A mistake in an object has its own problem."""
_BROKEN = REFUSALS | {
    Reason.OTHER_POLICIES,
    Reason.LACKS_POLICY,
    Reason.WHOLE_PRINCIPAL,
    Reason.UNREACHABLE,
    Reason.WORKLOADS_UNREACHABLE,
    Reason.NO_GATEWAY,
    Reason.NOT_TAKEN,
    Reason.NO_SCOPE_RULE,
    Reason.WAYPOINT_DOWN,
    Reason.PARTLY_ROUTED,
}
_FOR = {Proxies.ZTUNNELS: " for ztunnels", Proxies.ENVOYS: " for waypoints and gateways"}
_IDLE = (Reason.NO_ENDPOINTS, Reason.FARTHER)
_AVOIDED = _BROKEN | {Reason.RECOVERING, Reason.STALE, Reason.PARTLY_TAKEN, Reason.PAST_WAYPOINT}


class Effect(StrEnum):
    """What the faults of clusters do to the calls of a name."""

    NONE = "none"
    MOVED = "moved"  # calls avoid a cluster
    FAILING = "failing"  # calls have no path that is known to work


class ReplicaState(StrEnum):
    """The state of a Pod of our gateway."""

    READY = "ready"
    BUSY = "busy"  # it fails its readiness probe
    STOPPING = "stopping"


class CallShare(Record, frozen=True):
    """One cluster's part in the calls of one name."""

    reason: Reason = Reason.SERVING
    share: int = WHOLE  # of the usual weight of its endpoints; 0: it gets no new connections
    last: bool = False  # it has a fault or is drained, but no cluster is better
    # Its part of all new connections of the name, from 0 to 1, if steering or a partial drain sets it.
    # With 0 and a `share`, its endpoints are in place, but get calls only if no other endpoint can.
    part: float | None = None
    dangers: tuple[Danger, ...] = ()  # it stands by for these, or gets calls despite them
    left_by: Proxies = Proxies.NONE  # set if only the other kind of proxy calls it
    only_ports: tuple[int, ...] = ()  # it gets only their calls, because no healthier cluster serves them

    def weight(self, capacity: int) -> int:
        """Return the weight of *capacity* endpoints: at least 1, unless the share is 0."""
        if not capacity or not self.share:
            return 0
        return max(1, (capacity * self.share + WHOLE // 2) // WHOLE)

    @property
    def is_called(self) -> bool:
        return self.share > 0 and self.part != 0 and self.reason not in _IDLE

    def without(self, danger: Danger) -> CallShare:
        """Return the share if the proxies that a *danger* concerns leave the cluster out."""
        dangers, left_by = (*self.dangers, danger), self.left_by | danger.proxies
        if left_by is Proxies.ALL:
            return CallShare(Reason.STANDBY, 0, dangers=dangers)
        return replace(self, dangers=dangers, left_by=left_by)

    @property
    def failing(self) -> list[Danger]:
        """The dangers despite which some proxies call the cluster."""
        return [to for to in self.dangers if to.proxies & ~self.left_by and (self.left_by or self.is_called)]

    @property
    def keeping_out(self) -> list[Danger]:
        """The dangers because of which the cluster stands by."""
        return [to for to in self.dangers if to not in self.failing]

    @property
    def is_called_despite_loss(self) -> bool:
        return self.reason is Reason.LOSSY and self.is_called

    @property
    def percent(self) -> float | None:
        """The `part` as users see it."""
        return None if self.part is None else round(100 * self.part, 2)

    @property
    def text(self) -> str:
        """The end of a sentence that begins with the cluster's name."""
        clauses = []
        if self.keeping_out or self.left_by:
            why = (f", because {to.cause}, until {to.end}" for to in self.keeping_out)
            clauses.append(f"stands by{_FOR.get(self.left_by, '')}{' and'.join(why)}")
        elif (
            self.part is not None or self.only_ports or self.reason is not Reason.SERVING or not self.failing
        ):
            clauses.append(self._share_text)
        return " and ".join(
            clauses + [f"fails some calls, because {to.cause}, until {to.end}" for to in self.failing]
        )

    @property
    def _share_text(self) -> str:
        if self.only_ports:
            ports = some([str(to) for to in self.only_ports])
            fault = (
                "gets calls only on"
                if self.reason is Reason.SERVING
                else f"{self.reason.text}, but alone serves"
            )
            return f"{fault} port {ports}"
        if self.part is None or not (self.part or self.reason is Reason.DRAINED):
            return self.reason.text
        gets = f"gets {self.percent:g} %"
        return gets if self.reason is Reason.SERVING else f"{self.reason.text} and {gets}"

    @property
    def effect(self) -> Effect:
        if self.last:
            return Effect.FAILING if self.reason in _BROKEN else Effect.NONE
        if self.reason is Reason.LOSSY:
            return Effect.NONE if self.share else Effect.MOVED
        return Effect.MOVED if self.reason in _AVOIDED else Effect.NONE


USUAL = CallShare()


class ClusterShare(Record, frozen=True):
    """A `CallShare`, with its cluster."""

    cluster: str
    peer: str  # the key of the istio-remote Gateway, or OWN_CLUSTER
    call_share: CallShare


class Affected(Record, frozen=True):
    """How many names a peer's fault affects."""

    moved: int = 0
    failing: int = 0


def effect_of(call_shares: Iterable[ClusterShare]) -> Effect:
    """Return the worst effect among the shares of one name."""
    effects = {each.call_share.effect for each in call_shares}
    return next((each for each in (Effect.FAILING, Effect.MOVED) if each in effects), Effect.NONE)
