"""`peerd join`, `peerd leave` and the refusal of `peerd install`, on recorded installations of Istio."""

import base64
import itertools
import re
import time

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from peerd.identity.ca_create import write_new
from peerd.kube.base import ApiError, Response
from peerd.model.mode import LEAVE_MODE
from peerd.model.problems.addon import AddonProblem
from peerd.operate.install.foreign import refusals
from peerd.operate.install.install_file import InstallFile
from peerd.operate.pages import ClusterRow, NameRow
from peerd.transport.tls import public_key_sha256
from tests.support.fakes.fake_apiserver import kinds
from tests.support.fakes.running_istio import (
    REMOTE,
    SYSTEM,
    Meshes,
    ca_files,
    peerd,
    recorded,
    root,
    root_pem,
    secret,
    self_signed,
    tree_of,
)
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, LEAVE, apart, flags, steps, succeed, with_secrets


@pytest.fixture
def meshes(monkeypatch):
    return Meshes(monkeypatch)


def test_default_meshes_keep_their_ca_and_their_names(meshes):
    east, _ = apart(meshes)
    assert steps(succeed(meshes, JOIN)) == [
        *(
            "Create Secret",
            "Add the root",
            "Create ProxyConfig",
            "Restart istiod",
            "Install peerd",
        ),
        *("Restart the ztunnels", "Restart waypoints", "Link to", "Wait until"),
    ]
    assert east.trusted == root_pem("east", "west")
    assert east.get("Secret", "cacerts")["data"].items() > self_signed("east")["data"].items()
    assert flags(east).items() > {("CLUSTER_ID", "Kubernetes"), ("AMBIENT_ENABLE_MULTI_NETWORK", "true")}
    assert east.releases["peerd"]["clusterId"] == "east"
    assert east.releases["peerd"]["settings"] == {"ca-cluster-id": "Kubernetes", "global-names": "asked"}
    assert east.restarts == ["istiod", "ztunnel", "waypoint"]
    assert says(succeed(meshes, "join --contexts east,west"), "join.nothing-to-do")
    assert steps(succeed(meshes, "join --contexts east,west --image peerd:2")) == [
        "Upgrade peerd",
        "Wait until",
    ]


def test_peerd_follows_the_revision_that_serves_the_ztunnels_in_any_namespace(meshes):
    moved = {SYSTEM: "mesh"}
    ca = secret("cacerts", ca_files("east"), namespace="mesh")
    east = meshes.add("east", *recorded("default", moved), *recorded("revision", moved), ca)
    assert says(succeed(meshes, JOIN.replace("east,west", "east")), "join.revision", "mesh", "blue")
    assert east.releases["peerd"]["revision"] == "blue"
    assert all("AMBIENT_ENABLE_MULTI_NETWORK" in flags(east, name) for name in ("istiod", "istiod-blue"))
    apart(meshes, "west")
    assert "peerd.gateways.trustedNamespaces" in meshes.run(JOIN).stderr


@pytest.mark.parametrize(
    ("line", "answer", "code"), [(JOIN, "n", 1), (JOIN, "", 1), (f"{JOIN} --dry-run", "y", 0)]
)
def test_nothing_changes_without_a_confirmation(meshes, line, answer, code):
    apart(meshes)
    result = meshes.run(line, answer)
    assert (result.exit_code, meshes.writes) == (code, 0)
    assert "OPEN CONNECTIONS" in result.stdout


def test_a_script_must_name_each_new_root(meshes):
    apart(meshes)
    east, west = (f"--approve-root {public_key_sha256(root(each).certificate)}" for each in meshes.clusters)
    assert west in meshes.run(f"{JOIN} --yes {east}").stderr
    assert not meshes.writes
    assert meshes.run(f"{JOIN} --yes {east} {west}", answer="").exit_code == 0


HELMS_MARK = '"operator.istio.io/component"'
ISTIOCTL, FLUX = (
    {HELMS_MARK: f'"{key}"'} for key in ("operator.istio.io/version", "helm.toolkit.fluxcd.io/name")
)
NO_FLAGS = f"{JOIN} --no-set-istiod-flags"


