"""Generated entries of random worlds are valid and correct, and change no other service (D41)."""

import random

import msgspec
import pytest

from peerd.model.address import Service, Workload
from peerd.model.changes import IstiodChange
from peerd.model.generated import GeneratedServiceEntry, IstiodFlags
from peerd.model.kube.core import Service as KubeService
from peerd.model.kube.istio import ServiceEntry
from peerd.model.mode import RunMode
from tests.support.oracles.istiod_webhook import refusals
from tests.support.oracles.through_istiod import Seen, manifests, sent_by_istiod
from tests.support.rigs.addon import FLAGS
from tests.support.rigs.clusters import Cluster, namespace, pod, put, remote_gateway, system

# only a few words, so that objects refer to each other
NAMES = ("a", "b", "c")
SELECTORS = ({"app": "x"}, {"app": "x"}, {"app": "x", "version": "1"}, {"app": "y"})
SCOPES = ("global", "global", "global-only", "segment", "cluster")
PORTS = (
    {"name": "http", "port": 80, "targetPort": 8080},
    {"name": "grpc-api", "port": 81, "targetPort": "grpc"},
    {"name": "tcp-db", "port": 82},
    {"port": 83},
)


def a_service(draw, name):
    # In most cases, use the same ports in all clusters. If the ports differ, the name may have no endpoints.
    ports = [PORTS[NAMES.index(name)]]
    if draw.random() < 0.2:
        ports = draw.sample(PORTS, draw.randint(1, 3))
    labels = {"solo.io/service-scope": draw.choice(SCOPES)} if draw.random() < 0.8 else {}
    return put(
        "Service",
        {
            "metadata": {
                "name": name,
                "namespace": "shop",
                "labels": labels,
                "creationTimestamp": f"2026-01-0{draw.randint(1, 3)}T00:00:00Z",
            },
            "spec": {
                "clusterIP": f"10.96.0.{ord(name)}",
                "selector": draw.choice((*SELECTORS, {})),
                "ports": ports,
            },
        },
    )


def an_entry(draw, name):
    """Return a ServiceEntry of a user, sometimes for a host that peerd also serves."""
    labels = {"solo.io/service-scope": "global"} if draw.random() < 0.5 else {}
    hosts = [f"{name}.example.org", *(["a.shop.mesh.internal"] if draw.random() < 0.1 else [])]
    ports = [
        {"number": 80, "name": "http", "protocol": "HTTP"},
        *([{"number": 82, "name": "db"}] if len(hosts) == 1 else []),
    ]
    return put(
        "ServiceEntry",
        {
            "metadata": {"name": name, "namespace": "shop", "labels": labels},
            "spec": {
                "hosts": hosts,
                "ports": ports,
                "resolution": "STATIC",
                "workloadSelector": {"labels": draw.choice(SELECTORS)},
            },
        },
    )


def some_pods(draw, net):
    return [pod(f"{app}-{net}", app, f"10.{net}.0.{ord(app)}") for app in "xy" if draw.random() < 0.8]


def a_world(draw):
    """Return cluster east (with istiod), the users' objects, and two peers. West may be on east's network."""
    takeover = {"solo.io/service-takeover": "true"} if draw.random() < 0.5 else {}
    own = [
        system("east"),
        namespace("shop", takeover),
        *(a_service(draw, name) for name in NAMES if draw.random() < 0.7),
        *(an_entry(draw, name) for name in ("a", "legacy") if draw.random() < 0.2),
        *some_pods(draw, 1),
    ]
    flat = draw.random() < 0.3
    networks = {"west": "east" if flat else "west", "north": "north"}
    gateways = [
        remote_gateway(name, network, f"198.51.100.{at}")
        for at, (name, network) in enumerate(networks.items(), 1)
    ]
    safe = IstiodChange(IstiodFlags(draw.random() < 0.8))
    cluster = Cluster("east", [*own, *gateways, safe], mode=RunMode.ADDON)
    peers = {}
    for at, (name, network) in enumerate(networks.items(), 2):
        services = [a_service(draw, each) for each in NAMES if draw.random() < 0.7]
        peers[name] = Cluster(name, [system(network), *services, *some_pods(draw, at)])
        cluster.pull(name, peers[name])
    return cluster, [change.object for change in own if change.object is not None], peers


@pytest.mark.parametrize("seed", range(150))
def test_generated_entries_are_valid_and_correct_and_change_nothing_else(seed):
    """Istiod's webhook accepts the entries.

    A name leads only to clusters that have endpoints for it. Users' Services and ServiceEntries have the same
    endpoints as without peerd.
    """
    cluster, users, peers = a_world(random.Random(seed))
    for key, tree in manifests(cluster.generated).items():
        kind = key.partition("/")[0]
        assert kind == "Gateway" or refusals(kind, tree) == [], key
    without, there = (
        sent_by_istiod(users, generated, "east", FLAGS) for generated in ({}, cluster.generated)
    )
    assert _ordinary(there, users) == _ordinary(without, users)
    seen = Seen(cluster, there)
    for entry in cluster.generated.values():
        for host in entry.hosts if isinstance(entry, GeneratedServiceEntry) else ():
            members = seen.workloads_of(f"{entry.namespace}/{host}")
            remote = {member.cluster_id for member in members if "/WorkloadEntry/" in member.uid}
            serving = {
                name
                for name, peer in peers.items()
                if (export := peer.exports.get(entry.service)) is not None and export.capacity
            }
            assert remote <= serving, host


def _ordinary(served, users):
    """Return the services that users' objects define, each with its endpoints. Ignore `canonical`."""
    own = {obj.key for obj in users if isinstance(obj, KubeService | ServiceEntry)}
    names = {(key.namespace, key.name) for key in own}
    services = {
        record.resource_name: (msgspec.structs.replace(record, canonical=False), [])
        for record in served.values()
        if isinstance(record, Service) and (record.namespace, record.name) in names
    }
    for uid, record in sorted(served.items()):
        for entry in record.services if isinstance(record, Workload) else ():
            if entry.service in services:
                services[entry.service][1].append((uid, entry))
    return services
