"""Each choice of `join` can be undone, stays, reaches new clusters, and is compared with the objects."""

import json
from pathlib import Path

import pytest

from peerd.model import balancers
from peerd.model.keys import LOCAL_HOP, SERVICE_TYPE
from peerd.operate.trees import annotation, argument
from tests.support.fakes.running_istio import SYSTEM, Meshes
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, apart, join_as_before, refusal, steps, succeed

AGAIN, ALL = "join --contexts east,west", "join --contexts east,west,north"
INTERNAL, PUBLIC = "--internal-load-balancer", "--no-internal-load-balancer"
GKE = "networking.gke.io/load-balancer-type"


@pytest.fixture
def meshes(monkeypatch):
    return Meshes(monkeypatch)


def is_internal(cluster):
    return cluster.address == "10.1.0.1"


def has_hop(cluster):
    return annotation(cluster.get("Gateway", "peering"), LOCAL_HOP.name) == "true"


def has_node_ports(cluster):
    return cluster.get("Service", "peering")["spec"]["type"] == "NodePort"


def has_asked_names(cluster):
    return argument(cluster.get("Deployment", "peerd"), "--global-names") == "asked"


def dialled(cluster, peer):
    return [address["value"] for address in cluster.get("Gateway", peer)["spec"]["addresses"]]


def annotate(cluster, kind, name, value):
    tree = cluster.get(kind, "peering")
    tree["metadata"].setdefault("annotations", {})[name] = value
    cluster.api.put(tree)
    cluster._run_gateway()


def gateway_values(tmp_path, **fields):
    (tmp_path / "values").write_text(json.dumps({"peering": {"eastwest": fields}}))
    return f" --values {tmp_path}/values"


@pytest.mark.parametrize(
    ("flag", "undo", "has_it"),
    [
        (INTERNAL, PUBLIC, is_internal),
        ("--local-hop", "--no-local-hop", has_hop),
        ("--node-ports east,west", "--no-node-ports east,west,north", has_node_ports),
        ("--global-names asked", "--global-names on", has_asked_names),
    ],
)
def test_a_choice_outlasts_an_interruption_reaches_a_new_cluster_and_is_undone(meshes, flag, undo, has_it):
    east, west, _ = clusters = apart(meshes, "east", "west", "north")
    assert meshes.run(f"{JOIN} {flag}", fail_at=3).exit_code
    succeed(meshes, JOIN)
    assert f"north: gets {flag.split()[0]}" in succeed(meshes, ALL)
    assert all(map(has_it, clusters))
    generated = succeed(meshes, "join --context east --image peerd:1 --generate")
    assert (f"runs with {flag.split()[0]}" in generated) == (has_it in {has_hop, has_node_ports})
    succeed(meshes, f"{ALL} {undo}")
    assert not any(map(has_it, clusters))
    assert dialled(east, "west") == [west.address]
    assert says(succeed(meshes, ALL), "join.nothing-to-do")


@pytest.mark.parametrize(
    "name",
    [
        GKE,
        *(
            f"service.beta.kubernetes.io/{end}"
            for end in (
                "aws-load-balancer-scheme",
                "aws-load-balancer-internal",
                "azure-load-balancer-internal",
            )
        ),
        "service.kubernetes.io/ibm-load-balancer-cloud-provider-ip-type",
        "unknown",
    ],
)
def test_each_cloud_finds_its_annotation_or_the_end_names_the_public_address(meshes, name):
    (east,) = apart(meshes, "east")
    east.internal_annotation, east.public_address = name, "192.0.3.1"
    end = succeed(meshes, JOIN.replace(",west", "")).partition("Done.")[2]
    assert ("PUBLIC ADDRESS 192.0.3.1" in end) == (not is_internal(east)) == (name == "unknown")


@pytest.mark.parametrize("fail_at", range(3, 19, 3))
def test_a_public_load_balancer_is_replaced_and_the_links_follow(meshes, fail_at):
    east, west = apart(meshes)
    join_as_before(meshes, JOIN)
    assert "Move the gateway" in steps(meshes.run(f"{AGAIN} {INTERNAL}", fail_at=fail_at).output)
    succeed(meshes, AGAIN)
    assert dialled(east, "west") == dialled(west, "east") == ["10.1.0.1"]


def test_a_move_makes_no_deleted_link_again_and_names_the_peers_that_it_cuts_off(meshes):
    east, *_ = apart(meshes, "east", "west", "north")
    succeed(meshes, f"{ALL} --image peerd:1")
    east.api.delete("Gateway", SYSTEM, "west")
    plan, _, end = succeed(meshes, f"{AGAIN} --node-ports west").partition("Carry out")
    assert says(plan, "join.calls-fail", "north")
    assert says(end, "join.give-address", "west", "north")
    assert not east.get("Gateway", "west")


