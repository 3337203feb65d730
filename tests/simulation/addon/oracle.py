"""What an istiod must have in the end. Shares come from the truth, without peerd's derivation."""

from collections import Counter

import msgspec

from peerd.model.address import ip_text
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.model.mirror import WEIGHTS_MIRROR
from tests.simulation.truth import LOCAL, TAKEOVER
from tests.simulation.user_actions import NAMES
from tests.support.oracles.istiod_model import istiod as model
from tests.support.oracles.istiod_model.envoys import Envoys
from tests.support.oracles.istiod_model.remote_clusters import RemoteCluster
from tests.support.oracles.through_istiod import allocated
from tests.support.oracles.ztunnel_choice import Client, RefusedError, Ztunnel
from tests.support.rigs.addon import FLAGS

CALLED_BY_ENVOYS = {name: f"{name}.shop.mesh.internal" for name in NAMES[:-1]}
_READ = ("Namespace", "Node", "Pod", "Service", "Gateway", "ServiceEntry", "WorkloadEntry")


def exported_pods(truth, cluster, name):
    service = truth.services[cluster].get(name)
    return 0 if service is None or service.scope == LOCAL else len(service.pods)


def spans(truth, cluster, name):
    """Return whether the ordinary name may have the endpoints of peers."""
    service = truth.services[cluster].get(name)
    return service is not None and service.scope == TAKEOVER


def is_in_global_name(world, here, exporter, name):
    """Return whether the Pods of *exporter* serve the global name in the cluster *here*."""
    services = world.truth.services
    theirs, ours = services[exporter].get(name), services[here].get(name)
    if theirs is None or theirs.scope == LOCAL:
        return False
    deciding = {exporter: theirs, here: theirs if ours is None or ours.scope == LOCAL else ours}
    strict = (at for at in deciding if world.clusters[at].global_names == "asked")
    return all(deciding[at].scope != TAKEOVER for at in strict)


def stale_mirrors(world, istiod):
    """Yield what differs between the istiod and any replica, and each move that has not ended."""
    peers = [remote for remote in istiod.served().values() if remote.peer in world.clusters]
    linked = sorted(world.truth.links[istiod.cluster.name])
    # A peer that has gone may keep its id, with an empty mirror.
    peers = [
        remote
        for remote in peers
        if remote.peer in linked or any(kind.objects for kind in remote.kinds.values())
    ]
    if sorted(remote.peer for remote in peers) != linked:
        yield f"{istiod.name} serves {sorted(istiod.served())} of {sorted(istiod.remotes)}, not {linked}"
    # Only the replica with the Lease sees refused entries. The other keeps a Service that selects nothing.
    skipped = {*world.clusters, WEIGHTS_MIRROR if istiod.cluster.refusal else ""}
    peers += [remote for remote in istiod.served().values() if remote.peer not in skipped]
    for replica in istiod.cluster.replicas:
        mirrors = replica.peerd.mirrors
        if (settled := [view.cluster for view in mirrors.view().mirrors if view.settled]) != linked:
            yield f"{replica.name} shows only {settled} as settled"
        for remote in peers:
            for plural, kind in remote.kinds.items():
                theirs = {key: int(tree["metadata"]["resourceVersion"]) for key, tree in kind.objects.items()}
                stored = mirrors._store._collections.get((remote.peer, plural))
                ours = {key: item.version for key, item in stored.objects.items()} if stored else {}
                if theirs != ours or not kind.at:
                    yield f"{istiod.name} lags behind {replica.name} in the {plural} of {remote.peer}"


def local_objects(cluster, kinds=_READ):
    return [
        msgspec.convert(tree, KINDS_BY_NAME[kind].type)
        for kind in kinds
        for tree in cluster.api.objects(kind).values()
    ]


def sent_to_proxies(cluster, local, remotes):
    """Return the records that the model of istiod gives to ztunnels, and its `Envoys`."""
    return model(allocated(local), FLAGS, cluster=cluster.name, remotes=remotes), Envoys(local, remotes)