@pytest.mark.parametrize(
    ("line", "changes", "more", "fix"),
    [
        (NO_FLAGS, {}, [], "Helm (istiod):\n    env:\n      AMBIENT_ENABLE_MULTI_NETWORK: 'true'"),
        (NO_FLAGS, ISTIOCTL, [], "IstioOperator file:\n    spec:\n      values:\n        pilot:"),
        (JOIN, FLUX, [], "would undo a change by hand"),
        (JOIN.replace("--image peerd:1", ""), {}, [], "--image: is missing"),
        (f"{JOIN} --name east=west", {}, [], "the same name"),
        (f"{JOIN} --name east=$(id)", {}, [], "cannot be a cluster's name"),
        (JOIN, {"trustDomain: cluster.local": "trustDomain: other"}, [], "meshConfig.trustDomain"),
        (JOIN, {":1.30.3": ":1.25.0"}, [], "is not supported"),
        (JOIN, {'"RUST_BACKTRACE"': '"NETWORK"'}, [], "make them equal"),
        (JOIN, {'"RollingUpdate"': '"OnDelete"'}, [], "use --no-restart"),
        (JOIN, {f"{SYSTEM}/ztunnel": "none/none"}, [], "has no ztunnel"),
        (JOIN, {'"app": "istiod"': '"app": "other"'}, [], "no istiod runs"),
        (JOIN, {}, [peerd("standalone", "east")], "in mode standalone"),
        (JOIN, {}, [peerd("split", "east")], LEAVE_MODE),
        (JOIN, {}, [secret("cacerts", ca_files("unused"))], "its next start would change the root"),
        (
            JOIN,
            {},
            [secret("cacerts", ca_files("east"), ownerReferences=[{"kind": "ExternalSecret", "name": "ca"}])],
            "belongs to ExternalSecret ca",
        ),
        (
            JOIN,
            {},
            [tree_of("networking.istio.io/v1beta1", "ProxyConfig", "own")],
            "ISTIO_META_NETWORK: east-net",
        ),
    ],
)
def test_join_refuses_before_it_changes_anything(meshes, line, changes, more, fix):
    east = meshes.add("east", *recorded("default", changes), self_signed("east"))
    apart(meshes, "west")
    for tree in more:
        east.api.put(tree)
    result = meshes.run(line)
    assert (result.exit_code, meshes.writes) == (1, 0)
    assert fix in result.stderr


def assert_calls_work(start, east, west):
    for cluster, other in ((east, west), (west, east)):
        assert start is apart or not cluster.dropped
        if cluster.get("Gateway", other.context):
            assert len(cluster.releases) == len(other.releases) == 2
            assert root_pem(other.context if start is apart else "common") in cluster.trusted
            assert root_pem(cluster.context if start is apart else "common") in other.trusted
        else:
            assert cluster.get("Secret", "remote") or start is apart


@pytest.mark.parametrize("start", [apart, with_secrets])
@pytest.mark.parametrize("then", [JOIN, LEAVE], ids=["join", "leave"])
@pytest.mark.parametrize("first", [JOIN, LEAVE], ids=["join", "leave"])
def test_either_command_finishes_after_an_interruption_at_any_write(meshes, start, first, then):
    start(meshes)
    results = {LEAVE: meshes.state()}
    succeed(meshes, JOIN)
    results[JOIN] = meshes.state()
    for write in itertools.count(
        1, 1 if first == then else 3
    ):  # a change of mind is only sampled, to save time
        east, west = start(meshes)
        if first == LEAVE:
            succeed(meshes, JOIN)
            east.restarts.clear()
        is_done = meshes.run(first, fail_at=write).exit_code == 0
        assert_calls_work(start, east, west)
        succeed(meshes, then)
        assert_calls_work(start, east, west)
        assert meshes.state() == results[then], f"write {write}"
        assert east.restarts.count("ztunnel") <= len({first, then})
        if is_done:
            break
    assert write > 15


@pytest.mark.parametrize("write", range(1, 7))
def test_a_write_that_is_refused_on_the_way_has_the_exit_code_3(meshes, write):
    def refuse_a_later_write():
        meshes.writes += 1
        if meshes.writes == write:
            raise ApiError("patch", Response(403, b"{}"))

    apart(meshes)
    meshes.before_write = refuse_a_later_write
    assert meshes.run(JOIN).exit_code == 3


def test_without_a_restart_the_link_waits_for_new_certificates(meshes, monkeypatch):
    east, _ = apart(meshes)
    now = time.time()
    for hours, is_linked in ((0, False), (12.9, False), (13.1, True)):
        monkeypatch.setattr(time, "time", lambda later=hours * 3600: now + later)
        meshes.run(f"{JOIN} --no-restart")
        assert bool(east.get("Gateway", "west")) == is_linked
    assert "ztunnel" not in east.restarts


