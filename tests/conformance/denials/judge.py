"""Compares what a request gets in the owner's cluster with what it gets from a peer. It reads no policy."""

from typing import NamedTuple

from tests.conformance.denials.setups import STRAIGHT, Batch, Question, Setup
from tests.conformance.denials.subsets import BY_INGRESS, CANARY, FIRST_DENY, ONLY_EAST
from tests.conformance.denials.surroundings import OWN_GATEWAY

HOLE, UNEXPLAINED = "refused at home, but reaches the Pods", "admitted at home, but fails without a reason"
REFUSED, PASSED, STAYED = "refused", "reaches west", "served or refused by east"
EXPLAINED = "fails, and the Service says why"
ROUTE_FAILS = "fails by a route that the owner does not have"
WRONG_VERSION = "reaches a version that neither route chooses"
NOT_HEARD = "fails while east has not heard of the first DENY"

_MEETS_BACKEND = "WaypointsInSeries, for the backend of east's own route"
_SKIPS_NO_ROUTE = "WaypointNotPassed, and PeerRefusesWaypoint in east"
_WHY_REFUSED = {
    _MEETS_BACKEND, _SKIPS_NO_ROUTE, "RuleRefusesPeers", "WaypointTakenForCaller", "AuthorizerHidesCallers"
}  # fmt: skip
_NAME_CLOSED = "AddedNameClosed, for the called name"
_WHY_NO_WAY = {
    "RuleMissesPeers", "PortClosedToPeers", "PolicyFieldUnproven", "WaypointHidesCallers",
    "WaypointChangesRequests", "RouteSkipsPeerPolicy", "PortNeedsProtocol", "PortReadAsTcp", _NAME_CLOSED,
    "ForeignRouteNotRefused", "ClusterNotPinned", "ClusterNotLinked", "ClusterSharesCa",
}  # fmt: skip
DENIED_TCP = -1  # in place of a status: the log of the caller's waypoint shows that a policy refused it
NOT_SENT = -2  # likewise: the cluster does not have that way
_REFUSALS = {401, 403, DENIED_TCP}


class Answer(NamedTuple):
    status: int  # 0: the connection ended
    refuser: str
    reached_west: bool
    reached_v2: bool = False


class Verdict(NamedTuple):
    kind: str
    batch: Batch
    setup: Setup
    question: Question
    home: Answer
    remote: Answer

    def __str__(self):
        where = f"batch {self.batch.seed}, {self.setup.app}, {self.batch.way}"
        return f"{where}: {self.kind}: {self.question}: {self.home}, {self.remote}; {self.setup.traits}"


def judge(batch, record):
    """Yield a verdict on each request. What the ordinary name refuses, the global name must refuse too."""
    for setup, problems, *sides in zip(
        batch.setups, record[batch.way]["problems"], record["home"], record[batch.way]["answers"], strict=True
    ):
        home, remote = (
            {q: Answer(*to) for q, to in zip(setup.questions(), each, strict=True)} for each in sides
        )
        answering = {q.host for q, to in home.items() if to.status in {200, *_REFUSALS}}
        for question, answer in remote.items():
            if answer.status == NOT_SENT:
                continue
            direct = question._replace(via="")
            name = question.host.partition(".")[0]
            usual = home[direct._replace(host=setup.host(name))]
            codes = {
                *problems[name],
                *(problems[setup.backend] if setup.traits["route"] == "backend" else ()),
            }
            if question.host != setup.host(name) and "AddedNameClosed" in codes:
                codes.add(_NAME_CLOSED)
            if codes >= {"WaypointNotPassed", "PeerRefusesWaypoint"}:
                codes.add(_SKIPS_NO_ROUTE)
            # A route that only east has must not skip the backend's policies, and the backend says so.
            is_diverted = (setup.traits["route"], setup.traits["route in"]) == ("backend", "east")
            if is_diverted and answer.refuser == "west" and "WaypointsInSeries" in problems[setup.backend]:
                codes.add(_MEETS_BACKEND)
            # If west has closed the name, its answers at home are not those of a policy.
            is_closed = _NAME_CLOSED in codes and question.host not in answering
            is_admitted = usual.reached_west and (is_closed or home[direct].reached_west)
            is_exported = setup.traits.get("west exports to") != "none"
            kind = _kind(answer, codes, is_admitted=is_admitted and is_exported)
            if question.via == OWN_GATEWAY:
                kind = _at_own_gateway(setup, question, answer)
            elif question.via and kind == UNEXPLAINED:
                kind = ROUTE_FAILS
            elif "subsets" in setup.traits and kind != HOLE:
                kind = _with_subsets(Verdict(kind, batch, setup, question, usual, answer), codes)
            yield Verdict(kind, batch, setup, question, home[direct], answer)


def names_subset(verdict):
    """Return whether a route of east has sent the request to v1."""
    question, setup = verdict.question, verdict.setup
    if question.via or question.host == setup.traits.get("alias") or "subsets" not in setup.traits:
        return False
    return question.by_ingress or (
        verdict.batch.way != STRAIGHT and setup.traits["subsets"] not in BY_INGRESS
    )


def _with_subsets(verdict, codes):
    """A subset may fail where its Service would not only if west's waypoint has a policy, but no route."""
    batch, setup, drawn = verdict.batch, verdict.setup, verdict.setup.traits["subsets"]
    if names_subset(verdict) and verdict.remote.reached_v2 and drawn != CANARY:
        return WRONG_VERSION
    if verdict.kind != UNEXPLAINED:
        return verdict.kind
    if drawn == FIRST_DENY and verdict.remote.status not in _REFUSALS:
        return NOT_HEARD
    trees = *setup.others[batch.west], *batch.edge.others[batch.west]
    has_no_way = drawn in {ONLY_EAST, *BY_INGRESS} and any(
        to["kind"] == "AuthorizationPolicy" for to in trees
    )
    return (
        EXPLAINED if has_no_way and names_subset(verdict) and "SubsetHasNoEndpoint" in codes else UNEXPLAINED
    )


def _at_own_gateway(setup, question, answer):
    """No network plugin runs here, so the set-up says what it would do with a direct call."""
    if question.request.caller != "guest" or setup.traits["guest may call"]:
        return STAYED if answer.status == 200 else UNEXPLAINED
    return HOLE if answer.status == 200 else REFUSED


def _kind(answer, codes, *, is_admitted):
    if not is_admitted:
        return HOLE if answer.reached_west else REFUSED
    if answer.status == 200:
        return PASSED if answer.reached_west else STAYED
    if answer.status in _REFUSALS and answer.refuser == "east":
        return STAYED
    # On a TCP port, a refusal ends the connection, just as a missing way does.
    reasons = _WHY_REFUSED if answer.status in _REFUSALS else _WHY_REFUSED | _WHY_NO_WAY
    return EXPLAINED if codes & reasons else UNEXPLAINED
