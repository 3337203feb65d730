"""Checks the peer table: each event really happened, and the displayed state matches the events."""

from peerd.model.changes import PeerChange
from peerd.model.federation import Freshness, PeerState
from peerd.peering.core.session import PeerEvent
from tests.simulation.checks import Checks, forget, watch_calls
from tests.simulation.guarantees import BOUNDED_STALENESS, ORIGIN, SLACK, STALE_AFTER, STATUS
from tests.simulation.history import Violation

_SEEN_WITHIN = 4.0  # seconds within which the table must show stale or expired; peerd checks every second
_AGES = {PeerEvent.GREW_STALE: Freshness.STALE, PeerEvent.EXPIRED: Freshness.EXPIRED}
_HIDES_AGE = {
    Freshness.STALE: {PeerState.CONNECTING},
    Freshness.EXPIRED: {PeerState.CONNECTING, PeerState.STALE},
}


class ExpectedState:
    """The state that a peer should show, calculated from events without peerd's transition table."""

    def __init__(self):
        self._stream = self._synced = self._refused = self._itself = False
        self._age = PeerState.CONNECTING

    def take(self, event):
        """Return the state after an event."""
        ends = event in {PeerEvent.LOST, PeerEvent.REFUSED, PeerEvent.SELF, PeerEvent.CHANGED}
        if ends and self._stream:
            # A separate event says whether the imports are stale or expired.
            self._stream, self._age = False, PeerState.CONNECTING
        match event:
            case PeerEvent.OPENED:
                self._stream, self._synced, self._refused = True, False, False
            case PeerEvent.SYNCED:
                self._synced = True
            case PeerEvent.REFUSED:
                self._refused, self._age = True, PeerState.CONNECTING
            case PeerEvent.SELF:
                self._itself, self._refused, self._age = True, False, PeerState.CONNECTING
            case PeerEvent.CHANGED:
                self._refused = self._itself = False
            case PeerEvent.GREW_STALE if not self._refused:
                self._age = PeerState.STALE
            case PeerEvent.EXPIRED if not self._refused:
                self._age = PeerState.EXPIRED
        if self._itself:
            return PeerState.SELF
        if self._stream:
            return PeerState.LIVE if self._synced else PeerState.SYNCING
        return PeerState.REFUSED if self._refused else self._age


class EventChecks(Checks):
    """Checks peer tables. The keys of this class's dictionaries begin with a replica and a Gateway."""

    def __init__(self, *run):
        super().__init__(*run)
        self._synced_as = {}  # the peer's identity at its last sync
        self._odd_since = {}
        self._age = {}  # the freshness that was last passed to derivation
        self._expected = {}

    def watch(self, replica, peerd, guard):
        forget(replica.name, self._synced_as, self._odd_since, self._age, self._expected)
        importer, table = peerd.federation._importer, peerd.federation.table
        fire = table.fire

        def see_fire(key, event, error=""):
            guard(self._fired, replica, importer, key, event, error)
            fire(key, event, error)
            guard(self._shows, replica, key, event, table.state(key))

        def see_drop(key):
            self._synced_as.pop((replica.name, key), None)
            self._expected.pop((replica.name, key), None)

        table.fire = see_fire
        watch_calls(table, "drop", see_drop)
        watch_calls(importer, "_emit", lambda changes: guard(self._aged, replica, importer, changes))

    def _fired(self, replica, importer, key, event, error):
        place = replica.name, key
        if event in _AGES:
            age = importer.freshness(key)
            problem = f"{replica.name} reported '{event.value}' for {key}, but its imports are {age.value}"
            self.check(STATUS, age is _AGES[event], problem)
        elif event is PeerEvent.REFUSED and "became another cluster" in error:
            self._synced_as.pop(place, None)
        elif event is PeerEvent.SYNCED:
            info = importer.counts(key).info
            peer = info.cluster, info.network, info.trust_domain, info.lineage
            before, self._synced_as[place] = self._synced_as.get(place), peer
            problem = f"{replica.name} did not notice that {key} now leads to another cluster"
            self.check(ORIGIN, before in {None, peer}, problem)

    def _shows(self, replica, key, event, state):
        expected = self._expected.setdefault((replica.name, key), ExpectedState()).take(event)
        problem = f"{replica.name} shows {key} as {state.value}, not {expected.value}, after {event.value}"
        self.check(STATUS, state is expected, problem)

    def _aged(self, replica, importer, changes):
        for change in changes:
            if not isinstance(change, PeerChange):
                continue
            place, age = (replica.name, change.peer), change.view and change.view.freshness
            if age in {None, Freshness.EXPIRED}:
                self._synced_as.pop(place, None)  # the next sync starts from scratch anyway
            if age is None or change.peer not in importer._peers:
                continue
            before, self._age[place] = self._age.get(place), age
            if age is not before:
                silent = replica.clock.time() - importer._peers[change.peer].last_heartbeat
                fine = age is not Freshness.STALE or not 0 <= silent < STALE_AFTER - SLACK
                problem = f"{replica.name} marked {change.peer} stale only {silent:.0f} s after a heartbeat"
                self.check(BOUNDED_STALENESS, fine, problem)

    def look(self, now):
        for replica in self.replicas.values():
            if not replica.running:
                continue
            importer, table = replica.peerd.federation._importer, replica.peerd.federation.table
            for key in table._rows:
                if key not in importer._peers:
                    continue
                age, state = importer.freshness(key), table.state(key)
                hidden = importer.has_heartbeat(key) and state in _HIDES_AGE.get(age, ())
                if self._lasts(replica, key, "hidden", hidden, now):
                    problem = f"{replica.name} shows {key} as {state.value}; its imports are {age.value}"
                    raise Violation(STATUS, problem)
                ahead = importer._peers[key].last_heartbeat > replica.clock.time() + 1
                if self._lasts(replica, key, "ahead", ahead and age is Freshness.FRESH, now):
                    problem = f"{replica.name} treats {key} as fresh, but its heartbeat is in the future"
                    raise Violation(BOUNDED_STALENESS, problem)

    def _lasts(self, replica, key, what, holds, now):
        """Return whether a temporary state has lasted too long while the replica was undisturbed."""
        place = replica.name, key, what
        if not holds:
            self._odd_since.pop(place, None)
            return False
        since = max(self._odd_since.setdefault(place, now), replica.disturbed_at)
        return now - since > _SEEN_WITHIN
