"""The exceptions to the laws of laws.py. Each follows from the users' objects alone."""

from tests.conformance.addon.wanted import Excuse
from tests.support.builders.drafts import EAST
from tests.support.oracles.istiod_model.destination_rules import covers
from tests.support.rigs.bare_istiod.callers import INGRESS, WAYPOINT, ZTUNNEL

_LACKS_PEER, _NO_ENDPOINT = ("SubsetLacksPeer",), ("SubsetHasNoEndpoint",)
_NO_STANDBY = ("NoFailoverOnErrors",)


def _locality(policy):
    return policy.get("loadBalancer", {}).get("localityLbSetting", {})


def _prefers_near(policy):
    setting = _locality(policy)
    return "outlierDetection" in policy and setting.get("enabled", True) and "distribute" not in setting


class Excuses:
    """Each public method yields what may excuse one kind of fault of a *request*."""

    def __init__(self, combination, request):
        self._case, self._features, self._request = combination, combination.features, request
        self._requests, self._peer = list(combination.requests()), combination.peers[0]
        self._policy = combination.policy(request)
        self._locality = _locality(self._policy)

    def omitted(self, sites):
        places = [f"{site.region}/{pod.zone}" for site in sites for pod in self._case.pods(site)]
        for rule in self._locality.get("distribute", ()):
            if not any(covers(pattern, place) for pattern in rule["to"] for place in places):
                yield Excuse("the user's distribute omits the peers", ("DistributeOmitsPeers",))

    def no_endpoint(self, sites):
        yield from self.omitted(sites)
        if not self._request.subset:
            return
        case, peer = self._case, self._peer
        previews = ["v2"] * (self._features.get("route") == "preview")
        chooses = any(to and case.pods(peer, to) for to in (*case.route(peer), *previews))
        if self._enters_waypoint() and ("policy" in self._features or case.has_route(peer)) and not chooses:
            yield Excuse("the peer's waypoint has rules, but none to a subset with Pods", _NO_ENDPOINT)
        if self._case.pods(EAST) and self._waypoints_differ():
            yield Excuse("beside our Pods, two waypoints could send a request back and forth", _NO_ENDPOINT)
        plain = {to.caller for to in self._requests if not to.subset} - {ZTUNNEL}
        if self._stands_by() and (INGRESS in plain or (plain and self._is_sticky(""))):
            yield Excuse("a standby's version would get requests that must stay here", _NO_ENDPOINT)

    def other_version(self):
        if self._enters_waypoint() and self._case.has_route(self._peer):
            yield Excuse("the peer's own route chooses the version", ("SubsetChosenByPeer",))

    def stays_here(self):
        if cause := self._stands_by():
            yield Excuse(f"a peer stands by, because {cause}")
        if cause := self._is_last_resort():
            yield Excuse(f"a peer is a subset's last resort, because {cause}", _LACKS_PEER)
        if self._request.caller == ZTUNNEL and not self._case.is_ordinary and self._avoids_our_gateway():
            yield Excuse("a mixed name avoids a dead replica of our gateway", ("GlobalNameStaysHere",))

    def false_alarm(self):
        if "gateway" in self._features and self._features.keys() & {"weights", "min-ready"}:
            why = "a dead replica counts, although Envoys prefer other endpoints than those behind it"
            yield Excuse(why, ("GatewayReplicaFailsCalls",))

    def no_endpoint_after_errors(self, sites):
        yield from self.omitted(sites)
        yield from self.stays_here()
        case, by_envoys = self._case, [to for to in self._requests if to.caller != ZTUNNEL]
        if self._features.keys().isdisjoint({"weights", "failover", "min-ready"}):
            return
        if case.pods(EAST) and not case.pods(EAST, self._request.subset):
            yield Excuse(
                "beside our Pods, a version that we lack has no second standby for errors", _NO_STANDBY
            )
        if case.is_direct(self._peer) and not case.pods(EAST):
            yield Excuse("a steered peer on our network has no standby for errors", _NO_STANDBY)
        elif case.is_direct(self._peer) or not all(_prefers_near(case.policy(to)) for to in by_envoys):
            yield Excuse("a standby would get requests before any error", _NO_STANDBY)

    def other_shares(self):
        features, request = self._features, self._request
        if "distribute" in self._locality:
            yield Excuse("the user's distribute sets the shares")
        elif _prefers_near(self._policy):
            problems = "OutlierDetectionBeforeSteering", "DistributionBeforeSteering"
            yield Excuse("outlier detection prefers near Pods", problems * ("weights" in features))
        elif self._locality and features.get("distribution") == "PreferClose":
            yield Excuse("a rule's locality setting replaces PreferClose")
        if not self._case.is_ordinary and features.get("subsets") == "repeat the selector":
            yield Excuse("the Service would select a global name's weighted entries", ("WeightsAreRounded",))
        by_envoys = {to.subset for to in self._requests if to.caller != ZTUNNEL}
        if request.subset and "" in by_envoys and "weights" in features:
            yield Excuse("an endpoint has one weight, which is that for the requests without a subset")
        elsewhere = [to for to in by_envoys if to and not self._case.pods(EAST, to)]
        if not request.subset and request.caller != ZTUNNEL and elsewhere:
            yield Excuse("a standby's version is in the whole Service too", ("StandbyGetsOtherRequests",))

    def _stands_by(self):
        """Return why peers get no requests while we have a ready Pod (docs/reference/waypoints.md)."""
        case, features = self._case, self._features
        if not case.pods(EAST):
            return ""
        if self._is_sticky("") and not all(map(case.is_direct, case.peers)):
            return "its gateway cannot keep sticky sessions"
        has_rules = "waypoints" not in features and ("policy" in features or case.has_route(self._peer))
        if has_rules and any(to.caller == INGRESS for to in self._requests):
            return "an ingress gateway skips our waypoint, but would enter the peer's"
        return "requests would pass two waypoints" * self._waypoints_differ()

    def _is_last_resort(self):
        """Return why a subset gets a peer only if it has no other endpoint (docs/reference/subsets.md)."""
        if not self._request.subset or all(map(self._case.is_direct, self._case.peers)):
            return ""
        if any(self._is_sticky(to.subset) for to in self._requests):
            return "its gateway cannot keep sticky sessions"
        if self._enters_waypoint():
            return "no equal waypoint sends the requests"
        if self._avoids_our_gateway():
            return "a dead replica of our gateway would fail some requests"
        return ""

    def _avoids_our_gateway(self):
        return "gateway" in self._features and "east=0" not in self._features.get("weights", "")

    def _enters_waypoint(self):
        """Return whether the request has no right to go past the peer's waypoint."""
        has_rules = "policy" in self._features or self._case.has_route(self._peer)
        is_equal = self._case.has_waypoint(EAST) and not self._waypoints_differ()
        may_pass = is_equal and (self._request.caller == WAYPOINT or not has_rules)
        return self._case.has_waypoint(self._peer) and not may_pass

    def _waypoints_differ(self):
        """Return whether the peer's waypoint does something that ours cannot do in its place."""
        features, route = self._features, self._case.route
        has_more = (
            features.get("edit") == "they add a header" or route(self._peer).keys() - route(EAST).keys()
        )
        is_needed = has_more or features.get("policy") == "authorizer" or self._is_sticky("")
        return "waypoints" not in features and bool(is_needed)

    def _is_sticky(self, subset):
        return "consistentHash" in self._case.subset(subset)[1].get("loadBalancer", ())