def test_a_third_cluster_comes_and_goes(meshes):
    east, *_ = apart(meshes, "east", "west", "north")
    succeed(meshes, JOIN)
    before = meshes.state()
    succeed(meshes, JOIN.replace("west", "west,north"))
    assert east.trusted == root_pem("east", "west", "north")
    assert "linked with west" in meshes.run("leave --context north --peers east").stderr
    succeed(meshes, "leave --context north --peers east,west")
    assert meshes.state() == before


def test_leave_keeps_a_ca_that_was_replaced_after_join(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    east.api.put(secret("cacerts", ca_files("west") | {"root-cert.pem": root_pem("east", "west")}))
    succeed(meshes, LEAVE)
    assert root_pem("west") in east.trusted


def test_no_cluster_keeps_a_kubeconfig_or_can_change_the_one_that_returns(meshes):
    east, west = with_secrets(meshes)
    succeed(meshes, f"{JOIN} --keep-remote-secrets west")
    assert west.get("Secret", "remote")
    assert not east.get("Secret", "remote")
    succeed(meshes, JOIN)
    secrets = [tree for each in (east, west) for tree in each.api.objects("Secret").values()]
    stored = b"".join(base64.b64decode(value) for tree in secrets for value in tree["data"].values())
    assert b"kubeconfig" not in stored
    assert base64.b64encode(b"kubeconfig o") not in stored
    (name,) = (name for _, name in west.api.objects("Secret") if name.startswith("peerd-join-"))
    west.api.put(secret(name, {"sealed": b'{"data": {"west": "ZXZpbA=="}}'}))
    assert "was changed" in meshes.run(LEAVE).stderr
    assert not east.get("Secret", "remote")
    assert east.get("Gateway", "west")


def test_a_remote_secret_stays_while_a_caller_needs_it(meshes):
    east, west = with_secrets(meshes)
    service = kinds.service("reviews", **{"istio.io/global": "true"})
    of_service = {"kubernetes.io/service-name": "reviews"}
    east.api.put(service)
    west.api.put(service)
    west.api.put(
        tree_of("discovery.k8s.io/v1", "EndpointSlice", "a", "shop", labels=of_service) | {"endpoints": [{}]}
    )
    east.api.put(tree_of("v1", "Pod", "old", "shop", labels={"security.istio.io/tlsMode": "istio"}))
    assert "sidecar, such as shop/old" in meshes.run(JOIN).stderr
    east.api.delete("Pod", "shop", "old")
    host = "reviews.shop.svc.cluster.local"
    for here, there, reason, stays in (
        (1, 0, "serving", True),
        (0, 1, "drained", True),
        (1, 1, "left-out", True),
        (0, 1, "serving", False),
    ):
        rows = (
            ClusterRow("east", "", here),
            ClusterRow("west", "west", there, 100 * (reason == "serving"), reason),
        )
        meshes.names = [NameRow("reviews", "shop", host, rows)]
        assert ("shop/reviews would lose" in meshes.run(JOIN).stderr) == stays
        assert bool(east.get("Secret", "remote")) == stays


def test_a_remote_secret_stays_while_either_peerd_reports_that_calls_would_differ(meshes):
    east, west = with_secrets(meshes)
    west.problems = [AddonProblem.WaypointsInSeries("Service/shop/reviews", "metadata.labels", "east")]
    assert "in west, Service/shop/reviews" in meshes.run(JOIN).stderr
    assert east.get("Secret", "remote")
    assert "FAIL" in succeed(meshes, f"{JOIN} --force")
    assert "FAIL" not in succeed(meshes, f"{LEAVE} --dry-run")
    assert "FAIL" in succeed(meshes, "leave --context east --force --dry-run")


def test_a_link_stays_until_istio_can_take_over(meshes):
    east, west = with_secrets(meshes)
    succeed(meshes, JOIN)
    meshes.sync_status = "timeout"
    assert says(meshes.run(LEAVE).stderr, "join.cannot-read", "west")
    west.api.delete("Gateway", SYSTEM, "istio-eastwestgateway")
    assert says(meshes.run(LEAVE).stderr, "join.gateway-gone")
    assert east.get("Gateway", "west")
    succeed(meshes, f"{LEAVE} --force")


def disguises():
    """Objects that would mislead the commands if a tenant's namespace counted."""
    roots = tree_of("v1", "ConfigMap", "istio-ca-root-cert") | {
        "data": {"root-cert.pem": root_pem("evil").decode()}
    }
    return [
        *(
            tree
            for name in ("default", "revision", "multicluster")
            for tree in recorded(name, {"cluster.local": "evil", ":1.30.3": ":1.1.1"})
            if "namespace" in tree["metadata"]
        ),
        roots,
        self_signed("evil"),
        secret("cacerts", ca_files("evil")),
        secret("remote", dict.fromkeys(("east", "west", "Kubernetes"), b"evil"), labels=REMOTE),
        secret("peerd-join", {"journal": b'{"name": "evil"}'}),
        tree_of("networking.istio.io/v1beta1", "ProxyConfig", "peerd-join"),
        peerd("standalone", "evil"),
        *(kinds.remote_gateway(name, "203.0.113.9") for name in ("east", "west", "evil")),
    ]


@settings(max_examples=6, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    start=st.sampled_from([apart, with_secrets]),
    tenant=st.sampled_from(["aaa", "default", "istio-system-2", "zzz"]),
    random=st.randoms(use_true_random=False),
)
def test_no_tenant_changes_the_plans_or_what_is_trusted(meshes, start, tenant, random):
    def outcome(trees):
        clusters = start(meshes)
        for cluster, tree in itertools.product(clusters, trees):
            cluster.api.put(tree | {"metadata": tree["metadata"] | {"namespace": tenant}})
        joined = succeed(meshes, JOIN), [(each.trusted, dict(each.releases)) for each in clusters]
        return joined, succeed(meshes, LEAVE)

    assert outcome([tree for tree in disguises() if random.random() < 0.7]) == outcome([])


@settings(max_examples=6, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(roots=st.permutations(["west", "evil", "worse"]), claimed=st.sampled_from(["evil", "north", "west"]))
def test_a_peer_gets_trust_only_for_the_root_that_it_signs_with_and_only_with_consent(meshes, roots, claimed):
    """West trusts more roots, and has a link and a remote secret of its own. Later it changes its CA."""
    apart(meshes)
    usual = re.findall(r"\. east(?:, west)?: (.*)", succeed(meshes, f"{JOIN} --dry-run"))
    east = meshes.clusters["east"]
    west = meshes.add(
        "west",
        *recorded("default"),
        secret("cacerts", ca_files("west") | {"root-cert.pem": root_pem(*roots)}),
        secret("remote", {claimed: b"evil"}, labels=REMOTE),
        kinds.remote_gateway(claimed, "203.0.113.9"),
    )
    assert re.findall(r"\. east(?:, west)?: (.*)", succeed(meshes, JOIN)) == usual
    west.api.put(secret("cacerts", ca_files(roots[0]) | {"root-cert.pem": root_pem(*roots, "east")}))
    meshes.run(f"{JOIN} --yes")
    assert east.trusted == root_pem("east", "west")


@pytest.mark.parametrize(
    ("fields", "change"),
    [
        ({"cluster": "other"}, "cluster: from east to other"),
        ({"network": "other"}, "network: from east-net to other"),
        ({"trust_domain": "other"}, "trustDomain: from cluster.local to other"),
        ({"namespace": "other"}, "installNamespace: from istio-system to other"),
        ({"ca_address": "ca:443"}, "caAddress: from (none) to ca:443"),
        ({"certificates": "other"}, "peerd.certificates: from the mesh's own root"),
    ],
)
async def test_install_refuses_to_change_a_mesh_that_it_did_not_install(
    meshes, tmp_path, monkeypatch, fields, change
):
    monkeypatch.chdir(tmp_path)
    for name in ("east", "other"):
        write_new(tmp_path / name, ca_files(name))
    east = meshes.add("east", *recorded("multicluster"), self_signed("east"))
    same = {"cluster": "east", "network": "east-net", "version": "1.30.3", "certificates": "east"}
    wanted = InstallFile(**same | fields)
    assert not await refusals(InstallFile(**same), east)
    (problem,) = await refusals(wanted, east)
    assert change in problem
    assert "peerd join --context east" in problem
    east.api.put(tree_of("v1", "Namespace", wanted.namespace, "", labels={"a": "b"}), manager="peerd-install")
    assert not await refusals(wanted, east)
