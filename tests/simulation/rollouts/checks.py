"""The guarantee Local Pods leave, and what weights change in the other checks of mode addon."""

from math import inf

from peerd.model.address import Service, Workload, WorkloadStatus, ip_text
from tests.simulation.addon.checks import IstiodChecks
from tests.simulation.addon.oracle import local_objects, sent_to_proxies, spans
from tests.simulation.guarantees import LOCAL_PODS_LEAVE
from tests.simulation.rollouts.oracle import wanted_shares
from tests.support.oracles.istiod_model.remote_clusters import RemoteCluster

_LEFT_WITHIN = 2.0
_RETRIED_WITHIN = 60.0  # seconds until a failed watch or write has been tried again
_CLOSED_WITHIN = 5.0  # peerd reports a name that stays open for longer
_ENTRIES = "ServiceEntry", "WorkloadEntry"


class RolloutChecks(IstiodChecks):
    def __init__(self, world):
        super().__init__(world)
        self._stopped_at = {}  # by the address of each local Pod that must get no calls
        self._unable_until = {}  # by replica: when it last could not write
        self._api_fault_at = self._names_refused_at = -inf
        self._judged = None
        self._had_waypoint = set()  # clusters and Services

    def local_pod_changed(self, address, *, ready):
        self._stopped_at[address] = inf if ready else self._world.loop.time()

    def routes_edited(self, name):
        """Allow the peer to stand by, as it does until both clusters know that their routes are equal."""
        self._withdrawn |= {route for route in self._allowed if route.name == name}

    def check_local_pods(self, now):
        """A Pod must stay out too, so each write leads to a new check."""
        east = self._world.east
        for replica in east.replicas:
            self._unable_until[replica] = max(self._unable_until.get(replica, 0.0), _unable(replica, now))
            if not replica.api_path.calm:
                self._api_fault_at = now
        if east.refuses("update", "ServiceEntry"):
            self._names_refused_at = now
        writer = min(east.replicas, key=self._unable_until.get)
        latest = now - _LEFT_WITHIN
        due = {address for address, at in self._stopped_at.items() if at < latest}
        state = due, east.api.storage.version
        if not due or self._unable_until[writer] >= latest or state == self._judged:
            return
        self._judged = state
        late = [
            f"{proxies} call {self.truth.pods['east', address]} by {host},"
            f" {now - self._stopped_at[address]:.1f} s after it stopped being ready"
            for proxies, host, address in (*self._of_istiods(due), *_of_gateway(writer))
            if address in due
        ]
        self.check(LOCAL_PODS_LEAVE, not late, f"{writer.name} can write, but {'; '.join(late[:3])}")

    def has_provoked(self, code, now):
        """Return whether a recent fault makes the error *code* a true report."""
        if code == "NameStillOpen":
            unable_until = min(self._unable_until.values(), default=now)
            return now - max(unable_until, self._names_refused_at) <= _CLOSED_WITHIN
        # A random 403 looks like a missing right, and a refusal that is cut off loses its text.
        by_chance = "PolicyKindForbidden", "WriteRefused", "GlobalNameNotWritten"
        return code in by_chance and now - self._api_fault_at <= _CLOSED_WITHIN

    def _of_istiods(self, addresses):
        """Yield the proxies, host and address of endpoints from entries. istiod follows Pods by itself."""
        east = self._world.east
        specs = (tree["spec"] for kind in _ENTRIES for tree in east.api.objects(kind).values())
        if not any(to.get("address") in addresses for spec in specs for to in spec.get("endpoints", [spec])):
            return
        local = local_objects(east, ("Namespace", "Service", *_ENTRIES))
        for istiod in self._world.istiods.values():
            records, envoys = sent_to_proxies(east, local, list(_mirrored_services(istiod)))
            for record in records.values():
                if isinstance(record, Service):
                    for to in envoys.remote(record.hostname, 80, sidecar=False):
                        yield "Envoys", record.hostname, to.partition(":")[0]
                elif isinstance(record, Workload) and record.status is WorkloadStatus.HEALTHY:
                    for to in record.services:
                        yield from (("ztunnels", to.service, ip_text(ip)) for ip in record.addresses)

    def follow_users(self):
        """A small share may be rounded to nothing until the entries have followed an edit."""
        super().follow_users()
        self._had_waypoint |= {(at, name) for name, app in self._world.apps.items() for at in app.waypoints}
        self._withdrawn |= {
            route
            for route in self._allowed
            if self.truth.touched_since(route.here, route.name, self.quiet_at)
            if self._world.apps[route.name].weights or route.is_synthetic
        }

    def _accounts(self, route):
        of_waypoint = {"wp"} if (route.peer, route.name) in self._had_waypoint else set()
        return super()._accounts(route) | of_waypoint

    def _is_wanted(self, route):
        is_shared_name = route.is_synthetic != spans(self.truth, route.here, route.name)
        return route.peer in wanted_shares(self._world, route.name) and (
            is_shared_name or super()._is_wanted(route)
        )

    def _follow_paths(self, now):
        """Mixed names and subsets reach a peer only while our own gateway answers."""
        super()._follow_paths(now)
        if "east" in self._world.fabric.blocked:
            self._shaken.update(self._links())


def _unable(replica, now):
    """Return the time until which a replica is excused from writing."""
    cluster, path = replica.cluster, replica.api_path
    if cluster.api.is_down or path.is_cut or not path.calm:
        return now + _RETRIED_WITHIN
    can_write = has_lease(replica) and not cluster.refuses("delete", "WorkloadEntry")
    return replica.disturbed_at if can_write else now


def has_lease(replica):
    return replica.running and replica.peerd.own_cluster.publishing.lease.remaining() > 0


def _mirrored_services(istiod):
    """Yield each mirror with only its Services, which can select our entries."""
    for key, remote in istiod.served().items():
        namespaces, services = (remote.kinds[plural].objects for plural in ("namespaces", "services"))
        if ("", "istio-system") in namespaces:
            yield RemoteCluster(key, [*namespaces.values(), *services.values()])


def _of_gateway(replica):
    for name, endpoints in replica.gateway["gateway_endpoints"].items():
        for place in endpoints.places if endpoints else ():
            yield from (("our gateways", name, ip_text(to.address)) for to in place.endpoints)
