"""Unusual but valid clusters: the checks find no error."""

import msgspec
import pytest

from peerd.model.diagnostic import Level
from peerd.operate.check import report
from peerd.operate.check.catalogue import IDS
from tests.support.builders.checked_facts import (
    ROOT,
    SECONDS_AGO,
    cluster,
    dial,
    east_west,
    link,
    mesh,
    overview,
    peer_row,
    pod,
    probe,
    replica,
    roots_config_map,
)


def moved(tree, namespace):
    return {**tree, "metadata": {**tree["metadata"], "namespace": namespace}}


def two_namespaces():
    """ztunnel and istio-cni run in kube-system, where some platforms want them."""
    here = cluster("east", "west")
    for name in ("ztunnel pods", "istio-cni configuration"):
        here.objects[name] = tuple(moved(tree, "kube-system") for tree in here.objects[name])
    here.objects["roots"] = (moved(roots_config_map(ROOT), "kube-system"),)
    return mesh(here, cluster("west", "east"))


def node_ports():
    annotation = {"peering.solo.io/data-plane-service-type": "nodeport"}
    own_gateway = {
        "addresses": [{"type": "IPAddress", "value": "10.0.0.1", "port": 31008, "controlPort": 31012}]
    }
    peerd = replica("east", "west", overview=overview("east", gateway=own_gateway))
    gateway = east_west("east", **annotation)
    gateway["status"]["addresses"] = []
    return mesh(
        cluster("east", "west", replicas=(peerd,), gateways=(gateway, link("west", "west"))),
        cluster("west", "east"),
    )


def host_names():
    named = link("west", "west", address="gateway.west.example.com")
    return mesh(cluster("east", "west", gateways=(east_west("east"), named)), cluster("west", "east"))


def flat_network():
    """Clusters on one network have no gateways."""

    def one(name, other):
        peerd = replica(name, other, overview=overview(name, network="flat"))
        peerd.probes[f"istio-system/{other}"] = {
            "controlPlane": [dial("203.0.113.7:15012")],
            "dataPlane": None,
        }
        here = cluster(name, other, replicas=(peerd,))
        to_other = link(other, other)
        to_other["metadata"]["labels"]["topology.istio.io/network"] = "flat"
        here.objects["gateways"] = (to_other,)
        here.objects["gateway pods"] = ()
        here.objects["namespaces"][0]["metadata"]["labels"]["topology.istio.io/network"] = "flat"
        return here

    return mesh(one("east", "west"), one("west", "east"))


def one_way():
    return mesh(cluster("east", "west"), cluster("west"))


def hub_and_spoke():
    return mesh(cluster("hub", "a", "b"), cluster("a", "hub"), cluster("b", "hub"))


def alone_before_linking():
    return mesh(cluster("east"), precheck=True)


def trust_domains():
    """Each link names the other cluster's trust domain. Both CAs have the same root."""

    def one(name, other):
        domain = {"gateway.istio.io/trust-domain": f"{other}.local"}
        certificates = overview(name)["certificates"]
        roots = [{**certificates["roots"][0], "trustDomain": f"{each}.local"} for each in (name, other)]
        page = overview(name, trustDomain=f"{name}.local", certificates={**certificates, "roots": roots})
        gateways = east_west(name), link(other, other, **domain)
        return cluster(name, other, gateways=gateways, replicas=(replica(name, other, overview=page),))

    return mesh(one("east", "west"), one("west", "east"))


def revision():
    """With a revision, the Lease has a different name, and the names of Pods have a different suffix."""
    blue = replica("east", "west", name="peerd-blue-0")
    return mesh(cluster("east", "west", replicas=(blue,), leases=()), cluster("west", "east"))


def no_right_to_read_pods():
    here = cluster("east", "west")
    unknown = {
        name: "you lack the right to list pods in all namespaces" for name in here.objects if "pods" in name
    }
    objects = {name: each for name, each in here.objects.items() if name not in unknown}
    lacking = {**unknown, "peerd": "you lack the right to list pods in all namespaces"}
    return mesh(
        msgspec.structs.replace(here, objects=objects, unknown=lacking, replicas=()), cluster("west", "east")
    )


def upgrade():
    """One replica runs release 0.1.0, whose pages have fewer fields. Its successor is starting."""
    rows = [peer_row("istio-system/west", "west")]
    del rows[0]["drift"]
    page = {
        "cluster": "east",
        "network": "east-net",
        "trustDomain": "cluster.local",
        "writer": {"here": True},
    }
    old = replica("east", name="peerd-old", peers=rows, overview=page)
    old.problems["probe"] = "404 no such page; there are overview, peers"
    pods = pod("peerd-old"), pod("peerd-new", ready=False, startTime=SECONDS_AGO)
    return mesh(cluster("east", "west", replicas=(old,), peerd_pods=pods), cluster("west", "east"))


SETUPS = (
    two_namespaces,
    node_ports,
    host_names,
    flat_network,
    one_way,
    hub_and_spoke,
    alone_before_linking,
    trust_domains,
    revision,
    no_right_to_read_pods,
    upgrade,
)
WITH_GAPS = {no_right_to_read_pods, upgrade}


@pytest.mark.parametrize("setup", SETUPS, ids=lambda setup: setup.__name__)
def test_a_valid_setup_has_no_errors(setup):
    checked = report.run(setup(), IDS)
    text = "\n".join(report.text(checked, symbols=False, short=True))
    assert checked.count(Level.ERROR) == 0, text
    assert bool(checked.count(Level.WARNING) + checked.count(Level.UNKNOWN)) == (setup in WITH_GAPS), text


def test_the_same_setups_have_errors_once_a_peer_does_not_answer():
    for setup in (two_namespaces, node_ports, host_names, one_way, hub_and_spoke, trust_domains, revision):
        facts = setup()
        for gateway in facts.clusters[0].replicas[0].probes:
            facts.clusters[0].replicas[0].probes[gateway] = probe(
                [dial("203.0.113.7:15012", "tcp", "no answer")]
            )
        assert report.run(facts, IDS).count(Level.ERROR) > 0
