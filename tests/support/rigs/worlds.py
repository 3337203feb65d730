"""Runs and compares worlds: their inputs, and the state of a client that applies their commits."""

from typing import Any

from peerd.model.changes import (
    AllocationChange,
    Change,
    GatewayHistoryChange,
    ImportChange,
    ImportedWorkloadChange,
    IstiodChange,
    ObjectChange,
    PeerChange,
    ProbeChange,
    RefusedWeightsChange,
    TakeoverChange,
    TrustChange,
    WrittenWeightChange,
)
from peerd.model.mesh import Settings
from peerd.modes import new_world
from peerd.status.call_watch import CallWatch


class Inputs:
    """The inputs that exist now, ordered by when each was last written."""

    def __init__(self):
        self._held: dict[tuple[str, object], Change] = {}

    def note(self, changes):
        for change in changes:
            name: tuple[str, object]
            match change:
                case ObjectChange(kind, key, record):
                    name, gone = (kind, key), record is None
                case ImportChange(peer, host, service):
                    name, gone = ("import", (peer, host)), service is None
                case ImportedWorkloadChange(peer, uid, workload):
                    name, gone = ("workload", (peer, uid)), workload is None
                case TakeoverChange(service, takeover):
                    name, gone = ("takeover", service), takeover is None
                case WrittenWeightChange(key, weight):
                    name, gone = ("weight", key), weight is None
                case RefusedWeightsChange(service, reason):
                    name, gone = ("refusal", service), not reason
                case PeerChange(peer, view):
                    name, gone = ("view", peer), view is None
                case GatewayHistoryChange(peer, history):
                    name, gone = ("history", peer), history is None
                case ProbeChange(peer, probed):
                    name, gone = ("probes", peer), probed is None
                case AllocationChange(host, allocation):
                    name, gone = ("allocation", host), allocation is None
                case IstiodChange():
                    name, gone = ("istiod", ""), False
                case TrustChange():
                    name, gone = ("trust", ""), False
            self._held.pop(name, None)
            if not gone:
                self._held[name] = change

    def puts(self):
        """Return a batch that creates these inputs in an empty world."""
        return list(self._held.values())

    def deletes(self):
        """Return a batch that deletes everything that can be deleted."""
        return [gone for change in self._held.values() if (gone := _gone(change)) is not None]

    def lasting(self):
        """Return the inputs that can be replaced but not deleted: the flags of istiod."""
        return [change for change in self._held.values() if _gone(change) is None]


def _gone(change):
    match change:
        case ObjectChange(kind, key, _):
            return ObjectChange(kind, key, None)
        case ImportChange(peer, host, _):
            return ImportChange(peer, host, None)
        case ImportedWorkloadChange(peer, uid, _):
            return ImportedWorkloadChange(peer, uid, None)
        case TakeoverChange(service, _):
            return TakeoverChange(service, None)
        case PeerChange(peer, _) | GatewayHistoryChange(peer, _) | ProbeChange(peer, _):
            return type(change)(peer, None)
        case WrittenWeightChange(key, _):
            return WrittenWeightChange(key, None)
        case RefusedWeightsChange(service):
            return RefusedWeightsChange(service)
        case AllocationChange(host, _):
            return AllocationChange(host, None)
        case IstiodChange():
            return None


# All fields of a Commit except the revision, `info` and `network`.
PARTS = (
    "addresses", "policies", "exports", "flat_exports", "segment_flat_exports", "takeovers", "peers",
    "wanted_hosts", "diagnostics", "generated", "federation", "paths", "gateways", "gateway_listeners",
    "gateway_bridges", "gateway_egress",
    "gateway_clusters", "gateway_endpoints", "mirrors", "mirrored",
    "envoy_pools",
    "mirror_uses", "gateway_pods", "probed_links", "probed_services", "probed_endpoints",
    "call_shares", "obstacles", "chosen_flat_exports", "importers",
    "hop_listeners", "hop_services", "hop_targets", "hop_routes",
    "subset_groups", "subset_routes", "subset_refusals", "hop_replicas", "hop_callers", "hop_relay",
)  # fmt: skip


class Seen:
    """The state of a client that applies all commits. It is an error if a commit repeats an unchanged record.

    `parts[part][name]` is a record, where `part` is a field of Commit. Each part is an attribute, too:
    `addresses`, `exports`, …
    """

    def __init__(self):
        self.parts: dict[str, dict[str, Any]] = {part: {} for part in PARTS}
        self.info: object = None
        self.network = ""

    def __getattr__(self, part):
        parts = self.__dict__.get("parts", {})
        if part not in parts:
            raise AttributeError(part)
        return parts[part]

    @property
    def affected(self):
        """The counts of each link, as a peerd that has just started has them."""
        calls = CallWatch(self.info.cluster)
        calls.update(self.federation.items(), 0)
        calls.start()
        return {str(link): counts for link, counts in calls.affected.items()}

    def take(self, commit):
        for part, held in self.parts.items():
            named = getattr(commit, part)
            assert len({name for name, _ in named}) == len(named), "a name appears twice in one revision"
            for name, record in named:
                assert held.get(name) != record, f"{part}: {name} is sent again, unchanged"
                if record is None:
                    del held[name]
                else:
                    held[name] = record
        if commit.info is not None:
            assert commit.info != self.info
            self.info = commit.info
        self.network = commit.network

    def codes(self, place):
        return [problem.code for problem in self.problems(place)]

    def problems(self, place):
        """Return the problems of the object *place* (`Service/shop/reviews`), ordered by code."""
        found = (problem for problem in self.diagnostics.values() if problem.object == place)
        return sorted(found, key=lambda problem: problem.code)

    def everything(self):
        return self.parts, self.info, self.network


def finish(world, should_yield=lambda: False):
    while not world.work(should_yield):
        pass
    assert world.engine.faults == {}, "a transformation raised an exception"
    return world.commit()


def from_scratch(changes, settings=None):
    world, seen = new_world(settings or Settings()), Seen()
    world.apply(changes)
    seen.take(finish(world))
    return seen
