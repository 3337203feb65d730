"""Automatic links generate Gateways on real API servers, with only the rights that the manifests grant."""

import pytest
import yaml

from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.oracles import rbac

NAME = "istio-remote-peer-{}"


def own_gateway(cluster):
    """Return the cluster's east-west gateway, with the address that a load balancer gave it."""
    listener = {"name": "mesh", "port": 15008, "protocol": "HBONE"}
    gateway = kube_object(
        "Gateway",
        "istio-eastwest",
        SYSTEM,
        labels={"istio.io/expose-istiod": str(cluster.peer_port)},
        spec={"gatewayClassName": "istio-eastwest", "listeners": [listener]},
    )
    admin = cluster.api.admin
    admin.create(gateway)
    status = {"addresses": [{"type": "IPAddress", "value": "127.0.0.1"}]}
    admin.request(
        "PATCH", f"{admin.path(gateway)}/status", {"status": status}, "application/merge-patch+json"
    )


def remote(cluster, name):
    return cluster.api.admin.get(kube_object("Gateway", name, SYSTEM))


def synced(gateway):
    conditions = ((gateway or {}).get("status") or {}).get("conditions", ())
    return ("gloo.solo.io/PeeringSucceeded", "True") in {
        (each["type"], each["status"]) for each in conditions
    }


@pytest.fixture
async def clusters(two_api_servers, mesh):
    pair = await mesh.pair(two_api_servers, flags=("--linking=automatic",))
    for cluster in pair:
        for part in ("role", "rolebinding"):
            manifest = rbac.BASE.parent / "linking" / f"{part}.yaml"
            cluster.api.admin.apply(yaml.safe_load(manifest.read_text()))
        own_gateway(cluster)
    return pair


async def test_a_cluster_that_links_to_us_is_linked_back_until_it_leaves(clusters):
    """The generated Gateway looks like a manual one. peerd does not change manual Gateways."""
    east, west = clusters
    mark = east.api.audit.mark()
    await east.start("east-0")
    await east.start("east-1")
    card = west.link(east)
    await west.start("west-0")

    def proven():
        tree = remote(east, NAME.format("west"))
        return synced(tree) and len(tree["spec"]["listeners"]) > 1 and tree

    link = await east.until(proven, 30, "a link with its HBONE listener")
    metadata, spec = link["metadata"], link["spec"]
    assert metadata["labels"] == {
        "peerd.io/generated": "true",
        "topology.istio.io/cluster": "west",
        "topology.istio.io/network": "west-net",
    }
    assert metadata["annotations"]["gateway.istio.io/service-account"] == "istio-eastwest"
    assert metadata["annotations"]["gateway.istio.io/trust-domain"] == "cluster.local"
    assert spec["gatewayClassName"] == "istio-remote"
    assert [address["value"] for address in spec["addresses"]] == ["127.0.0.1"]
    assert [(each["name"], each["port"]) for each in spec["listeners"]] == [
        ("cross-network", 15008),
        ("xds-tls", west.peer_port),
    ]
    stored = west.api.admin.get(card)
    assert stored["metadata"]["generation"] == 1, "the user's link must stay unchanged"
    assert remote(west, NAME.format("east")) is None, "west must not create a second link"

    await west.replicas["west-0"].stop()
    west.flags = ("--linking=manual",)
    await west.start("west-0")
    await east.until(lambda: remote(east, NAME.format("west")) is None, 30, "the end of the link")
    assert rbac.refused(east.api.audit.requests(rbac.USER, mark)) == []
