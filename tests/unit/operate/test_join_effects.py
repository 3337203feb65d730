"""What the plans of `join` and `leave` say about calls, and which restarts they need."""

import re
from datetime import UTC, datetime, timedelta

import pytest

from peerd.model.generated import GENERATED_VALUE
from peerd.model.keys import GENERATED_LABEL, LOCAL_HOP
from peerd.operate.pages import ClusterRow, NameRow
from tests.support.fakes.running_istio import (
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
from tests.unit.operate.joining import JOIN, apart, refusal, succeed

ALL = JOIN.replace("west", "west,north")
MACHINE = tree_of("networking.istio.io/v1", "WorkloadEntry", "vm", "shop") | {"spec": {"network": "far"}}


@pytest.fixture
def meshes(monkeypatch):
    return Meshes(monkeypatch)


def test_a_step_of_all_clusters_is_printed_once(meshes):
    apart(meshes, "east", "west", "north", "south")
    output = succeed(meshes, ALL.replace("north", "north,south") + " --dry-run")
    for title in ("Restart istiod", "Install peerd", "Restart the ztunnels", "Link to west"):
        assert output.count(title) == 1
    assert says(output, "join.link-step", "east, north, south", "west")
    assert says(output, "join.one-root")


@pytest.mark.parametrize(
    ("changes", "more", "text"),
    [
        ({'"maxUnavailable": "25%"': '"maxUnavailable": 1'}, [], "new Pods FAIL"),
        ({}, [MACHINE], "such as shop/vm, FAIL"),
        ({"networks: {}": "networks: {a: {}}"}, [], "global.meshNetworks"),
        (
            {"trustDomain: c": "discoverySelectors: [{matchLabels: {a: b}}]\\ntrustDomain: c"},
            [],
            "SEES NO LINK",
        ),
        ({'"REVISION"': '"PILOT_CA_CERT_CONFIGMAP"'}, [], "remove global.trustBundleName"),
    ],
)
def test_the_plan_names_a_risk_only_where_it_exists(meshes, changes, more, text):
    apart(meshes)
    assert text not in succeed(meshes, f"{JOIN} --dry-run")
    meshes.add("east", *recorded("default", changes), self_signed("east"), *more)
    assert text in meshes.run(f"{JOIN} --dry-run").output


def test_a_restart_of_istiod_risks_calls_only_once_it_has_peers(meshes):
    apart(meshes, "east", "west", "north")
    risk = "those to other clusters can fail"
    assert risk not in succeed(meshes, ALL)
    output = succeed(meshes, "leave --lost north --peers east,west --dry-run")
    assert risk in output
    assert "none fails; proxies" not in output


def ago(hours):
    return f"{datetime.now(UTC) - timedelta(hours=hours):%Y-%m-%dT%H:%M:%SZ}"


@pytest.mark.parametrize(
    ("served", "started", "restarts"), [(None, 2, True), (1, 2, True), (2, 1, False), (14, 15, False)]
)
def test_ztunnels_get_a_root_that_a_tool_has_added_before_the_link(meshes, served, started, restarts):
    """istiod has *served* that root, and the ztunnel has run, for so many hours."""
    east, _ = apart(meshes)
    both = root_pem("east", "west")
    east.api.put(secret("cacerts", ca_files("east") | {"root-cert.pem": both}))
    if served:
        east.api.delete("ConfigMap", SYSTEM, "istio-ca-root-cert")
        roots = tree_of("v1", "ConfigMap", "istio-ca-root-cert", creationTimestamp=ago(served))
        east.api.put(roots | {"data": {"root-cert.pem": both.decode()}})
    status = {"containerStatuses": [{"state": {"running": {"startedAt": ago(started)}}}]}
    east.api.put(tree_of("v1", "Pod", "ztunnel-1", labels={"app": "ztunnel"}) | {"status": status})
    succeed(meshes, JOIN)
    assert ("ztunnel" in east.restarts) == restarts
    assert says(succeed(meshes, JOIN), "join.nothing-to-do")


def test_forgetting_names_the_services_that_end_and_ends_open_tunnels(meshes):
    east, *_ = apart(meshes, "east", "west", "north")
    succeed(meshes, ALL)
    gateway = tree_of("apps/v1", "Deployment", "gateway", labels={GENERATED_LABEL: GENERATED_VALUE})
    east.api.put(
        gateway | {"spec": {"replicas": 0, "selector": {}, "template": {"metadata": {}, "spec": {}}}}
    )
    servers = {
        "alone": {"north": 1},
        "last": {"north": 1, "west": 0},
        "both": {"north": 1, "west": 1},
        "idle": {"west": 0},
    }
    meshes.names = [
        NameRow(
            host, "shop", f"{host}.shop", tuple(ClusterRow(name, name, pods) for name, pods in rows.items())
        )
        for host, rows in servers.items()
    ]
    output = succeed(meshes, "leave --lost north --peers east,west")
    assert [host for host in servers if f"{host}.shop" in output] == ["alone", "last"]
    assert east.restarts[-3:] == ["ztunnel", "waypoint", "gateway"]


def test_leave_says_that_it_needs_its_journal(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    east.api.delete("Secret", SYSTEM, "peerd-join")
    assert "NOTHING IS UNDONE" in refusal(meshes, "leave --context east")


@pytest.mark.parametrize("from_git", [("east",), ("west",), ("east", "west")])
def test_leave_fails_while_a_link_stays(meshes, from_git):
    clusters = dict(zip(("east", "west"), apart(meshes), strict=True))
    succeed(meshes, JOIN)
    for name in from_git:
        clusters[name].api.delete("Secret", SYSTEM, "peerd-join")
    for _ in range(2):
        result = meshes.run("leave --context west --peers east")
        assert (result.exit_code, "Done" in result.output, says(result.output, "join.nothing-to-do")) == (
            1,
            False,
            False,
        )
        for name, peer in (("east", "west"), ("west", "east")):
            is_named = f"{name}: the link to {peer} STAYS" in result.output
            assert is_named == (name in from_git)
        assert bool(clusters["east"].get("Gateway", "west")) == ("east" in from_git)


def test_the_local_hop_stays_on(meshes, tmp_path):
    east, _ = apart(meshes)
    assert "twice the CPU" in succeed(meshes, f"{JOIN} --local-hop")
    (tmp_path / "values").write_text("peerd: {replicas: 3}")
    succeed(meshes, f"{JOIN} --values {tmp_path}/values")
    assert east.releases["peering"]["eastwest"]["annotations"] == {LOCAL_HOP.name: "true"}


def test_the_choice_of_global_names_stays_reaches_new_clusters_and_can_be_undone(meshes):
    clusters = apart(meshes, "east", "west", "north")

    def chosen():
        return {cluster.releases["peerd"]["settings"]["global-names"] for cluster in clusters}

    assert "STOP RESOLVING" not in succeed(meshes, f"{JOIN} --global-names asked")
    succeed(meshes, ALL)
    assert chosen() == {"asked"}
    assert "STOP RESOLVING" not in succeed(meshes, f"{ALL} --global-names on")
    assert chosen() == {"on"}
    assert "STOP RESOLVING" in succeed(meshes, f"{ALL} --global-names asked --dry-run")


@pytest.mark.parametrize("command", [f"{JOIN} --dry-run", "check --contexts east,west --precheck"])
def test_an_ingress_that_could_not_call_peers_is_named_before_any_change(meshes, command):
    east, _ = apart(meshes)
    for name in ("ingress", "ingressgateway", "egress"):
        metadata = {"labels": {"istio": name}, "annotations": {"inject.istio.io/templates": "gateway,spire"}}
        spec = {"replicas": 0, "selector": {}, "template": {"metadata": metadata, "spec": {}}}
        east.api.put(tree_of("apps/v1", "Deployment", name) | {"spec": spec})
    output = " ".join(meshes.run(command).output.split())
    assert set(re.findall(r"gateway (\S+) cannot call", output)) == {f"{SYSTEM}/ingress"}
    assert "gateway.istio.io/managed=istio.io-gateway-controller" in output
