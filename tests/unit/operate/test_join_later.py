"""A joined mesh later on: mirrors, upgrades, new values, lost clusters, and a second administrator."""

import base64
import json
import time
from concurrent.futures import ThreadPoolExecutor
from copy import deepcopy
from unittest.mock import patch

import pytest

from peerd.status.conditions import CONNECTED, DATA_PLANE, SUCCEEDED
from tests.support.fakes.fake_apiserver import kinds
from tests.support.fakes.running_istio import (
    REMOTE,
    SYSTEM,
    Meshes,
    ca_files,
    recorded,
    root_pem,
    secret,
    self_signed,
    tree_of,
)
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, LEAVE, apart, flags, refusal, steps, succeed, with_secrets

AGAIN, ALL = "join --contexts east,west", JOIN.replace("west", "west,north")
INTERNAL = {"metadata": {"annotations": {"networking.gke.io/load-balancer-type": "Internal"}}}
MULTI_NETWORK = "AMBIENT_ENABLE_MULTI_NETWORK"


@pytest.fixture
def meshes(monkeypatch):
    return Meshes(monkeypatch)


@pytest.fixture
def values(tmp_path):
    def option(tree):
        (tmp_path / "values").write_text(json.dumps(tree))
        return f" --values {tmp_path}/values"

    return option


def gateway(**fields):
    return {"peering": {"eastwest": fields}}


@pytest.mark.parametrize(
    ("start", "line"), [(apart, JOIN), (with_secrets, JOIN), (with_secrets, f"{JOIN} --force")]
)
def test_join_is_not_done_until_istiod_reads_the_mirror(meshes, start, line):
    east, _ = start(meshes)
    east.reads_mirrors = False
    for _ in range(2):
        assert says(meshes.run(line).stderr, "join.mirror-unread", "west")
    east.reads_mirrors = True
    assert "Done" in succeed(meshes, line)
    assert (east.registered, east.dropped) == ({"west": "peerd-mirrors"}, set())
    output = succeed(meshes, line)
    assert says(output, "join.nothing-to-do")
    assert "remote secrets for" not in output


@pytest.mark.parametrize("status", ["True", "False"])
def test_an_upgrade_waits_for_a_peer_that_is_not_named_unless_it_is_down(meshes, status):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    east.reads_mirrors = False
    states = [{"type": name, "status": status, "message": "-"} for name in (CONNECTED, SUCCEEDED, DATA_PLANE)]
    east.api.put(kinds.remote_gateway("north", "203.0.113.9") | {"status": {"conditions": states}})
    assert ("mirror of north" in meshes.run("join --context east --image peerd:2").stderr) == (
        status == "True"
    )


def test_the_mirror_gets_the_name_after_a_tool_has_removed_the_remote_secret(meshes):
    east, _ = with_secrets(meshes)
    succeed(meshes, f"{JOIN} --keep-remote-secrets east")
    assert east.registered == {"west": "remote", "west-peerd-1": "peerd-mirrors"}
    east.api.delete("Secret", SYSTEM, "remote")
    succeed(meshes, AGAIN)
    assert (east.registered, east.dropped) == ({"west": "peerd-mirrors"}, set())


def test_only_force_takes_the_id_from_a_peerd_that_does_not_run(meshes):
    east, _ = with_secrets(meshes)
    succeed(meshes, JOIN)
    east.api.delete("Deployment", SYSTEM, "peerd")
    assert says(meshes.run(LEAVE).stderr, "join.keeps-id", "west")
    assert not east.dropped
    succeed(meshes, f"{LEAVE} --force")
    assert east.registered == {"west": "remote"}


