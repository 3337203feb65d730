"""Compares what ztunnels receive with the truth (docs/reference/guarantees.md)."""

from peerd.model.address import Service, Workload
from peerd.model.resource import ADDRESS
from tests.simulation.checks import Checks, watch_calls
from tests.simulation.guarantees import ISOLATION, NO_PHANTOM_DELETE, NOTHING_TWICE, POLICIES_FIRST, RESTART

_LOCAL_BOUND = 2.0  # seconds within which a ztunnel must get a local change, even if peers fail


class ClientChecks(Checks):
    def __init__(self, *run):
        super().__init__(*run)
        self._expected = []  # (time, cluster, Pod, whether the Pod is present)
        self._published = {}  # by replica and address name: when its last change was published

    def watch(self, replica, peerd, _guard):
        def publishing(_revision, window, *_):
            if replica.peerd is peerd:  # what a peerd loads before it is ready is no change
                for change in window.published:
                    self._published[replica.name, change.name] = replica.loop.time()

        watch_calls(peerd.store.collection(ADDRESS), "publish", publishing)

    # -- responses ---------------------------------------------------------------------------------------

    def before(self, client, response):
        if response.type_url != ADDRESS:
            return
        held = client.versions(ADDRESS)
        if client.connected_since < 0 and held and not client.on_demand:
            again = [each.name for each in response.resources if held.get(each.name) == each.version]
            again = [name for name in again if not self._changed_during_resume(client, name)]
            self.check(NOTHING_TWICE, not again, f"{client.name} got known versions after a resume: {again}")
        if not self.armed:
            return
        for name in response.removed:
            if name in held:
                self._removed(client, name)
        for resource in response.resources:
            if resource.name in held and held[resource.name] != resource.version:
                self._changed(client, resource.name)

    def after(self, client, response):
        names = [each.name for each in response.resources]
        kind = response.type_url.rpartition(".")[2]
        self.history.note(client.name, f"{kind} +{names} -{list(response.removed)}")
        if response.type_url == ADDRESS:
            records = [client.addresses[name] for name in names]
        else:
            records = list(client.addresses.values()) if response.removed else []
        missing = {
            record.uid: unknown
            for record in records
            if isinstance(record, Workload)
            and (unknown := set(record.authorization_policies) - client.policies.keys())
        }
        self.check(POLICIES_FIRST, not missing, f"{client.name} lacks policies of its workloads: {missing}")

    def _removed(self, client, name):
        key = self._key(client, name)
        fine = (
            key is None
            or self.truth.absent_since(self.quiet_at, *key)
            or self._given_up(client, key)
            # The client moved to a replica that does not know that Pod yet.
            or (key[0] == "pod" and not self.replicas[client.at].knows("Pod", key[-1]))
        )
        self.check(NO_PHANTOM_DELETE, fine, f"{client.name} got a removal of {name}, which still exists")

    def _changed(self, client, name):
        record = client.addresses.get(name)
        if not isinstance(record, Service) or self._lagged(client) or self._began_poor(client):
            return
        if record.name in self.truth.steered:
            return  # it loses and regains its preference as clusters fail
        fine = self.truth.touched_since(client.cluster, record.name, self.quiet_at) or self._given_up(
            client, ("global", client.cluster, record.name)
        )
        self.check(RESTART, fine, f"{client.name} got an update of {name}, which did not change")

    # -- what is not promised ----------------------------------------------------------------------------

    def _changed_during_resume(self, client, name):
        """Whether *name* changed after the client connected. peerd compares a client's versions only once."""
        return self._published.get((client.at, name), -1.0) >= client.opened_at

    def _lagged(self, client):
        """Whether the client's peerd crashed before saving its last imports (decision D22)."""
        return any(replica.lagged_at > self.quiet_at for replica in self._replicas_of(client))

    def _began_poor(self, client):
        """Whether the client started after its peerd lost its state, so neither has the old resources."""
        replicas = self._replicas_of(client)
        return any(client.born > at > self.quiet_at for replica in replicas for at in replica.forgot)

    def _given_up(self, client, key):
        """Whether peerd has stopped waiting for a peer that has been silent since peerd lost its disk."""
        if key[0] not in {"global", "endpoints", "flat"}:
            return False
        cluster, given_up = client.cluster, False
        peers = self.truth.exporters(cluster, key[2]) if key[0] == "global" else [key[2]]
        for replica in self._replicas_of(client):
            if replica.forgot_at <= self.quiet_at:
                continue
            now = replica.loop.time()
            for peer in peers:
                wait = self.truth.expiry.get((cluster, peer), 0)
                # peerd waits by the wall clock, so a jump of that clock may end the wait at any time.
                over = now - replica.forgot_at >= wait or replica.skewed_at > replica.forgot_at
                if wait and over:
                    given_up = True
                    self.truth.touch_peer(cluster, peer, now)
        return given_up

    def _replicas_of(self, client):
        return [each for each in self.replicas.values() if each.cluster.name == client.cluster]

    def _key(self, client, name):
        """Return the key under which `Truth.absent_since` knows a resource."""
        viewer = client.cluster
        record = client.addresses.get(name)
        if isinstance(record, Service):
            if record.hostname.endswith(".svc.cluster.local"):
                return ("local", viewer, record.name)
            return ("global", viewer, record.name, record.hostname.split(".", 2)[2])
        if "/weighted/" in name:
            return None  # copies come and go with the shares
        if name.startswith("autogen."):
            _, peer, _, service, _ = name.split(".")
            return ("endpoints", viewer, peer, service)
        if name.startswith("NetworkGateway/"):
            owner = self.truth.owners.get(name.split("/")[-2])
            return None if owner is None else ("link", viewer, owner)
        if name.startswith("autogenflat."):
            _, peer, _, pod, _ = name.split(".")
            return ("flat", viewer, peer, pod)
        if "//Pod/" in name:
            return ("pod", viewer, name.rpartition("/")[2])
        return None

    # -- time passes -------------------------------------------------------------------------------------

    def expect(self, cluster, pod, *, present, now):
        """Record that a Pod was created or deleted. The ztunnels of its cluster must get this change soon."""
        self._expected.append((now, cluster, pod, present))

    def look(self, now, clients):
        due = [each for each in self._expected if now - each[0] > _LOCAL_BOUND]
        if not due:
            return
        self._expected = [each for each in self._expected if now - each[0] <= _LOCAL_BOUND]
        latest = {(cluster, pod): (since, present) for since, cluster, pod, present in due}
        newer = {(cluster, pod) for _, cluster, pod, _ in self._expected}
        for (cluster, pod), (since, present) in latest.items():
            for client in clients:
                if (
                    client.cluster != cluster
                    or (cluster, pod) in newer
                    or not self.undisturbed(client, since)
                ):
                    continue
                if client.rests or client.rested_at >= since:
                    continue
                self.check(
                    ISOLATION,
                    (f"{cluster}//Pod/shop/{pod}" in client.addresses) is present,
                    f"{client.name} does not know after {_LOCAL_BOUND} s that Pod {pod} is"
                    f" {'there' if present else 'gone'}",
                )
