"""Checks a peerd's imports and peer states against the truth (truth.py).

The dictionary key *way* is a pair: a replica, and the cluster from which it imports. Times are virtual
seconds.
"""

from itertools import product

from peerd.model.changes import ImportChange, ImportedWorkloadChange, PeerChange
from peerd.model.federation import Freshness, PeerState
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE
from peerd.peering.core.messages import HEARTBEAT_METHOD, PeerProtocolError, decode_heartbeat
from peerd.peering.core.session import PeerEvent
from tests.simulation.checks import Checks, forget, watch_calls
from tests.simulation.guarantees import (
    BOUNDED_STALENESS,
    COMPLETE,
    HEARTBEAT_LAG,
    JOURNAL_LAG,
    MONOTONIC,
    NO_PHANTOM_DELETE,
    NOTHING_TWICE,
    ORIGIN,
    REFUSAL,
    SLACK,
    STALE_AFTER,
)
from tests.simulation.history import Violation
from tests.simulation.replica import gateway_key

_RESUME_BYTES = 1024  # the limit in each direction when a stream resumes and nothing changed (decision D18)


class PeerChecks(Checks):
    def __init__(self, *run):
        super().__init__(*run)
        # When each export was sent. The key is a pair: the exporting replica, and whether the export is for
        # peers in the same segment.
        self._exported_services = {}
        self._exported_pods = {}
        self.imported_at = {}
        self._infos = {}  # the last PeerInfo, and when it was first accepted
        self._asked = {}  # by way and heartbeat number: the send time, in virtual and wall time
        self._answered = {}  # when the last answer to a heartbeat arrived
        self._alive = {}  # when the last answered heartbeat of this stream was sent
        self._recognised = set()  # each *way* whose peer has sent its PeerInfo on the current stream
        self._last_alive = {}  # like `_alive`, but only for streams with an accepted PeerInfo
        self._last_alive_wall = {}
        self._opened = {}
        self.ended_at = {}
        self._offered = {}  # the versions that the replica had when the stream was opened
        self._bytes = {}  # bytes received and sent since the stream was opened
        self._generation = {}
        self._revisions = {}

    def last_alive(self, name, peer):
        """Return the send time of a replica's last heartbeat that *peer* answered, or -1 if there is none."""
        return self._last_alive.get((name, peer), -1.0)

    def asked(self, name, peer):
        """Return the time when a replica last sent a heartbeat to *peer*, or -1 if it never did."""
        return max((at for key, (at, _) in self._asked.items() if key[:2] == (name, peer)), default=-1.0)

    def answered(self, name, peer):
        """Return the time when the last answer to a heartbeat reached the replica's host, or -1."""
        return self._answered.get((name, peer), -1.0)

    def ended(self, name, until):
        """Record the end of a process. Imports after the time *until* may not be on disk (decision D22)."""
        for way, alive_at in self._last_alive.items():
            if way[0] == name and alive_at > until - HEARTBEAT_LAG:
                self._last_alive_wall.pop(way, None)

    # -- watching a peerd --------------------------------------------------------------------------------

    def watch(self, replica, peerd, guard):
        """Watch a new process, which has only the state that it restored from disk."""
        forget(replica.name, self._generation)
        federation = peerd.federation
        importer, table = federation._importer, federation.table
        check_peer, fire, begin = importer.check_peer, table.fire, federation.begin

        def synced(key):
            held = importer.resume_state(key).versions
            # If resources were refused, the imports cannot equal the exports.
            if not importer.counts(key).refused:
                guard(self._synced, replica, peer_of(key), held)

        def see_check_peer(key):
            check_peer(key)
            self._was_recognised(replica, peer_of(key), importer.counts(key).info)

        def withdrawing(key, _limit):
            # A large peer is reported as expired only after its last batch of imports is withdrawn.
            if importer.must_withdraw(key) and importer.freshness(key) is Freshness.EXPIRED:
                guard(self._aged, replica, peer_of(key), Freshness.EXPIRED)

        def see_fire(key, event, error=""):
            before = table.state(key)
            fire(key, event, error)
            held = importer.resume_state(key).versions if event is PeerEvent.OPENED else {}
            self._fired(replica, peer_of(key), event, held)
            if (after := table.state(key)) is not before:
                self.history.note(replica.name, f"{key.name} is {after.value}{f': {error}' if error else ''}")

        def see_begin(*arguments, **options):
            handlers = begin(*arguments, **options)
            self._watch_exports(replica, federation._connections)
            return handlers

        watch_calls(importer, "_emit", lambda changes: guard(self._imported, replica, changes))
        watch_calls(importer, "mark_synced", synced)
        watch_calls(importer, "withdraw", withdrawing)
        importer.check_peer, table.fire, federation.begin = see_check_peer, see_fire, see_begin

    def _watch_exports(self, replica, connections):
        exports, now = connections.service._exports, replica.loop.time
        announce, commit_workloads = connections.exports._announce, exports.commit_workloads

        def see_announce(changes):
            announce(changes)
            note_services()

        def note_services():
            for near in (True, False):
                store = exports.view(same_segment=near, same_network=False).store
                collection = store.collection(FEDERATED_SERVICE)
                held = {each: collection.get(each).version for each in collection.names()}
                self._exported_services.setdefault((replica.name, near), []).append((now(), held))

        def see_workloads(changes, *, same_segment):
            commit_workloads(changes, same_segment=same_segment)
            pods = frozenset(exports._workloads[same_segment])
            sent = self._exported_pods.setdefault((replica.name, same_segment), [])
            if not sent or sent[-1][1] != pods:
                sent.append((now(), pods))

        connections.exports._announce, exports.commit_workloads = see_announce, see_workloads
        note_services()
        for near in (True, False):
            see_workloads((), same_segment=near)

    # -- the importer ------------------------------------------------------------------------------------

    def _imported(self, replica, changes):
        """Check changes that the importer is about to pass on to derivation."""
        for change in changes:
            if isinstance(change, PeerChange) and change.view is not None:
                self._aged(replica, peer_of(change.peer), change.view.freshness)
            elif isinstance(change, ImportedWorkloadChange):
                self._pod_imported(replica, peer_of(change.peer), change)
            elif isinstance(change, ImportChange):
                self._service_imported(replica, peer_of(change.peer), change)

    def _service_imported(self, replica, peer, change):
        self.imported_at[replica.name] = replica.loop.time()
        service, key = change.service, (replica.name, peer, change.name)
        if service is None:
            self._generation.pop(key, None)
            self._withdrawn(replica, peer, "import", change.name.partition("/")[2])
            return
        foreign = [each for each in service.identities if not each.endswith(f"-{peer}")]
        self.check(ORIGIN, not foreign, f"{replica.name}: {peer}'s {change.name} has foreign ids {foreign}")
        generation, before = (
            max((port.number for port in service.ports), default=0),
            self._generation.get(key, 0),
        )
        problem = f"{replica.name}: {peer}'s {change.name} went back from generation {before} to {generation}"
        self.check(MONOTONIC, generation >= before, problem)
        self._generation[key] = generation

    def _pod_imported(self, replica, peer, change):
        self.imported_at[replica.name] = replica.loop.time()
        if change.workload is None:
            self._withdrawn(replica, peer, "flat", change.uid.rpartition("/")[2])
            return
        fine = change.uid.startswith(f"{peer}//Pod/shop/") and change.workload.cluster_id == peer
        self.check(ORIGIN, fine, f"{replica.name} imported {change.uid} from {peer}, which does not own it")

    def _withdrawn(self, replica, peer, kind, name):
        _, since = self._infos.get((replica.name, peer), (None, 0.0))
        fine = (
            not self.armed
            or self.truth.absent_since(self.quiet_at, kind, replica.cluster.name, peer, name)
            # The last imports before a power loss may not be on disk. The older imports on disk are
            # withdrawn if the peer has changed its network or segment since then.
            or (replica.peerd is None and since > replica.written_until)
        )
        problem = f"{replica.name} removed its import of {name}, but {peer} still exports it"
        self.check(NO_PHANTOM_DELETE, fine, problem)

    def _synced(self, replica, peer, held):
        """Check the imports after a sync has finished. *held* has their names and versions, by type URL."""
        way = replica.name, peer
        opened, services = self._opened.get(way, 0.0), held.get(FEDERATED_SERVICE, {})
        exporters = [each for each in self.replicas.values() if each.cluster.name == peer]
        fine = _was_sent(self._exported_services, exporters, services, opened)
        self.check(COMPLETE, fine, f"{replica.name} finished syncing {peer} with wrong services: {services}")
        here, there, pods = replica.cluster, exporters[0].cluster, frozenset(held.get(ADDRESS, ()))
        # Clusters exchange Pods only on a common network. A peerd of the first version exports no Pods.
        none = here.network != there.network or there.older
        none = none or self.truth.absent_since(self.quiet_at, "link", here.name, peer)
        if (pods or not none) and not _was_sent(self._exported_pods, exporters, pods, opened):
            raise Violation(
                COMPLETE, f"{replica.name} finished syncing {peer} with wrong Pods: {sorted(pods)}"
            )
        # Skip this check after a pause, because the byte count then includes messages from after the sync.
        if held and held == self._offered.get(way) and replica.disturbed_at <= opened:
            problem = f"{replica.name} and {peer} exchanged {self._bytes[way]} bytes, but nothing had changed"
            self.check(NOTHING_TWICE, max(self._bytes[way]) <= _RESUME_BYTES, problem)

    def _was_recognised(self, replica, peer, info):
        """Record an accepted PeerInfo. From now on, each answered heartbeat proves that the peer is alive."""
        way = replica.name, peer
        if way not in self._infos or self._infos[way][0] != info:
            self._infos[way] = info, replica.loop.time()
        self._recognised.add(way)
        if way in self._alive:
            self._last_alive[way], self._last_alive_wall[way] = self._alive[way]

    def _fired(self, replica, peer, event, held):
        way = replica.name, peer
        if event is PeerEvent.OPENED:
            self._opened[way] = replica.loop.time()
            self._offered[way], self._bytes[way] = held, [0, 0]
            self._alive.pop(way, None)
            self._recognised.discard(way)
            for key in [key for key in self._generation if key[:2] == way]:
                del self._generation[key]  # the new stream may lead to another replica of the peer
        if event in {PeerEvent.LOST, PeerEvent.REFUSED, PeerEvent.SELF, PeerEvent.CHANGED}:
            self.ended_at[way] = replica.loop.time()

    def noticed(self, viewer, peer, liar):
        """Check that a lie (lies.py) had its effect. Return whether the check was possible."""
        federation, key, way = viewer.peerd.federation, gateway_key(peer), (viewer.name, peer)
        if key not in federation._importer._peers or key not in federation.table._rows:
            return False
        ended = self.ended_at.get(way, 0.0)
        if liar.lie.reason:
            if ended >= liar.last_at:
                return False
            refused = dict(federation._importer.counts(key).refused)
            for name, lie in liar.names.items():
                if not any(name[:80] in each and lie.reason in refused[each] for each in refused):
                    problem = f"{viewer.name} accepted {peer}'s {name[:80]} ({lie.title}); refused: {refused}"
                    raise Violation(REFUSAL, problem)
        elif not liar.lie.harmless and ended < liar.first_at:
            raise Violation(REFUSAL, f"{viewer.name} kept its stream to {peer} after a lie: {liar.lie.title}")
        return True

    def _aged(self, replica, peer, freshness):
        viewer, way, now = replica.cluster.name, (replica.name, peer), replica.loop.time()
        expired = viewer, peer, replica.name
        if freshness is not Freshness.EXPIRED:
            if expired in self.truth.expired:
                self.truth.expired.discard(expired)
                self.truth.touch_peer(viewer, peer, now)
            return
        alive_at = self._last_alive_wall.get(way)
        if alive_at is None or self._last_alive[way] - JOURNAL_LAG < replica.skewed_at:
            age = float("inf")  # the replica has lost its state, or its clock was set
        else:
            age = replica.clock.time() - alive_at
        expire = self.truth.expiry.get((viewer, peer), 0)
        problem = f"{replica.name} let {peer} expire after {age:.0f} s, but its expiry is {expire} s"
        self.check(BOUNDED_STALENESS, expire and age >= expire - JOURNAL_LAG, problem)
        self.truth.expired.add(expired)
        self.truth.touch_peer(viewer, peer, now)
        self.history.note(replica.name, f"{peer} expired")

    # -- messages ----------------------------------------------------------------------------------------

    def delivered(self, parcel, response):
        """Record an answer that arrived at a replica. The dialled address identifies the link."""
        replica = self.replicas[parcel.target]
        peer = self.truth.dialled(replica.cluster.name, parcel.dialled)
        if peer is None or peer == replica.cluster.name:
            return
        way = parcel.target, peer
        if parcel.method == HEARTBEAT_METHOD:
            try:
                asked = self._asked.get((*way, decode_heartbeat(parcel.message)))
            except PeerProtocolError:
                return
            if asked is None:
                return  # no heartbeat with this number was sent
            self._answered[way] = replica.loop.time()
            self._alive[way] = asked
            if way in self._recognised:
                self._last_alive[way], self._last_alive_wall[way] = asked
        elif response is not None:
            if way in self._bytes:
                self._bytes[way][0] += len(parcel.message)
            self._revision(parcel.target, peer, response)

    def sent(self, parcel):
        replica = self.replicas[parcel.source]
        peer = self.truth.dialled(replica.cluster.name, parcel.dialled)
        if parcel.answer or peer is None:
            return
        way = parcel.source, peer
        if parcel.method == HEARTBEAT_METHOD:
            key = *way, decode_heartbeat(parcel.message)
            self._asked[key] = replica.loop.time(), replica.clock.time()
        elif way in self._bytes:
            self._bytes[way][1] += len(parcel.message)

    def _revision(self, viewer, peer, response):
        epoch, slash, revision = response.system_version.rpartition("/")
        if slash:
            key = viewer, epoch, response.type_url
            before, self._revisions[key] = self._revisions.get(key, 0), int(revision)
            problem = f"{viewer} got revision {revision} from {peer} after revision {before}"
            self.check(MONOTONIC, int(revision) >= before, problem)

    # -- time passes -------------------------------------------------------------------------------------

    def look(self, now):
        """Check that the state of each peer matches the time since its last answer."""
        for replica in self.replicas.values():
            if replica.running and now - max(replica.disturbed_at, replica.skewed_at) > SLACK:
                for peer in sorted(self.truth.links[replica.cluster.name]):
                    self._look(now, replica, peer)

    def _look(self, now, replica, peer):
        way, key = (replica.name, peer), gateway_key(peer)
        importer, table = replica.peerd.federation._importer, replica.peerd.federation.table
        alive_at = self._last_alive.get(way)
        if key not in importer._peers or key not in table._rows or alive_at is None:
            return
        if alive_at - JOURNAL_LAG < replica.skewed_at:
            return  # Ages use the wall clock, so they mean nothing after the clock was set.
        silent = now - alive_at
        freshness, state = importer.freshness(key), table.state(key)
        fine = silent <= STALE_AFTER + SLACK or freshness is not Freshness.FRESH
        self.check(BOUNDED_STALENESS, fine, f"{replica.name} trusts {peer}, silent for {silent:.0f} s")
        silence = now - max(self._answered[way], self._opened.get(way, 0.0), replica.disturbed_at)
        if silence > STALE_AFTER + SLACK and state in {PeerState.LIVE, PeerState.SYNCING}:
            problem = f"{replica.name} shows {peer} as {state.value} after {silence:.0f} s of silence"
            raise Violation(BOUNDED_STALENESS, problem)
        expire = self.truth.expiry.get((replica.cluster.name, peer), 0)
        # Expiry can be late for three reasons. A silent connection is kept for 45 s, and imports do not
        # expire while it is open. After a pause, a replica may reconnect before it checks the age of its
        # imports. A replica that has lost its disk cannot know their age.
        due = max(alive_at + expire, replica.disturbed_at) + STALE_AFTER + SLACK
        if expire and now > due and freshness is not Freshness.EXPIRED and importer.has_heartbeat(key):
            raise Violation(BOUNDED_STALENESS, f"{replica.name}: {peer} is not expired after {silent:.0f} s")


def _was_sent(exported, exporters, imported, since):
    """Return whether *imported* equals the exports of one of the *exporters*, at time *since* or later."""
    for exporter, near in product(exporters, (True, False)):
        sent = exported.get((exporter.name, near), [])
        ends = [at for at, _ in sent[1:]] + [float("inf")]
        if any(imported == each and end >= since - 1 for (_, each), end in zip(sent, ends, strict=True)):
            return True
    return False


def peer_of(key):
    return key.name.removeprefix("peer-")