def test_a_new_revision_needs_flags_only_when_ztunnels_use_it_and_peerd_keeps_its_names(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    ztunnel = east.get("DaemonSet", "ztunnel") | {"apiVersion": "apps/v1", "kind": "DaemonSet"}
    for tree in recorded("revision"):
        if "blue" in tree["metadata"]["name"]:
            east.api.put(tree)
    assert "the proxies of istiod-blue, if any" in succeed(meshes, AGAIN)
    east.api.put(json.loads(json.dumps(ztunnel).replace("istiod.", "istiod-blue.")))
    assert "istiod-blue lacks flags" in refusal(meshes, f"{AGAIN} --no-set-istiod-flags")
    east.api.put(secret("peerd-mirrors-former", {}, labels={"peerd.io/mirrors": "true"}))
    assert "Upgrade peerd" not in steps(succeed(meshes, JOIN))
    assert (east.registered, east.dropped) == ({"west": "peerd-mirrors"}, set())
    assert not east.get("Secret", "peerd-mirrors-former")


def test_the_flag_is_not_set_over_sidecars_that_use_a_remote_secret(meshes):
    east, _ = apart(meshes)
    east.api.put(tree_of("v1", "Pod", "old", "shop", labels={"security.istio.io/tlsMode": "istio"}))
    assert "FAIL" not in succeed(meshes, f"{JOIN} --dry-run")
    east.api.put(secret("remote", {"south": b"kubeconfig"}, labels=REMOTE))
    assert "such as shop/old" in refusal(meshes, JOIN)
    assert says(succeed(meshes, f"{JOIN} --force"), "join.sidecars-fail")


def test_a_new_image_changes_nothing_else(meshes, values):
    east, *_ = apart(meshes, "east", "west", "north")
    succeed(meshes, ALL + values({"peerd": {"replicas": 3}}))
    succeed(meshes, "leave --context north --peers east,west --no-restart")
    east.releases["peerd"] |= {"size": "large", "replicas": 5}
    east.releases["peering"]["eastwest"]["deployment"]["replicas"] = 8
    east.api.delete("Gateway", SYSTEM, "west")
    east.mirrors()
    east.restarts.clear()
    expected = east.state()
    expected["releases"]["peerd"]["image"]["tag"] = "2"
    output = succeed(meshes, f"{AGAIN} --image peerd:2")
    assert (east.state(), east.restarts) == (expected, [])
    assert {line.strip() for line in output.splitlines() if "->" in line} == {'peerd.image.tag: "1" -> "2"'}


def test_proxies_that_have_renewed_are_not_restarted(meshes, monkeypatch):
    east, _ = apart(meshes)
    meshes.run(f"{JOIN} --no-restart")
    later = time.time() + 14 * 3600
    monkeypatch.setattr(time, "time", lambda: later)
    succeed(meshes, JOIN)
    assert "ztunnel" not in east.restarts


def joined_by_an_earlier_release(meshes, image):
    east, _ = apart(meshes)
    with patch("peerd.operate.install.fit.__version__", "0.1.0"):
        succeed(meshes, f"{JOIN} --image {image}")
    deployment = east.get("Deployment", "peerd")
    deployment["metadata"]["labels"]["helm.sh/chart"] = "peerd-0.1.0"
    east.api.put(deployment)


def test_an_upgrade_from_a_release_before_the_oldest_one_is_refused(meshes):
    joined_by_an_earlier_release(meshes, "peerd:latest")
    result = meshes.run(f"{AGAIN} --image peerd:2")
    assert says(result.output, "join.too-old", "0.12.0")
    assert (result.exit_code, meshes.writes) == (1, 0)


@pytest.fixture
def upgradable(monkeypatch):
    monkeypatch.setattr("peerd.operate.oldest_release.OLDEST", (0, 1, 0))


@pytest.mark.usefixtures("upgradable")
@pytest.mark.parametrize("image", ["", " --image peerd:0.1.0"])
def test_the_new_chart_never_gets_the_image_of_an_earlier_release(meshes, values, image):
    """That peerd would refuse the chart's new flags."""
    joined_by_an_earlier_release(meshes, "peerd:0.1.0")
    assert says(succeed(meshes, AGAIN + image), "join.nothing-to-do")
    result = meshes.run(AGAIN + image + values({"peerd": {"replicas": 3}}))
    assert "--image: peerd:0.1.0 came with chart 0.1.0" in result.output
    assert (result.exit_code, meshes.writes) == (1, 0)


@pytest.mark.usefixtures("upgradable")
@pytest.mark.parametrize(("old", "new"), [("peerd:0.1.0", "peerd:2"), ("peerd:latest", "peerd:latest")])
def test_a_named_image_brings_the_new_chart(meshes, old, new):
    joined_by_an_earlier_release(meshes, old)
    assert "Upgrade peerd" in succeed(meshes, f"{AGAIN} --image {new}")


def test_a_rollback_stays_until_the_image_is_named_again(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    old = deepcopy(east.releases)
    succeed(meshes, f"{AGAIN} --image peerd:2")
    east.releases = old
    assert says(succeed(meshes, AGAIN), "join.nothing-to-do")
    succeed(meshes, f"{AGAIN} --image peerd:2")
    assert east.releases["peerd"]["image"]["tag"] == "2"


@pytest.mark.parametrize("fail_at", [None, 3, 4, 5])
def test_a_corrected_file_replaces_the_former_one_also_after_an_interruption(meshes, values, fail_at):
    east, _ = apart(meshes)
    pull = [{"name": "regcred"}]
    succeed(
        meshes, JOIN + values(gateway(service=INTERNAL["metadata"]) | {"peerd": {"imagePullSecrets": pull}})
    )
    assert east.releases["peering"]["eastwest"]["deployment"]["imagePullSecrets"] == pull
    east.releases["peering"]["eastwest"]["deployment"]["replicas"] = 8
    meshes.run(AGAIN + values(gateway(service=INTERNAL)), fail_at=fail_at)
    succeed(meshes, AGAIN)
    now = east.releases["peering"]["eastwest"]
    assert (now["service"].keys(), now["deployment"]) == (INTERNAL.keys(), {"replicas": 8})
    assert now["service"]["metadata"]["annotations"].items() >= INTERNAL["metadata"]["annotations"].items()
    assert says(succeed(meshes, AGAIN + values(gateway(service=INTERNAL))), "join.nothing-to-do")


def test_a_new_cluster_gets_the_common_values_or_needs_its_own(meshes, values):
    east, _, north, _ = apart(meshes, "east", "west", "north", "south")
    succeed(meshes, JOIN + values(gateway(service=INTERNAL)))
    succeed(meshes, ALL)
    assert north.releases["peering"]["eastwest"]["service"] == INTERNAL
    before = east.state()
    before["Gateway", SYSTEM, "north"][2]["addresses"][0]["value"] = north.address
    succeed(meshes, ALL + values({"contexts": {"north": {}}}))
    assert north.releases["peering"]["eastwest"]["service"] != INTERNAL, "the default has replaced its values"
    assert east.state() == before
    assert "contexts.south" in refusal(meshes, ALL.replace("north", "north,south"))


@pytest.mark.parametrize(
    "contexts", [{"eats": {}}, {"east": {"istiod": {}}}, {"east": 1}, {"east": {"peerd": 1}}]
)
def test_wrong_values_for_a_context_are_refused(meshes, values, contexts):
    apart(meshes)
    result = meshes.run(JOIN + values({"contexts": contexts}))
    assert (result.exit_code, meshes.writes, "--values" in result.stderr) == (2, 0, True)


def test_openshift_chooses_the_users(meshes):
    east, _ = apart(meshes)
    data = {"values": json.dumps({"global": {"platform": "openshift"}})}
    east.api.put(tree_of("v1", "ConfigMap", "istio-sidecar-injector") | {"data": data})
    succeed(meshes, JOIN)
    assert east.releases["peerd"]["fixedUser"] is east.releases["peering"]["eastwest"]["fixedUser"] is False


def test_a_lost_cluster_is_forgotten_and_only_then_can_another_have_its_name(meshes):
    east, west, north = apart(meshes, "east", "west", "north")
    succeed(meshes, JOIN)
    before = east.state(), west.state()
    succeed(meshes, ALL)
    north.api.stop()
    assert "leave --lost" in meshes.run("leave --context north --peers east,west --force").stderr
    meshes.add("north", *recorded("default"), self_signed("rebuilt"))
    assert "leave --lost north --peers east" in refusal(meshes, ALL)
    assert "clusters: north" in refusal(meshes, "leave --lost nort --peers east,west")
    assert "STAY TRUSTED" not in succeed(meshes, "leave --lost north --peers east,west")
    assert (east.state(), west.state()) == before
    succeed(meshes, ALL)
    assert east.trusted == root_pem("east", "west", "rebuilt")


def test_a_lost_cluster_under_the_common_root_is_said_to_stay_trusted(meshes):
    east, _ = with_secrets(meshes)
    succeed(meshes, JOIN)
    assert "STAY TRUSTED" in succeed(meshes, "leave --lost west --peers east")
    assert {name for _, name in east.api.objects("Secret")} == {"cacerts", "peerd-join", "peerd-mirrors"}
    assert not east.registered


def test_a_peer_catches_up_with_a_cluster_that_left_without_it(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    succeed(meshes, "leave --context west --force")
    assert "Link to" in steps(succeed(meshes, f"{JOIN} --dry-run"))
    succeed(meshes, "leave --context west --peers east")
    assert (east.trusted, east.get("Gateway", "west")) == (root_pem("east"), None)


def test_leave_keeps_what_a_later_remote_secret_needs_and_waits_until_it_works(meshes):
    east, _ = (
        meshes.add(name, *recorded("default", {'"Kubernetes"': f'"{name}"'}), self_signed(name))
        for name in ("east", "west")
    )
    succeed(meshes, JOIN)
    east.api.put(secret("remote", {"west": b"kubeconfig"}, labels=REMOTE))
    meshes.sync_status = "timeout"
    assert says(meshes.run(LEAVE).stderr, "join.cannot-read", "west")
    meshes.sync_status = "synced"
    succeed(meshes, LEAVE)
    assert (east.registered, east.dropped) == ({"west": "remote"}, set())
    for cluster in meshes.clusters.values():  # west must still accept east's calls
        assert all(root_pem(name) in cluster.trusted for name in meshes.clusters)
        assert flags(cluster)[MULTI_NETWORK] == "true"


def test_leave_touches_no_ca_that_is_not_loaded_or_not_ours(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    files = {key: base64.b64decode(value) for key, value in east.get("Secret", "cacerts")["data"].items()}
    east.api.put(secret("cacerts", ca_files("next")))
    assert says(refusal(meshes, LEAVE), "join.root-would-change")
    east.api.put(secret("cacerts", files, ownerReferences=[{"kind": "ExternalSecret", "name": "ca"}]))
    assert says(refusal(meshes, LEAVE), "join.ca-owned", "ExternalSecret ca")


@pytest.mark.parametrize("has_joined", [False, True])
def test_a_plan_that_another_administrator_has_overtaken_changes_nothing(meshes, monkeypatch, has_joined):
    east, *_ = apart(meshes, "east", "west", "north")
    if has_joined:
        succeed(meshes, JOIN.replace("east,west", "east"))
    states = []

    def other_is_faster(_question):
        monkeypatch.setattr("click.confirm", lambda _: True)
        with ThreadPoolExecutor() as pool:
            pool.submit(succeed, meshes, JOIN).result()
        states.append(meshes.state())
        return True

    monkeypatch.setattr("click.confirm", other_is_faster)
    assert says(meshes.run(JOIN.replace("west", "north")).stderr, "join.plan-overtaken")
    assert [meshes.state()] == states
    succeed(meshes, JOIN.replace("west", "north"))
    assert east.trusted == root_pem("east", "west", "north")


def test_an_upgrade_does_not_overwrite_values_that_were_set_after_the_plan(meshes, monkeypatch):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    monkeypatch.setattr("click.confirm", lambda _: east.releases["peerd"].update(replicas=9) or True)
    assert says(meshes.run(f"{AGAIN} --image peerd:2").stderr, "join.values-overtaken")
    assert east.releases["peerd"]["replicas"] == 9


def test_gateways_of_istioctl_and_daemon_sets_get_the_new_root_too(meshes):
    def workload(kind, name, labels, annotations):
        spec = {"selector": {}, "template": {"metadata": {"annotations": annotations}, "spec": {}}}
        return tree_of("apps/v1", kind, name, "edge", labels=labels) | {"spec": spec}

    east = meshes.add(
        "east",
        *recorded("default"),
        self_signed("east"),
        workload("Deployment", "ingress", {"operator.istio.io/component": "IngressGateways"}, {}),
        workload("DaemonSet", "on-nodes", {}, {"inject.istio.io/templates": "gateway"}),
        workload("DaemonSet", "cni", {"operator.istio.io/component": "Cni"}, {}),
    )
    apart(meshes, "west")
    succeed(meshes, JOIN)
    assert set(east.restarts) == {"istiod", "ztunnel", "waypoint", "ingress", "on-nodes"}


def test_no_link_is_pinned_to_a_ca_that_the_peer_has_replaced(meshes):
    """The certificate of west's peerd has another issuer than west's `cacerts`."""
    east, west = with_secrets(meshes)
    succeed(meshes, JOIN.replace("east,west", "west"))
    west.issuer = "b" * 64
    assert says(meshes.run(JOIN).stderr, "join.former-ca")
    assert not east.get("Gateway", "west")


def test_the_plans_say_what_our_proxy_config_disturbs(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    assert "Note" not in succeed(meshes, AGAIN)
    east.api.put(
        tree_of(
            "networking.istio.io/v1beta1", "ProxyConfig", "team", creationTimestamp="2099-01-01T00:00:00Z"
        )
    )
    assert "ignores ProxyConfig istio-system/team" in succeed(meshes, AGAIN)
    assert "team then BEGINS TO APPLY" in succeed(meshes, f"{LEAVE} --dry-run")
    data = {"values": json.dumps({"global": {"network": "east-net"}})}
    east.api.put(tree_of("v1", "ConfigMap", "istio-sidecar-injector") | {"data": data})
    assert "without --image deletes it" in succeed(meshes, JOIN)
    assert steps(succeed(meshes, AGAIN))[0] == "Delete ProxyConfig"
    assert not east.get("ProxyConfig", "peerd-join")


def test_services_whose_waypoint_an_ingress_may_skip_are_listed_before_the_plan(meshes):
    ingress, shared = {"istio.io/ingress-use-waypoint": "true"}, {"istio.io/global": "true"}
    trees = [
        tree_of("v1", "Namespace", "safe", "", labels=ingress),
        tree_of("v1", "Service", "covered", "safe", labels=ingress | shared),
        tree_of("v1", "Service", "exposed", labels=ingress | shared),
        tree_of("v1", "Service", "private", labels=ingress),
    ]
    meshes.add("east", *recorded("default"), self_signed("east"), *trees)
    apart(meshes, "west")
    first = succeed(meshes, f"{JOIN} --dry-run").partition("Plan:")[0]
    assert [name for name in ("covered", "exposed", "private") if f"/{name}" in first] == ["exposed"]
