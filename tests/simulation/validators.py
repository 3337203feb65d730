"""The guarantees of docs/reference/guarantees.md as code. The guarantees are checked at each step.

A *quiet moment* is a time when all clients are up to date. The checks look at what users have done (truth.py)
since the last quiet moment. If nobody has changed a name since then, clients must keep that name, whatever
fault happens.
"""

from peerd.model.resource import DELTA_METHOD
from peerd.xds.core.messages import parse_delta_response
from tests.simulation.call_checks import CallChecks
from tests.simulation.client_checks import ClientChecks
from tests.simulation.disk_checks import DiskChecks
from tests.simulation.event_checks import EventChecks
from tests.simulation.gateway_checks import GatewayChecks
from tests.simulation.peer_checks import PeerChecks
from tests.simulation.replica import WRITE_LAG
from tests.simulation.share_checks import ShareChecks
from tests.simulation.work_checks import WorkChecks


class Validators:
    def __init__(self, history, truth, replicas, fabric):
        run = history, truth, replicas
        self._history = history
        self._replicas = replicas
        self.peers = PeerChecks(*run)
        self.clients = ClientChecks(*run)
        self.calls = CallChecks(fabric, *run)
        self.shares = ShareChecks(*run)
        self.gateways = GatewayChecks(*run)
        self.events = EventChecks(*run)
        self.work = WorkChecks(*run)
        self.disks = DiskChecks(*run)

    def quiet(self, now):
        for checks in (self.peers, self.clients, self.calls, self.gateways):
            checks.quiet_at, checks.armed = now, True
        self.work.quiet()

    def watch(self, replica, peerd, guard):
        """Watch a new peerd without changing its behaviour. *guard* runs each check."""
        for checks in (self.peers, self.clients, self.events, self.work, self.disks):
            checks.watch(replica, peerd, guard)

    def ended(self, replica):
        """Record the end of a peerd. Its last imports and heartbeats may not be on disk (decision D22)."""
        now, until = replica.loop.time(), replica.written_until
        if until >= now:
            return
        if self.peers.imported_at.get(replica.name, 0.0) > until:
            replica.lagged_at = now
            if until < now - WRITE_LAG:
                replica.forgot.append(now)  # it may have lost all imports of a peer
        self.peers.ended(replica.name, until)

    def pod_created(self, cluster, pod, now):
        self.clients.expect(cluster, pod, present=True, now=now)

    def pod_deleted(self, cluster, pod, address, now):
        self.gateways.pod_deleted(cluster, address, now)
        self.clients.expect(cluster, pod, present=False, now=now)

    def delivered(self, parcel):
        self._history.deliveries += 1
        if parcel.answer and parcel.source in self._replicas and parcel.target in self._replicas:
            response = parse_delta_response(parcel.message) if parcel.method == DELTA_METHOD else None
            self.peers.delivered(parcel, response)
            if response is not None:
                self.work.delivered(parcel, response)

    def sent(self, parcel):
        if parcel.source in self._replicas and parcel.target in self._replicas:
            self.peers.sent(parcel)

    def before(self, client, response):
        self.clients.before(client, response)
        self.work.before(client, response)

    def after(self, client, response):
        self.clients.after(client, response)
        self.disks.after(client, response)

    def look(self, now, ztunnels, gateways):
        self.clients.look(now, ztunnels)
        self.calls.look(now, ztunnels)
        self.gateways.look(now, gateways)
        self.peers.look(now)
        self.events.look(now)
        self.disks.look(now)
