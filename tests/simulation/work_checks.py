"""Checks that peerd does no unnecessary work (the guarantee "No work for nothing").

The checks count five kinds of work: changes passed to derivation, disk writes, messages to clients, ended
streams, and searches of the change log. When all clients are up to date, the checks wake each ztunnel stream
twice. The second wake-up must not search for changes again.
"""

import re
from unittest import mock

import msgspec

from peerd.limits import PEER_CHANGES, PEER_REASON_CHARACTERS, hits
from peerd.model.changes import PeerChange
from peerd.model.resource import ADDRESS, PEER_INFO
from peerd.peering.core.session import PeerEvent
from peerd.xds.core.server import DeltaServer
from peerd.xds.core.subscription import State, Subscription
from tests.simulation.checks import Checks, forget, watch_calls
from tests.simulation.guarantees import NO_WORK

_HEARTBEAT, _HEARTBEATS_APART = "heartbeat", 10.0
_NOTHING = object()
_SHARED = re.compile(r"-0-\d+(-\d+)?$")  # the nonce of the shared response for clients without resources
_FAR = (PEER_CHANGES, PEER_REASON_CHARACTERS)  # limits that the simulation should never reach


class WorkChecks(Checks):
    def __init__(self, *run):
        super().__init__(*run)
        self._views = {}  # by replica and Gateway: the last view that was passed to derivation
        self._written = {}  # by replica, group and name
        self._removed = {}  # by receiver, sender and type: names that are gone
        self.begin()

    def begin(self):
        """From now on, fail if one of the limits in `_FAR` is reached."""
        self._hits = [hits(each) for each in _FAR]

    def _check(self, holds, problem):
        self.check(NO_WORK, holds, problem)

    def quiet(self):
        """Check that woken streams notice at once that there is nothing to send."""
        self._check([hits(each) for each in _FAR] == self._hits, "a limit counted an unexpected hit")
        looked = []
        passes, frames = Subscription.passes, DeltaServer._frames

        def see_passes(subscription, revision):
            looked.append(subscription)
            return passes(subscription, revision)

        def see_frames(machine, subscription, now):
            looked.append(subscription)
            return frames(machine, subscription, now)

        with (
            mock.patch.object(Subscription, "passes", see_passes),
            mock.patch.object(DeltaServer, "_frames", see_frames),
        ):
            for replica in self.replicas.values():
                for stream in replica.peerd.ads._streams:
                    if any(each.replies.outstanding for each in stream.machine._ordered):
                        continue  # a response may be waiting for the client's ACK
                    if any(each.state is not State.LIVE for each in stream.machine._ordered):
                        continue  # a client has just connected, and its workloads wait for policies
                    for _ in range(2):
                        looked.clear()
                        response = stream.machine.next(replica.loop.time())
                    problem = f"{replica.name} searched {len(looked)} subscriptions of an idle stream"
                    self._check(response is None and not looked, problem)

    # -- what ztunnels and peers are sent ----------------------------------------------------------------

    def before(self, client, response):
        held = client.versions(response.type_url)
        if client.connected_since < 0:
            if not held and not client.on_demand:
                problem = f"{client.name} has no resources but missed the shared response: {response.nonce}"
                self._check(_SHARED.search(response.nonce), problem)
            return
        problem = f"{client.name} was sent an empty response {response.nonce}"
        self._check(response.resources or response.removed, problem)
        # Only on-demand streams are checked. A wildcard stream may get an unchanged resource again, because
        # the change log does not know the contents of resources.
        if client.on_demand and response.type_url == ADDRESS:
            again = {each.name for each in response.resources if held.get(each.name) == each.version}
            # A resource that the client asked for again may arrive twice.
            wanted = {name for name in again if client.asked[name]}
            client.asked.subtract(wanted)
            again -= wanted
            self._check(not again, f"{client.name} got unchanged resources again: {sorted(again)}")

    def delivered(self, parcel, response):
        gone = self._removed.setdefault((parcel.target, parcel.source, response.type_url), set())
        gone.difference_update(each.name for each in response.resources)
        again = gone.intersection(response.removed)
        self._check(not again, f"{parcel.source} sent {parcel.target} these removals twice: {sorted(again)}")
        gone.update(response.removed)

    # -- what a peerd does within itself -----------------------------------------------------------------

    def watch(self, replica, peerd, guard):
        forget(replica.name, self._views, self._written, self._removed)
        for key in [key for key in self._removed if key[1] == replica.name]:
            del self._removed[key]
        federation, log = peerd.federation, peerd.federation._journal._log
        dialled = {}

        def has_another_ca(key):
            """A link without a pin must see the new CA at its address, or we would refuse that peer."""
            shown = federation._importer._peers[key].certificate
            present = {each.cluster.certificate().issuer_key_sha256 for each in self.replicas.values()}
            return shown is not None and shown.issuer not in present

        def see_fire(key, event, error=""):
            connections = federation._connections
            if event in {PeerEvent.OPENED, PeerEvent.CHANGED} and connections is not None:
                hello = connections.dialer.parts.hello
                way = connections.dialer._remotes[key], hello.segment, hello.network
                before, dialled[key] = dialled.get(key), way
                if event is PeerEvent.CHANGED:
                    problem = f"{replica.name} dialled {key} again although nothing was edited"
                    guard(self._check, before != way or has_another_ca(key), problem)
            if event is PeerEvent.OPENED:
                forget(replica.name, self._removed)
            if event is PeerEvent.REFUSED:
                # After a cluster changes its id, peerd syncs again and may write the same PeerInfo again.
                self._written.pop((replica.name, str(key), f"{PEER_INFO}\x00self"), None)

        def see_put(group, name, value, *, replaces):
            guard(self._wrote, replica, group, name, value)

        def see_forget(group, _held):
            for key in [key for key in self._written if key[:2] == (replica.name, group)]:
                del self._written[key]

        watch_calls(federation._importer, "_emit", lambda changes: guard(self._emitted, replica, changes))
        watch_calls(federation.table, "fire", see_fire)
        watch_calls(log, "put", see_put)
        watch_calls(log, "delete", lambda group, name: guard(self._wrote, replica, group, name, None))
        watch_calls(log, "forget", see_forget)
        self._watch_names(replica, peerd.ads.interest, guard)

    def _emitted(self, replica, changes):
        for change in changes:
            if isinstance(change, PeerChange):
                place = replica.name, change.peer
                before, self._views[place] = self._views.get(place, _NOTHING), change.view
                problem = f"{replica.name} passed an unchanged view of {change.peer} to derivation"
                self._check(before is None or before != change.view, problem)

    def _wrote(self, replica, group, name, value):
        """Check that a write changes the record. A *value* of None is a deletion."""
        key = replica.name, group, name
        if name == _HEARTBEAT:
            at = msgspec.msgpack.decode(value, type=float) if value is not None else 0.0
            before, self._written[key] = self._written.get(key), at
            early = isinstance(before, float) and 0 <= at - before < _HEARTBEATS_APART
            self._check(not early, f"{replica.name} saved another heartbeat of {group} too soon")
            return
        before, self._written[key] = self._written.get(key, _NOTHING), value
        self._check(before != value, f"{replica.name} wrote {key[1:]} again with the same value")

    def _watch_names(self, replica, interest, guard):
        publish = interest.publish

        def see_publish(type_url, changes):
            walked = []

            def walking():
                for each in changes:
                    walked.append(each)
                    yield each

            anybody = len(interest)
            publish(type_url, walking())
            problem = f"{replica.name} scanned changes although no stream subscribes to single names"
            guard(self._check, anybody or not walked, problem)

        interest.publish = see_publish