def sent_by(world, istiod):
    cluster = istiod.cluster
    remotes = [
        RemoteCluster(key, [tree for kind in remote.kinds.values() for tree in kind.objects.values()])
        for key, remote in istiod.served().items()
        if remote.peer in world.truth.links[cluster.name]
        or (remote.peer not in world.clusters and remote.kinds["namespaces"].objects)
    ]
    return sent_to_proxies(cluster, local_objects(cluster), remotes)


def wrong_calls(world, istiod):
    """Yield each name whose calls, from a ztunnel or an Envoy, go elsewhere than they should."""
    cluster, (records, envoys) = istiod.cluster, sent_by(world, istiod)
    ztunnel = Ztunnel(records.values())
    for host, name, weights in _expected(world, cluster):
        envoy = Counter({cluster.name: weights[cluster.name]})
        for address, weight in envoys.remote(host, 80, sidecar=False).items():
            envoy[world.fabric.cluster_at(address.rpartition(":")[0])] += weight
        # For a global name, ztunnels get only our network if it has Pods. Envoys get the other
        # networks if something tells them to call it.
        near = Counter({at: weights[at] for at in weights if world.clusters[at].network == cluster.network})
        nearest = near if near and host.endswith(".internal") else weights
        calls = _calls(world, ztunnel, cluster, host, name)
        named = near if host.endswith(".internal") and name not in CALLED_BY_ENVOYS else weights
        for caller, found, right in (("ztunnels", calls, nearest), ("Envoys", envoy, named)):
            if _percent(found) != _percent(right):
                yield f"{istiod.name}: {caller} call {host} at {_percent(found)}, not {_percent(right)}"


def has_pods(world, cluster, lately_lossy):
    """Return for the key of each name whether a Pod gets its calls.

    A path may count as lossy for two minutes after the loss, so names that are called over one are left out.
    """
    return {
        f"shop/{host}": bool(+weights)
        for host, _, weights in _expected(world, cluster)
        if lately_lossy.isdisjoint((+weights).keys() - {cluster.name})
    }


def _expected(world, cluster):
    """Yield each host name, its Service, and the weight of each cluster."""
    truth, here = world.truth, cluster.name
    for name in NAMES:
        ours = Counter({here: len(truth.services[here][name].pods) if name in truth.services[here] else 0})
        peers = +Counter({peer: exported_pods(truth, peer, name) for peer in sorted(truth.links[here])})
        undrained = Counter({peer: pods for peer, pods in peers.items() if (here, peer) not in truth.drained})
        if name in truth.services[here]:  # otherwise it depends on whether peerd ever saw the Service
            everywhere = ours + undrained or peers
            yield f"{name}.shop.svc.cluster.local", name, everywhere if spans(truth, here, name) else ours
        yield f"twin-{name}.shop.svc.cluster.local", name, ours
        ours, undrained, peers = (
            Counter({at: pods[at] for at in pods if is_in_global_name(world, here, at, name)})
            for pods in (ours, undrained, peers)
        )
        peers = undrained or peers
        yield f"{name}.shop.mesh.internal", name, ours if exported_pods(truth, here, name) else peers


def _calls(world, ztunnel, cluster, host, name):
    shares = Counter()
    try:
        targets = ztunnel.request(Client(network=cluster.network, cluster=cluster.name), host, 80)
    except RefusedError:
        return shares
    for target in targets:
        workload = target.workload
        address = (
            workload.addresses[0] if workload.addresses else workload.network_gateway.destination.address
        )
        there = world.fabric.cluster_at(ip_text(address))
        is_accepted = f"spiffe://cluster.local/ns/shop/sa/{name}-{there}" in target.identities
        shares[target.problem or (there if is_accepted else f"a stranger at {ip_text(address)}")] += (
            target.share
        )
    return shares


def _percent(weights):
    return {
        place: round(float(100 * weight / weights.total()))
        for place, weight in sorted(weights.items())
        if weight
    }
