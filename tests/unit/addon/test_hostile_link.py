"""In mode addon, a further link and its peer say anything. The other mirrors, and all that is ours, stay.

West is behind a gateway, and north on our network. PEERD_TEST_HOSTILE_SEEDS says how many seeds run.
"""

import os
from collections import Counter
from contextlib import suppress
from random import Random

import pytest
from msgspec.structs import asdict

from peerd.addon.mirror_server.manifests import manifest as mirrored_tree
from peerd.addon.mirror_server.store import stored
from peerd.api.istio import workload_pb2
from peerd.api.peering.v1 import peering_pb2 as pb
from peerd.model.address import parse_ip
from peerd.model.changes import IstiodChange
from peerd.model.federation import RemotePeer
from peerd.model.identity import PeerRefusedError
from peerd.model.keys import CLUSTER, NETWORK
from peerd.model.kube.meta import ObjectKey
from peerd.model.mirror import NO_PORT
from peerd.model.mode import RunMode
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE, PEER_INFO
from peerd.peering.core.importer import Importer
from peerd.peering.core.subscription import Put
from peerd.peering.core.validation import LocalCluster, PeerIsSelfError
from tests.support.builders.random_messages import mutate
from tests.support.oracles.through_istiod import SAFE
from tests.support.rigs.addon import BY_RULE, HTTP, IN_MESH, for_envoys, for_ztunnels
from tests.support.rigs.clusters import Cluster, gone, namespace, pod, remote_gateway, service, system
from tests.support.rigs.hop import hop_of_addon
from tests.support.rigs.routing import notes
from tests.unit.derive.builders import manifest

SEEDS = int(os.environ.get("PEERD_TEST_HOSTILE_SEEDS", "100"))
LINK = ObjectKey("istio-system", "a-late-link")  # sorts first by name, but is the newest
SHARED, HONEST = ("cart", "mail", "web"), {"west": "west-net", "north": "flat"}
OUR_POD, OUR_SERVICE, OUR_VM, OUR_ENTRY = "10.1.0.1", "10.96.55.5", "10.50.0.3", "10.50.0.4"
TAKEN = (OUR_POD, OUR_SERVICE, OUR_VM, OUR_ENTRY, "10.5.0.1")  # the last is a Pod of north
NETWORKS = ("evil-net", "flat") * 3 + ("west-net", "peerd.west", "peerd-healthy.west", "peerd-hop.west")
IDENTITIES = [f"spiffe://cluster.local/ns/{space}/sa/x" for space in ("shop", "bank", "istio-system")]
WORDS = {
    "": ("", "a", "shop", "bank", "istio-system", "west", "a/b", "ü", "a\n", "a" * 63, "a" * 20_000),
    "network": NETWORKS,
    "value": (*TAKEN, "198.51.100.4", "db.shop.svc.cluster.local"),
    "identities": IDENTITIES,
    "bridge": IDENTITIES,
    "waypoint": ("shop/wp", "istio-system/west"),
    "distribution": ("Any", "PreferClose", "PreferNetwork"),
    "created": ("1970-01-01T00:00:00Z",),
    "failover": ("evil", "evil,west"),
    "weights": ("evil=100", "evil=99,west=1"),
    "min_ready": ("100",),
    "ip_family": ("IPv4", "IPv6"),
    "aliases": ("db.shop.svc.cluster.local", "bank.example.com"),
    "closed": [f"{name}.shop.{to}" for name in SHARED for to in ("mesh.internal", "svc.cluster.local")],
    "services": [f"shop/{name}.shop.mesh.internal" for name in (*SHARED, "db")],
}


def our_cluster(*more):
    """We have Pods for web, and for db, which is not shared."""
    services, old = [service(name, BY_RULE, ports=(HTTP,)) for name in SHARED], "2020-01-01T00:00:00Z"
    ports = [{"name": "http", "number": 80, "protocol": "HTTP"}]
    bank = {"hosts": ["bank.example.com"], "addresses": [OUR_ENTRY], "ports": ports}
    objects = [
        *(system("flat"), IstiodChange(SAFE), namespace("shop", IN_MESH), namespace("bank", IN_MESH)),
        *(service("db", ports=(HTTP,), clusterIP=OUR_SERVICE), pod("db", "db", OUR_POD)),
        pod("web", "web", "10.1.0.2"),
        manifest("WorkloadEntry", "vm", {"address": OUR_VM}, namespace="bank", created=old),
        manifest("ServiceEntry", "bank", bank, namespace="bank", created=old),
    ]
    east = Cluster("east", [*objects, *services, *more], mode=RunMode.ADDON)
    east.violations = list  # these rules are for ztunnels that peerd serves
    for name, network in HONEST.items():
        apps = SHARED if name == "west" else SHARED[1:]
        pods = [pod(app, app, f"10.{len(name)}.0.{n + 1}") for n, app in enumerate(apps)]
        east.apply([remote_gateway(name, network, f"198.51.100.{len(name)}", labels={CLUSTER: name})])
        east.pull(name, Cluster(name, [system(network), *services[-len(apps) :], *pods]))
    return east


