"""A real istiod sends calls to a mirrored peer as it does to the same peer behind a remote secret."""

from collections import Counter

import pytest

from peerd.model.address import Workload, ip_text
from peerd.model.changes import IstiodChange
from peerd.model.mode import RunMode
from tests.support.builders.kube_objects import HTTP, namespace, pod, remote_gateway, service
from tests.support.oracles.through_istiod import SAFE
from tests.support.rigs.addon import BY_RULE, IN_MESH, ORDINARY
from tests.support.rigs.bare_istiod import (
    Istiod,
    ServedMirrors,
    create,
    needs_istiod,
    remote_secret,
    system,
    waypoint,
    with_slice,
)
from tests.support.rigs.clusters import Cluster, put
from tests.support.waiting import eventually_equal

pytestmark = [needs_istiod, pytest.mark.timeout(600)]
OURS, GATEWAY = "10.1.0.1", "127.0.0.2"


def shop(cluster, *addresses):
    pods = [pod(f"reviews-{n}", "reviews", ip, account=cluster) for n, ip in enumerate(addresses)]
    reviews = service("reviews", BY_RULE, ports=(HTTP,))
    return [*system(f"{cluster}-net"), namespace("shop", IN_MESH), *with_slice(reviews, *pods)]


def changes(trees):
    return [put(tree["kind"], tree) for tree in trees if tree["kind"] != "Deployment"]


def of_ztunnels(istiod):
    weights = Counter()
    for record in istiod.ztunnel().values():
        if isinstance(record, Workload) and any(ORDINARY in entry.service for entry in record.services):
            address = record.addresses[0] if record.addresses else record.network_gateway.destination.address
            weights[ip_text(address)] += record.weight
    return weights


@pytest.mark.parametrize("way", ["mirror", "remote secret"])
def test_each_caller_gets_the_same_weights_and_identities(two_api_servers, tmp_path, way):
    here, there = two_api_servers
    link = remote_gateway("west", "west-net", GATEWAY, control=15012)
    link["status"] = {"addresses": link["spec"]["addresses"]}
    ours, theirs = [*shop("east", OURS), link], shop("west", "10.2.0.1", "10.2.0.2")
    create(here, *ours)
    create(there, *theirs)
    east = Cluster("east", [IstiodChange(SAFE), *changes(ours)], mode=RunMode.ADDON)
    east.pull("west", Cluster("west", changes(theirs)))
    both = {f"{OURS}:8080": 1, f"{GATEWAY}:15008": 2}

    with ServedMirrors(east.mirrored) as mirrors, Istiod(here, tmp_path) as istiod:
        create(here, mirrors.secret() if way == "mirror" else remote_secret("west", there))
        eventually_equal(lambda: of_ztunnels(istiod), {OURS: 1, GATEWAY: 2})
        accepted = istiod.ztunnel()[f"shop/{ORDINARY}"].subject_alt_names
        assert "spiffe://cluster.local/ns/shop/sa/west" in accepted
        eventually_equal(lambda: istiod.ingress(ORDINARY).weights, both)
        assert istiod.ingress(ORDINARY).identities == {"spiffe://cluster.local/*"}
        assert istiod.sidecar(ORDINARY).weights == {f"{OURS}:8080": 1}

        guarded = [
            *waypoint(),
            service("reviews", BY_RULE | {"istio.io/use-waypoint": "waypoint"}, ports=(HTTP,)),
        ]
        create(here, *guarded)
        east.apply(changes(guarded))
        mirrors.show(east.mirrored)
        eventually_equal(lambda: istiod.waypoint(ORDINARY).weights, both)
