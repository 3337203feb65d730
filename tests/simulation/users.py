"""Actions of users and operators. Each action changes objects and updates the truth (truth.py)."""

from peerd.model.keys import IMPORTERS, NETWORK
from tests.simulation.replica import gateway_key
from tests.simulation.truth import GLOBAL, SEGMENT, TAKEOVER, Service
from tests.support.builders.kube_objects import kube_object
from tests.support.rigs import clusters as objects

_LABELS = {
    SEGMENT: {"solo.io/service-scope": "segment"},
    GLOBAL: {"solo.io/service-scope": "global"},
    TAKEOVER: {"istio.io/global": "true"},
}


class Users:
    """The actions of all users with write access to a cluster. Each world inherits from this class."""

    def __init__(self, truth):
        self.truth = truth
        self._addresses = self._pods = 0
        self.mirrors = {}  # for each cluster that has a link to itself: the peer that the link should lead to
        self.inherited = set()  # clusters whose old address now belongs to another cluster
        self.inherited_at = -1.0  # when the last link to such an old address was corrected
        self.moved_at = {}  # by cluster: when its gateway last got another address
        self._dead = {}  # by viewer and peer: addresses at which nobody answers
        self.pins = {}  # by peer: the key of the CA to which its links are pinned
        self._admit_all = (
            set()
        )  # the clusters that are called without a link back; the others have the default

    # -- Services ----------------------------------------------------------------------------------------

    def put_service(self, cluster, name, scope):
        service = self.truth.services[cluster].setdefault(name, Service(name))
        service.scope = scope
        self.next_generation(cluster, name)

    def next_generation(self, cluster, name):
        """Write a Service again, with a new port number."""
        service = self.truth.services[cluster][name]
        service.generation = self.truth.generations[name] = self.truth.generations.get(name, 0) + 1
        self.note(cluster, f"write Service {name}: {service.scope}, generation {service.generation}")
        self._write_service(cluster, service, _LABELS.get(service.scope, {}))
        self.truth.touch(cluster, [name], self.loop.time())

    def _write_service(self, cluster, service, labels):
        name, ports = service.name, self._ports(service)
        steering = self.truth.steering.get((cluster, name))
        annotations = steering and {
            "peering.peerd.io/weights": ",".join(f"{each}={n}" for each, n in steering.weights.items()),
            "peering.peerd.io/failover": ",".join(steering.failover),
            "peering.peerd.io/min-ready": str(steering.min_ready),
        }
        self.clusters[cluster].apply(objects.service(name, labels, ports=ports, annotations=annotations))

    def _ports(self, service):
        return 80, 8000 + service.generation

    def steer(self, cluster, name, steering):
        self.truth.steering[cluster, name] = steering
        self.truth.steered.add(name)
        self.note(cluster, f"annotate Service {name}: {steering}")
        self.next_generation(cluster, name)

    def delete_service(self, cluster, name):
        for pod in list(self.truth.services[cluster][name].pods):
            self._delete_pod(cluster, name, pod)
        del self.truth.services[cluster][name]
        self.note(cluster, f"delete Service {name}")
        self.clusters[cluster].apply(objects.gone("Service", "shop", name))
        self.truth.touch(cluster, [name], self.loop.time())

    def scale(self, cluster, name, count):
        pods = self.truth.services[cluster][name].pods
        self.note(cluster, f"scale {name} from {len(pods)} to {count}")
        while len(pods) > count:
            self._delete_pod(cluster, name, pods[0])
        while len(pods) < count:
            self._create_pod(cluster, name)
        self.truth.touch(cluster, [name], self.loop.time())

    def _create_pod(self, cluster, name):
        self._pods += 1
        pod, now = f"{name}-{self._pods}", self.loop.time()
        self.truth.services[cluster][name].pods.append(pod)
        ip = f"10.{list(self.clusters).index(cluster) + 1}.{self._pods // 250}.{self._pods % 250 + 1}"
        self._start_pod(cluster, name, pod, ip)
        self.truth.pods[cluster, ip] = pod
        self.fabric.pods[ip] = cluster, f"spiffe://cluster.local/ns/shop/sa/{name}-{cluster}"
        self.truth.pod_created(cluster, pod, now)
        self.validators.pod_created(cluster, pod, now)

    def _start_pod(self, cluster, name, pod, ip):
        self.clusters[cluster].apply(objects.pod(pod, name, ip, node="node-1", account=f"{name}-{cluster}"))

    def _delete_pod(self, cluster, name, pod):
        now = self.loop.time()
        self.truth.services[cluster][name].pods.remove(pod)
        self.clusters[cluster].apply(objects.gone("Pod", "shop", pod))
        self.truth.pod_deleted(cluster, pod, now)
        for (where, address), owner in self.truth.pods.items():
            if (where, owner) == (cluster, pod):
                self.validators.pod_deleted(cluster, pod, address, now)
                del self.fabric.pods[address]

    # -- policies ----------------------------------------------------------------------------------------

    def put_policy(self, cluster, app):
        self.truth.policies[cluster].add(app)
        self.truth.look(self.loop.time())
        self.note(cluster, f"put policy for {app}")
        spec = {
            "selector": {"matchLabels": {"app": app}},
            "action": "DENY",
            "rules": [{"from": [{"source": {"namespaces": ["evil"]}}]}],
        }
        metadata = {"name": f"deny-{app}", "namespace": "shop"}
        self.clusters[cluster].apply(objects.put("AuthorizationPolicy", {"metadata": metadata, "spec": spec}))

    def delete_policy(self, cluster, app):
        self.truth.policies[cluster].discard(app)
        self.truth.look(self.loop.time())
        self.note(cluster, f"delete policy for {app}")
        self.clusters[cluster].apply(objects.gone("AuthorizationPolicy", "shop", f"deny-{app}"))

    # -- links -------------------------------------------------------------------------------------------

    def link(self, viewer, peer, expire_after):
        self.note(viewer, f"link {peer}, expiry {expire_after} s")
        self.truth.links[viewer].add(peer)
        for replica in self.clusters[viewer].replicas:
            self.truth.expired.discard((viewer, peer, replica.name))
        self.truth.expiry[viewer, peer] = expire_after
        self._write_gateway(viewer, peer)
        self.truth.touch_peer(viewer, peer, self.loop.time())
        self.loop.call_soon(self._admit_one_way_links)  # the link back may follow at once

    def _admit_one_way_links(self):
        """These users replace CAs without a proof, which no entry in `linked-from` would follow."""
        links = self.truth.links
        for cluster in self.clusters:
            if links[cluster] and any(
                cluster in links[each] for each in self.clusters.keys() - links[cluster]
            ):
                self.admit_everybody(cluster)

    def admit_everybody(self, cluster):
        if cluster not in self._admit_all:
            self._admit_all.add(cluster)
            self.note(cluster, "it admits every cluster")
            self._put_system(cluster)

    def unlink(self, viewer, peer):
        self.note(viewer, f"unlink {peer}")
        self.admit_everybody(viewer)
        self.truth.links[viewer].discard(peer)
        self.clusters[viewer].apply(objects.gone("Gateway", "istio-system", gateway_key(peer).name))
        self.truth.touch_peer(viewer, peer, self.loop.time())

    def reroute(self, peer):
        """Write the current address and network of *peer* into every Gateway for that peer."""
        if peer in self.inherited:
            self.inherited.discard(peer)
            self.inherited_at = self.loop.time()
        for viewer in self.clusters:
            if peer in self.truth.links[viewer]:
                self._edit_gateway(viewer, peer, f"its Gateway to {peer} is brought up to date")

    def lengthen(self, viewer, peer, count, *, silent):
        """In the Gateway for *peer*, put *count* unused addresses before the correct address.

        With *silent*, connections to these addresses hang instead of being refused.
        """
        self._dead[viewer, peer] = dead = tuple(self.new_address(peer) for _ in range(count))
        if silent:
            self.fabric.silent.update(dead)
        self._edit_gateway(viewer, peer, f"its Gateway to {peer} names {count} dead addresses")

    def drain(self, viewer, peer, weight):
        """Set the draining weight on the Gateway for *peer*. The peer's traffic drops by *weight* % (D47)."""
        self.truth.draining[viewer, peer] = int(weight)
        (self.truth.drained.discard if weight == "0" else self.truth.drained.add)((viewer, peer))
        self._edit_gateway(viewer, peer, f"it drains {peer} by {weight} %")

    def mirror(self, viewer, peer, *, says_so):
        """Point the Gateway for *peer* at *viewer* itself.

        With *says_so*, the Gateway's labels name *viewer* too.
        """
        self.mirrors[viewer] = peer, says_so
        self.admit_everybody(viewer)
        note = f"its Gateway to {peer} leads to itself{', and says so' if says_so else ''}"
        self._edit_gateway(viewer, peer, note)

    def unmirror(self, viewer):
        peer, _ = self.mirrors.pop(viewer)
        if peer in self.truth.links[viewer]:
            self._edit_gateway(viewer, peer, f"its Gateway to {peer} is correct again")

    def _edit_gateway(self, viewer, peer, note):
        self.note(viewer, note)
        self._write_gateway(viewer, peer)
        self.truth.rerouted(viewer, peer, self.loop.time())

    def _write_gateway(self, viewer, peer):
        network, address, cluster = self.clusters[peer].network, self.clusters[peer].address, peer
        mirrored, says_so = self.mirrors.get(viewer, ("", False))
        if mirrored == peer:
            address, cluster = self.clusters[viewer].address, viewer if says_so else ""
            network = self.clusters[viewer].network if says_so else ""
        expiry = str(self.truth.expiry[viewer, peer])
        gateway = objects.remote_gateway(
            gateway_key(peer).name,
            network,
            *self._dead.get((viewer, peer), ()),
            address,
            labels={"topology.istio.io/cluster": cluster} if cluster else {},
            annotations={
                **({"peering.peerd.io/expire-after": expiry} if expiry else {}),
                **({"peering.peerd.io/issuer-sha256": self.pins[peer]} if peer in self.pins else {}),
                "solo.io/draining-weight": str(self.truth.draining.get((viewer, peer), "")),
            },
        )
        self.clusters[viewer].apply(gateway)

    # -- addresses, networks, segments -------------------------------------------------------------------

    def new_address(self, cluster):
        self._addresses += 1
        address = f"192.0.{2 + self._addresses // 250}.{self._addresses % 250 + 1}"
        self.truth.owners[address] = cluster
        return address

    def move(self, cluster):
        self.moved_at[cluster] = self.loop.time()
        self.clusters[cluster].move(self.new_address(cluster))
        self.note(cluster, f"its gateway moves to {self.clusters[cluster].address}")
        for replica in self.clusters[cluster].replicas:
            for connection in self.fabric.of(replica.name):
                if connection.server == replica.name and connection.client in self.replicas:
                    connection.drop()

    def inherit(self, cluster, address):
        """Give the cluster's gateway an additional address, which belonged to another cluster before."""
        self.note(cluster, f"its gateway is reached at {address}, too")
        self.inherited.add(self.truth.owners[address])
        self.truth.heirs[address] = cluster
        self.clusters[cluster].inherit(address)

    def relabel(self, cluster, network=""):
        """Move the cluster to *network*, by default to a network that no other cluster uses."""
        target = self.clusters[cluster]
        own = f"{cluster}-net2" if target.network == f"{cluster}-net" else f"{cluster}-net"
        target.network = network or own
        self.note(cluster, f"its network is {target.network}")
        self._write_system(cluster)

    def join(self, cluster, segment):
        """Move the cluster to *segment*. An empty name means the default segment.

        The cluster's own global names get another domain. The cluster may also import different names.
        """
        self.truth.segments[cluster] = segment
        self.note(cluster, f"its segment is {segment or 'the default one'}")
        if segment:
            metadata = {"name": segment, "namespace": "istio-system"}
            tree = {"metadata": metadata, "spec": {"domain": self.truth.domain(cluster)}}
            for each in self.clusters.values():  # without the Segment, a cluster refuses names in this domain
                each.apply(objects.put("Segment", tree))
        self._write_system(cluster)

    def _put_system(self, cluster):
        segment = self.truth.segments[cluster]
        labels = {NETWORK: self.clusters[cluster].network} | (
            {"admin.solo.io/segment": segment} if segment else {}
        )
        annotations = {IMPORTERS.name: "*"} if cluster in self._admit_all else None
        tree = kube_object("Namespace", "istio-system", labels=labels, annotations=annotations)
        self.clusters[cluster].apply(objects.put("Namespace", tree))

    def _write_system(self, cluster):
        """Write the system Namespace, which sets network and segment. All exports of the cluster change."""
        now = self.clusters[cluster].placed_at = self.loop.time()
        self._put_system(cluster)
        for viewer in self.clusters:
            if viewer == cluster or cluster in self.truth.links[viewer]:
                self.truth.rerouted(viewer, cluster, now)
        for peer in self.truth.links[cluster]:  # the cluster may now import different names from its peers
            self.truth.rerouted(cluster, peer, now)
