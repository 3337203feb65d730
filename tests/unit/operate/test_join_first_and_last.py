"""What `join` checks before its first change, and what it says at its end."""

import pytest

from peerd import __version__
from tests.support.fakes.running_istio import Meshes, secret, tree_of
from tests.support.rigs.newcomer import next_command
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, apart, refusal, succeed, with_secrets

ALONE = JOIN.replace(",west", "")
PROXY = "http://user:password@proxy.example:3128"


@pytest.fixture
def meshes(monkeypatch):
    return Meshes(monkeypatch)


def edit_istiod(cluster, env=(), env_from=(), **pod):
    tree = cluster.get("Deployment", "istiod") | {"apiVersion": "apps/v1", "kind": "Deployment"}
    spec = tree["spec"]["template"]["spec"]
    spec |= pod
    spec["containers"][0]["env"] += env
    spec["containers"][0]["envFrom"] = list(env_from)
    cluster.api.put(tree)


def expect(meshes, cause, line=ALONE):
    if cause:
        error = refusal(meshes, line)
        assert cause in error
        assert "password" not in error
    else:
        succeed(meshes, f"{line} --dry-run")


@pytest.mark.parametrize(
    ("variables", "cause"),
    [
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": ".cluster.local,10.0.0.0/8"}, "peerd.istio-system.svc"),
        ({"https_proxy": PROXY, "no_proxy": "system.svc,.svc:443,peerd,*svc"}, "NO_PROXY"),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": ".peerd.istio-system.svc", "no_proxy": "*"}, "NO_PROXY"),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": "localhost, .SVC"}, ""),
        ({"HTTPS_PROXY": PROXY, "no_proxy": "*.istio-system.svc:15019"}, ""),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": "peerd.istio-system.svc"}, ""),
        ({"HTTP_PROXY": PROXY}, ""),
        ({"PILOT_MULTICLUSTER_KUBECONFIG_PATH": "/peers"}, "PILOT_MULTICLUSTER_KUBECONFIG_PATH"),
        ({"DISABLE_HTTP2": "false"}, "DISABLE_HTTP2"),
    ],
)
def test_variables_that_keep_istiod_from_the_mirrors(meshes, variables, cause):
    edit_istiod(*apart(meshes, "east"), [{"name": name, "value": value} for name, value in variables.items()])
    expect(meshes, cause)


@pytest.mark.parametrize("source", ["envFrom", "valueFrom", "webhook"])
def test_a_proxy_is_found_outside_the_deployment(meshes, source):
    (east,) = apart(meshes, "east")
    east.api.put(secret("proxy", {"HTTPS_PROXY": PROXY.encode()}))
    env = [{"name": "HTTPS_PROXY", "valueFrom": {"secretKeyRef": {"name": "proxy", "key": "HTTPS_PROXY"}}}]
    if source == "envFrom":
        edit_istiod(east, env_from=[{"secretRef": {"name": "proxy"}}])
    elif source == "valueFrom":
        edit_istiod(east, env)
    else:
        labels = east.get("Deployment", "istiod")["spec"]["template"]["metadata"]["labels"]
        east.api.put(
            tree_of("v1", "Pod", "istiod-a", labels=labels)
            | {
                "spec": {"containers": [{"env": env}]},
                "status": {"conditions": [{"type": "Ready", "status": "True"}]},
            }
        )
    expect(meshes, "NO_PROXY")
    expect(meshes, "NO_PROXY", f"{ALONE} --generate")


def test_an_istiod_on_the_host_network_needs_cluster_dns_and_the_ranges_of_its_nodes(meshes, tmp_path):
    (east,) = apart(meshes, "east")
    edit_istiod(east, hostNetwork=True)
    expect(meshes, "ClusterFirstWithHostNet")
    edit_istiod(east, dnsPolicy="ClusterFirstWithHostNet")
    expect(meshes, "peerd.networkPolicy.istiodRanges")
    (tmp_path / "values").write_text("peerd: {networkPolicy: {istiodRanges: [10.0.0.0/16]}}")
    expect(meshes, "", f"{ALONE} --values {tmp_path}/values")