@pytest.mark.parametrize(
    ("flag", "kind", "name", "value"),
    [
        ("--local-hop", "Gateway", LOCAL_HOP.name, "false"),
        ("--no-local-hop", "Gateway", LOCAL_HOP.name, "true"),
        ("--no-node-ports east", "Gateway", SERVICE_TYPE.name, "nodeport"),
        (PUBLIC, "Service", GKE, "Internal"),
    ],
)
def test_a_change_by_hand_is_named_and_stays_until_the_flag_is_given(meshes, flag, kind, name, value):
    east, _ = apart(meshes)
    succeed(meshes, f"{JOIN} {flag}")
    annotate(east, kind, name, value)
    assert says(succeed(meshes, f"{AGAIN} --image peerd:2"), "join.values-differ", flag)
    assert annotation(east.get(kind, "peering"), name) == value
    succeed(meshes, f"{AGAIN} {flag}")
    assert annotation(east.get(kind, "peering"), name) != value
    assert "Note" not in succeed(meshes, AGAIN)


def test_clusters_of_an_earlier_release_keep_their_values_and_a_new_one_is_private(meshes):
    east, _, north = apart(meshes, "east", "west", "north")
    join_as_before(meshes, JOIN)
    before = (
        east.releases["peering"],
        east.releases["peerd"]["settings"],
        east.get("Service", "peering")["metadata"]["uid"],
    )
    file = succeed(meshes, "join --context east --image peerd:2 --generate")
    assert ("load-balancer" in file, "global-names" in file) == (False, False)
    succeed(meshes, f"{AGAIN} --image peerd:2")
    succeed(meshes, ALL)
    assert (
        east.releases["peering"],
        east.releases["peerd"]["settings"],
        east.get("Service", "peering")["metadata"]["uid"],
    ) == before
    assert (is_internal(east), is_internal(north)) == (False, True)
    assert north.releases["peerd"]["settings"]["global-names"] == "on"


def test_a_file_can_ask_for_the_public_address_that_the_default_withheld(meshes, tmp_path):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    assert is_internal(east)
    assert has_asked_names(east)
    line = AGAIN + gateway_values(tmp_path, service={"metadata": {"annotations": balancers.PUBLIC}})
    assert "MORE CLIENTS" in refusal(meshes, f"{line} --yes")
    succeed(meshes, line)
    assert east.address == east.public_address


def test_if_the_others_differ_a_new_cluster_is_internal_and_says_what_it_lacks(meshes):
    *_, north = apart(meshes, "east", "west", "north")
    succeed(meshes, JOIN)
    succeed(meshes, f"join --context east {PUBLIC} --local-hop")
    assert "north: gets --no-local-hop" in succeed(meshes, ALL)
    assert (is_internal(north), has_hop(north)) == (True, False)


def test_a_new_file_keeps_a_choice_unless_it_says_otherwise(meshes, tmp_path):
    east, _ = apart(meshes)
    service = {"metadata": {"annotations": {GKE: "Internal"}}}
    succeed(meshes, f"{JOIN} {INTERNAL} --local-hop{gateway_values(tmp_path, service=service)}")
    succeed(meshes, AGAIN + gateway_values(tmp_path, annotations={LOCAL_HOP.name: "false"}))
    assert (annotation(east.get("Service", "peering"), GKE), has_hop(east)) == ("Internal", False)


def test_a_peerd_of_another_owner_takes_only_the_flags_that_it_has_already(meshes):
    east, _ = apart(meshes)
    succeed(meshes, f"{JOIN} --local-hop")
    east.api.delete("Secret", SYSTEM, "peerd-join")
    succeed(meshes, "join --context east --local-hop --dry-run")
    assert f"{PUBLIC}: `peerd join` did not install" in refusal(meshes, f"join --context east {PUBLIC}")


@pytest.mark.parametrize("how", ["", " --generate"])
def test_an_annotation_that_the_load_balancer_would_not_get_is_refused(meshes, tmp_path, how):
    apart(meshes, "east")
    line = JOIN.replace(",west", "") + how + gateway_values(tmp_path, annotations={GKE: "External"})
    assert says(
        refusal(meshes, line),
        "join.annotation-misplaced",
        GKE,
        "peering.eastwest.service.metadata.annotations",
    )


def test_the_page_about_load_balancers_has_what_the_flag_sets():
    page = (Path(__file__).parents[3] / "docs/platform/load-balancers.md").read_text().replace('"', "")
    for name, value in (balancers.INTERNAL | balancers.ALL_REGIONS).items():
        assert f"{name.partition('/')[2]}: {value}" in page
    assert "ip-address-type: dualstack" in page, "the flag cannot know that an EKS has IPv6"
