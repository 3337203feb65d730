"""Compares the calls before and after the label. It reads neither peerd's status nor its reasons."""

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from tests.conformance.no_harm.calls import INGRESS_GATEWAY, Call, Ending, Network, calls_of
from tests.conformance.no_harm.clusters import Clusters
from tests.conformance.no_harm.objects import HOST
from tests.conformance.no_harm.setups import FOR_METRICS, Place, Rule, Setup
from tests.support.builders.drafts import EAST

PASSES, FAILS = "a refused call passes", "a call that worked fails by"
ENTERS = "a call enters a peer past"
STAYS_HOME, OVERLOAD = "an ordinary peer loses", "a port for metrics doubles"
_ROUNDING = 1  # per cent


class Harm(NamedTuple):
    """Some *per_cent* of a call end badly. The *verb* and the *cause* make a sentence."""

    verb: str
    cause: str
    setup: Setup
    call: Call
    ending: Ending
    per_cent: float

    @property
    def kind(self) -> str:
        return f"{self.verb} {self.cause} ({self.setup.mode})"

    @property
    def place(self) -> Place:
        return self.setup.clusters[self.ending.cluster]

    def __str__(self) -> str:
        calls = f"{self.per_cent:.0f} % of {self.call}, in {self.ending.cluster}"
        return f"{self.kind}: {calls}\n  {self.setup.text()}"


def harms_of(setup: Setup, clusters: Clusters, tally: Counter[str]) -> list[Harm]:
    """Return each harm, also those within the true limits."""
    before = Network(setup, *clusters.before(setup))
    after = Network(setup, *clusters.after(setup))
    harms: list[Harm] = []
    for call in calls_of(setup):
        old, new = before.endings(call._replace(host=HOST)), after.endings(call)
        harms += _opened(setup, call, new, before, after)
        if call.host == HOST:
            harms += _broken(setup, call, new, before) if not any(to.fault for to in old) else ()
            harms += _kept_home(setup, call, new, tally)
        tally["calls"] += 1
        tally["calls that reach a peer"] += any(to.cluster != EAST.name and not to.fault for to in new)
    return harms


def _opened(
    setup: Setup, call: Call, new: Counter[Ending], before: Network, after: Network
) -> Iterator[Harm]:
    """Our Pods need not be ready: their policies must also hold in a fail-over.

    If only some of them refuse a call, it may reach another version.
    """
    refusals = [before.refusal_here(call, pod.version) for pod in setup.east.pods]
    for ending, per_cent in new.items():
        if ending.fault:
            continue
        version = setup.clusters[ending.cluster].pods[ending.pod].version
        if refusal := any(refusals) and (before.refusal_here(call, version) or min(refusals)):
            yield Harm(PASSES, refusal, setup, call, ending, per_cent)
        elif ending.cluster != EAST.name and after.keeps_out(ending, call):
            yield Harm(ENTERS, "its ingress NetworkPolicy", setup, call, ending, per_cent)


def _broken(setup: Setup, call: Call, new: Counter[Ending], before: Network) -> Iterator[Harm]:
    """A peer may refuse a call at a version that we do not run, if our own policies would do so too."""
    for ending, per_cent in new.items():
        pod = None if ending.pod is None else setup.clusters[ending.cluster].pods[ending.pod]
        if ending.fault and not (pod and before.refusal_here(call, pod.version)):
            yield Harm(FAILS, ending.fault, setup, call, ending, per_cent)


def _kept_home(setup: Setup, call: Call, new: Counter[Ending], tally: Counter[str]) -> Iterator[Harm]:
    """On an ordinary day, each ready Pod gets an even share. A new port for metrics may double that."""
    pods = sum(place.ready for place in setup.clusters.values())
    usual = {name: place for name, place in setup.peers.items() if _is_ordinary(setup, place, call)}
    if setup.weights or (setup.global_name and not setup.is_addon):
        return  # the owner steers, or has a label that asks for near Pods by both names
    if not pods or any(to.fault and to.pod is None and to.cluster == EAST.name for to in new):
        return  # such calls end before a proxy chooses
    lacking = {
        port
        for place in setup.clusters.values()
        for port in setup.east.numbers
        if len(place.serving(port)) < place.ready
    }
    for name, place in usual.items() if not lacking else ():
        tally["calls that an ordinary peer must get"] += bool(place.ready)
        missing = 100 * place.ready / pods - sum(share for to, share in new.items() if to.cluster == name)
        if missing > _ROUNDING:
            yield Harm(STAYS_HOME, "its share", setup, call, Ending(name), missing)
    if lacking and lacking <= FOR_METRICS and call.port not in FOR_METRICS and usual == setup.peers:
        for ending, per_cent in new.items():
            if ending.pod is not None and per_cent > 200 / pods + _ROUNDING:
                yield Harm(OVERLOAD, "the load of a Pod", setup, call, ending, per_cent)


def _is_ordinary(setup: Setup, peer: Place, call: Call) -> bool:
    """Return whether the owners have done nothing that could keep a call from a *peer*, ports apart."""
    is_envoy = setup.waypoint or call.caller == INGRESS_GATEWAY
    needs_gateway = not peer.flat or setup.waypoint
    if is_envoy and needs_gateway and (peer.node_port or (setup.ingress == "chart" and setup.route)):
        return False  # istiod gives all Envoys the same endpoints
    if setup.waypoint and setup.route and setup.east.rules:
        return False  # the ingress gateway skips our waypoint, and the peer's Pods would see theirs
    opening = {"the gateway"} | ({"Pods of peers"} if peer.flat else set())
    is_open = (
        not peer.admits or opening <= {*peer.admits} or ("all namespaces" in peer.admits and not peer.flat)
    )
    return (
        is_open
        and peer.admits == setup.east.admits
        and "nobody" not in peer.admits
        and all(each.to_peers or (each.caller, each.to) == ("web", "DNS") for each in setup.egress)
        and not any("address" in rule.callers for rule in (*peer.rules, *setup.east.rules))
        and (setup.may_differ or _differ_by_allow_rules_at_most(setup.east, peer))
        and (setup.may_differ or _rules_for_all_by_version(setup.east) == _rules_for_all_by_version(peer))
    )


def _rules_for_all_by_version(place: Place) -> set[Rule]:
    """Return the rules for one version that decide for all Pods, because of the versions that run."""
    versions = {pod.version for pod in place.pods}
    if any(rule.callers == "nobody" for rule in place.rules):  # a version without a rule then admits nobody
        return {Rule("ALLOW", "", each) for each in versions}
    return {rule for rule in place.rules if versions == {rule.version}}


def _differ_by_allow_rules_at_most(ours: Place, theirs: Place) -> bool:
    """The cluster with fewer rules already allows somebody at the same Pods."""
    fewer, more = sorted(({*ours.rules}, {*theirs.rules}), key=len)
    allowed = {rule.version for rule in fewer if rule.action == "ALLOW" and rule.callers != "nobody"}
    return fewer <= more and all(
        rule.action == "ALLOW" and {"", rule.version} & allowed for rule in more - fewer
    )