def messages(random, cluster, network):
    """Yield the type, name and message of valid resources."""
    gateway = {"type": "IPAddress", "value": "192.0.2.66", "port": 15008}
    info = {"cluster": cluster, "network": network, "trust_domain": "cluster.local", "lineage": "evil"}
    yield PEER_INFO, "self", pb.PeerInfo(**info, addresses=[gateway], sidecar_port=random.choice((0, 15443)))
    for name in random.sample((*SHARED, "db", "new"), 3):
        space = random.choice(("shop",) * 8 + ("bank", "istio-system"))
        hosts = {
            "global_host": f"{name}.{space}.mesh.internal",
            "local_host": f"{name}.{space}.svc.cluster.local",
        }
        summary = pb.Summary(name=name, namespace=space, scope=pb.GLOBAL, takeover=True, **hosts)
        summary.ports.add(number=80, name="http")
        summary.identities.extend(random.choices(IDENTITIES, (8, 1, 1)))
        places = [{"network": network, "healthy": random.choice((1, 3, 1_000_000))}]
        offer = pb.FederatedService(summary=summary, capacity=places, sidecars=random.choice(([], places)))
        yield FEDERATED_SERVICE, f"{space}/{name}", offer
        for number, address in enumerate((random.choice(TAKEN), f"10.66.0.{random.randint(1, 9)}")):
            kind = random.choice(("/Pod", "networking.istio.io/WorkloadEntry"))
            workload = workload_pb2.Workload(
                uid=f"{cluster}/{kind}/{space}/{name}-{number}",
                name=f"{name}-{number}",
                namespace=space,
                cluster_id=cluster,
                network=network,
                addresses=[parse_ip(address)],
                tunnel_protocol=workload_pb2.HBONE,
            )
            workload.services[f"{space}/{summary.global_host}"].ports.add(service_port=80, target_port=80)
            yield ADDRESS, workload.uid, workload


def attack(east, random):
    """Add the link, and import from it. Return the names that were sent, and the changes that undo it."""
    cluster, network = random.choice(("evil",) * 6 + (*HONEST, "east")), random.choice(NETWORKS)
    labels = {CLUSTER: random.choice(("", cluster)), NETWORK: random.choice(("", network, network))}
    # By default, a peer's annotations may move calls between peers while we have no Pod.
    annotations = notes(import_namespaces="shop", allow_steering="false")
    options = {"labels": labels, "annotations": annotations, "created": "2026-06-01T00:00:00Z"}
    changes = [remote_gateway(LINK.name, network, "192.0.2.66", **options)]
    importer = Importer(LocalCluster("east", "istio-system", "east", network="flat"), changes.extend)
    remote = RemotePeer(LINK, *labels.values(), ("192.0.2.66",), 15012, "cluster.local", "mesh", "peerd")
    importer.configure(LINK, remote, 0.0)
    importer.heartbeat(LINK, 1.0)
    sent = set()
    with suppress(PeerRefusedError, PeerIsSelfError):
        for type_url, name, message in messages(random, cluster, network):
            for _ in range(random.choice((0, 0, 1, 2, 5))):
                mutate(message, random, WORDS)
            whole = workload_pb2.Address(workload=message) if type_url == ADDRESS else message
            importer.put(LINK, type_url, [Put(name, "1", whole.SerializeToString())])
            sent.add(name)
    east.apply(changes)
    changes.clear()
    importer.configure(LINK, None, 2.0)
    return sent, [*changes, gone("Gateway", LINK.namespace, LINK.name)]


def of_honest_peers(mirrored, sent):
    """Return their objects. In a name that the newcomer has too, only the number of Pods may change."""
    found = {}
    for (cluster, plural, space, name), record in mirrored.items():
        owner = name.removeprefix("autogen-").replace(".", "-").partition("-")[0]
        if cluster in HONEST and (plural not in {"pods", "endpointslices"} or f"shop/{owner}" not in sent):
            found[cluster, plural, space, name] = record
        elif cluster in HONEST and plural == "endpointslices":
            found[cluster, record.service, "ztunnels"] = record.for_ztunnels
            if record.ports != NO_PORT:
                found[cluster, record.service, "envoys"] = record.ports
    return found


def unshared(east):
    """Return what istiod would send for db and bank, and each record with one of our addresses."""
    ours = [repr(parse_ip(address)) for address in TAKEN[:-1]] + ["db.shop.svc", "bank.example"]
    # istiod names a gateway for our own network too, but no ztunnel uses it.
    texts = (repr(asdict(record) | {"network_gateway": None}) for record in for_ztunnels(east).values())
    records = [text for text in texts if any(each in text for each in ours)]
    return records, for_envoys(east, "db.shop.svc.cluster.local")


@pytest.mark.parametrize("hop", [False, True])
def test_a_further_link_takes_nothing_that_is_not_its_own(hop):
    east = our_cluster(*(hop_of_addon() if hop else ()))
    before, ours, reached = dict(east.mirrored), unshared(east), Counter()
    networks = {each.network for key, each in before.items() if key[1] == "gateways"} - {"west-net", "flat"}
    for seed in range(hop, SEEDS, 2):
        sent, undo = attack(east, Random(seed))
        assert of_honest_peers(east.mirrored, sent) == of_honest_peers(before, sent), seed
        assert unshared(east) == ours, seed
        for key, record in east.mirrored.items():
            if key[0] not in HONEST and key[1] == "gateways":
                assert record.network not in networks, seed
                assert set(record.addresses).isdisjoint(TAKEN[:-1]), seed
            elif key[0] not in HONEST and key[1] == "pods":
                assert key[2] == "shop", seed
                assert set(record.addresses).isdisjoint(TAKEN), seed
                assert len(stored(mirrored_tree(key, record)).text) < 4096, seed
                reached[record.has_node] += 1
        east.apply(undo)
        assert east.mirrored == before, seed
    assert reached.keys() == {False, True}, "the newcomer got Pods both behind a gateway and on our network"