def test_a_doubt_about_istiod_stops_no_upgrade(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    edit_istiod(east, hostNetwork=True)
    assert "istiodRanges" in succeed(meshes, f"{JOIN} --image peerd:2")


@pytest.mark.parametrize(
    ("rule", "is_open"),
    [
        ({}, True),
        ({"ports": [{"port": 443}, {"protocol": "UDP"}]}, False),
        ({"ports": [{"port": 15000, "endPort": 16000}]}, True),
        ({"to": [{"namespaceSelector": {"matchLabels": {"team": "dns"}}}]}, False),
        ({"to": [{"podSelector": {"matchLabels": {"app.kubernetes.io/name": "peerd"}}}]}, True),
    ],
)
def test_a_policy_for_istiods_egress_must_lead_to_peerd(meshes, rule, is_open):
    (east,) = apart(meshes, "east")
    spec = {"podSelector": {}, "policyTypes": ["Egress"], "egress": [rule]}
    east.api.put(tree_of("networking.k8s.io/v1", "NetworkPolicy", "strict") | {"spec": spec})
    expect(meshes, "" if is_open else "NetworkPolicy istio-system/strict")


def test_the_plan_names_the_policies_that_would_cut_peerd_and_its_gateway_off(meshes):
    (east,) = apart(meshes, "east")
    for name, spec in {
        "strict": {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]},
        "istiod": {"podSelector": {"matchLabels": {"app": "istiod"}}, "egress": [{}]},
    }.items():
        east.api.put(tree_of("networking.k8s.io/v1", "NetworkPolicy", name) | {"spec": spec})
    plan = " ".join(succeed(meshes, f"{ALONE} --dry-run").split())
    assert says(plan, "join.policy-stops-peerd", "istio-system/strict")
    assert says(plan, "join.policy-stops-peers", "istio-system/strict")


@pytest.mark.parametrize(
    ("image", "code", "is_named"),
    [
        (f"peerd:{__version__}", 0, False),
        ("registry.example.com:5000/peerd:t0930", 0, False),
        ("peerd:99.0.0", 0, True),
        ("peerd:0.1.0", 1, True),
        (f"peerd:v0.4.0-arm@sha256:{'a' * 64}", 1, True),
    ],
)
def test_an_image_of_another_release_is_named_and_a_too_old_one_refused(meshes, image, code, is_named):
    apart(meshes, "east")
    for how in ("--dry-run", "--generate"):
        result = meshes.run(f"{ALONE} {how} --image {image}")
        assert (result.exit_code, says(result.output, "join.other-release")) == (code, is_named)


def test_what_holds_for_all_clusters_is_said_once(meshes):
    apart(meshes)
    error = refusal(meshes, f"{JOIN} --no-set-istiod-flags")
    assert (error.count("lacks flags"), "east, west: Deployment" in error) == (1, True)
    output = succeed(meshes, f"{JOIN} --local-hop --dry-run")
    for text in (
        "istiod 1.30.3 in",
        "Warnings about Istio",
        "--internal-load-balancer",
        "twice the CPU",
        "has the flags too",
    ):
        assert output.count(text) == 1, text
    assert "Next:" not in output


def test_the_last_lines_name_what_is_missing(meshes):
    east, *_ = apart(meshes, "east", "west", "north")
    end = succeed(meshes, ALONE).partition("Done.\n")[2]
    assert says(end, "join.later-istiods", "east")
    assert next_command(end) == "peerd multicluster card --context east"
    assert says(meshes.run(f"{JOIN} --no-restart").output.splitlines()[-1], "join.run-again")
    end = succeed(meshes, f"{JOIN} --kubeconfig own")
    assert says(end, "join.label-next")
    assert next_command(end) == "peerd status --contexts east,west --kubeconfig own"
    east.api.put(tree_of("v1", "Service", "shared", labels={"istio.io/global": "true"}))
    assert not says(succeed(meshes, JOIN.replace("west", "west,north")), "join.label-next")


def test_a_remote_secret_that_stays_is_named_at_the_end(meshes):
    with_secrets(meshes)
    assert says(succeed(meshes, f"{JOIN} --keep-remote-secrets east"), "join.secrets-stay", "east")
