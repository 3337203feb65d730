"""`peerd install` as a user runs it. Stand-ins for kubectl and helm answer, and record what they are told."""

import json
import shutil
import subprocess

import pytest
from click.testing import CliRunner

from peerd.cli.main import main
from tests.support.wording import says

TOOL = """#!/bin/sh
told="${0##*/} $*"
case "$told" in *--dry-run=server*) echo "{}"; [ -z "$DENIED" ] && exit; echo "$DENIED" >&2; exit 1 ;; esac
echo "$told" >> told
case "$told" in *" -") while read -r line; do echo "  $line" >> told; done ;; esac
case "$told" in
  $FAIL) echo "Error: it broke" >&2; exit 1 ;;
  *"auth can-i * *"*) exit 1 ;;
  "helm version"*) echo "$HELM" ;;
  "helm list"*) echo "$RELEASES" ;;
  "helm upgrade"*) echo "NOTES: a long text" ;;
  */version) echo '{"gitVersion": "'$KUBERNETES'"}' ;;
  "kubectl get deployments --selector"*json) echo '{"items": []}' ;;
  "kubectl get deployments --"*) echo "$ARGUMENTS" ;;
  "kubectl get namespace "*) echo "$NETWORK" ;;
  "kubectl get configmap istio "*) echo "$MESH" ;;
  "kubectl get configmaps --selector"*) echo '{"items": ['"$DOMAINS"']}' ;;
  "kubectl get services "*) echo '{"items": ['"$SERVICES"']}' ;;
  "kubectl get deployments,"*) echo '{"items": ['"$ITEMS"']}' ;;
esac
"""


@pytest.fixture
def install(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "sh").symlink_to(shutil.which("sh"))
    for name in ("helm", "kubectl"):
        (tmp_path / name).write_text(TOOL)
        (tmp_path / name).chmod(0o755)
    (tmp_path / "told").touch()

    def run(*flags, fields="", ca="peerd: {image: peerd, certificates: certs}\n", **answers):
        (tmp_path / "east.yaml").write_text(f"cluster: east\nnetwork: a\nversion: 1.31.6\n{ca}{fields}")
        usual = {"HELM": "v3.22.0+g1", "KUBERNETES": "v1.34.2-gke.5", "RELEASES": "[]", "FAIL": "none"}
        environment = {"PATH": str(tmp_path), "KUBECONFIG": str(tmp_path / "config"), **usual, **answers}
        result = CliRunner().invoke(
            main, ["install", "east.yaml", *flags], env=environment, catch_exceptions=False
        )
        return result, (tmp_path / "told").read_text()

    return run


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        ({"DENIED": "webhook labels denied the request"}, "refuses release ztunnel"),
        ({"PATH": "/nowhere"}, "helm: is not on the PATH"),
        ({"FAIL": "*/version"}, "the cluster does not answer"),
        ({"KUBERNETES": "v1.27.3"}, "Kubernetes 1.27.3: is too old"),
        ({"HELM": "v3.16.1", "fields": "onConflict: Force"}, "helm 3.16.1: cannot take over objects"),
        ({"FAIL": "*can-i patch clusterrole*"}, "you may not write clusterroles, clusterrolebindings;"),
        ({"FAIL": "helm template ztunnel*"}, "chart ztunnel: cannot be used; check repository.url"),
        ({"FAIL": "helm template peering*"}, "chart peering: cannot be used; check peerd.charts"),
        ({"FAIL": "kubectl get secret*"}, "peerd.certificates certs: is not a folder"),
        ({"FAIL": "kubectl get secret*", "ca": "peerd: {certificates: .}"}, "with a cluster's CA"),
        ({"FAIL": "kubectl get secret*", "ca": "caAddress: ca:443"}, "needs the secret istiod-tls in"),
        (
            {
                "FAIL": "kubectl get secret*",
                "ca": "",
                "ARGUMENTS": "--mode=standalone --ca-addr=ca:443",
                "NETWORK": "a",
            },
            "caAddress: is missing, but peerd uses an external CA here",
        ),
        ({"FAIL": "kubectl get configmap*", "ca": "caAddress: ca:443"}, "install the CA first"),
        ({"FAIL": "kubectl [gc][er][te]* [c-][r-][d]*"}, "gatewayApi.url https://github.com/"),
        ({"DOMAINS": '{"data": {"trustDomain": "west.example"}}'}, "this cluster lists west.example;"),
        ({"RELEASES": '[{"name": "ztunnel", "namespace": "x"}]'}, "write `ztunnelNamespace: x`"),
    ],
)
def test_nothing_changes_if_the_installation_could_not_finish(install, given, problem):
    result, told = install(**given)
    assert result.exit_code == 1
    assert problem in result.stderr
    assert " apply " not in told
    assert " upgrade " not in told


@pytest.mark.parametrize(
    ("helm", "flags", "warns"),
    [
        ("v3.13.3+g1", "--reuse-values", True),
        ("v3.14.0+g1", "--reset-then-reuse-values", True),
        ("v3.17.0+g1", "--reset-then-reuse-values", False),
        ("v4.2.0+g1", "--reset-then-reuse-values --server-side=false", False),
    ],
)
def test_each_helm_gets_flags_that_it_knows(install, helm, flags, warns):
    result, told = install(HELM=helm)
    assert says(result.stdout, "install.ready", "east")
    assert "NOTES" not in result.output
    assert told.count(f"istio-system {flags} --values -") == 5
    assert ("is not supported" in result.stderr) == warns


def test_source_ranges_that_miss_a_second_gateway_stop_the_installation(install):
    services = (
        json.dumps(
            {"metadata": {"name": "istio-eastwest", "namespace": each}, "spec": {"type": "LoadBalancer"}}
        )
        for each in ("istio-system", "istio-eastwest")
    )
    fields = "values: {peering: {eastwest: {service: {spec: {loadBalancerSourceRanges: [10.0.0.0/8]}}}}}"
    result, told = install(fields=fields, SERVICES=",".join(services))
    assert "Gateway istio-eastwest/istio-eastwest STAYS OPEN" in result.stderr
    assert (result.exit_code, " upgrade " in told) == (1, False)

    result, told = install(fields=fields, FAIL="kubectl get services*")
    assert "Services cannot be listed, so their limits are not known: Error: it broke" in result.stderr
    assert (result.exit_code, " upgrade " in told) == (1, False)


@pytest.mark.parametrize(
    ("running", "problem"),
    [
        (
            "--mode=standalone --cluster-id=east2",
            "this is cluster east2, but the install file is for cluster east;",
        ),
        ("--cluster-id=east --cluster-id=west", "this is cluster west,"),  # a second revision, or an istiod
        ("--mode=addon --cluster-id=west", "this is cluster west,"),
        ("--mode=addon --cluster-id=east", "peerd runs in another mode here"),
    ],
)
def test_the_command_and_its_script_keep_the_name_and_mode_of_a_cluster(install, tmp_path, running, problem):
    result, _ = install(ARGUMENTS=running)
    variables = {
        "PATH": str(tmp_path),
        "ARGUMENTS": running,
        "FAIL": "none",
        "over_istio": "yes",
        "charts": "c",
    }
    script = install("--generate")[0].stdout
    done = subprocess.run(["sh", "-c", script], env=variables, capture_output=True, text=True, check=False)
    assert (result.exit_code, done.returncode) == (1, 1)
    assert problem in result.stderr
    assert problem in done.stderr
    assert " apply " not in (tmp_path / "told").read_text()


def test_a_cluster_whose_name_cannot_be_read_is_left_alone(install):
    result, told = install(FAIL="kubectl get deployments --*")
    assert (result.exit_code, " apply " in told) == (1, False)


@pytest.mark.parametrize("mode", ["standalone", "addon"])
@pytest.mark.parametrize(
    ("network", "mesh", "refusal"),
    [
        ("a", "rootNamespace: x\ntrustDomain: cluster.local\ntrustDomainAliases: []", ""),
        ("a", "rootNamespace: x", ""),
        ("b", "", "network: would change from b to a;"),
        ("a", "trustDomain: east.example\n", "trustDomain: would change from east.example to cluster.local;"),
    ],
)
def test_a_new_network_or_trust_domain_needs_force(install, mode, network, mesh, refusal):
    running = {
        "ARGUMENTS": f"--mode={mode} --cluster-id=east --cluster-id=",
        "NETWORK": network,
        "MESH": mesh,
    }
    result, told = install("--wait=0", f"--mode={mode}", **running)
    assert (result.exit_code, "helm upgrade" in told) == ((1, False) if refusal else (0, True))
    assert refusal in result.stderr
    if refusal:
        assert install("--wait=0", f"--mode={mode}", "--force", **running)[0].exit_code == 0


@pytest.mark.parametrize(("current", "asks"), [("west", True), ("east", False)])
def test_it_asks_if_another_context_has_the_name(install, tmp_path, current, asks):
    contexts = [{"name": name, "context": {}} for name in ("east", "west")]
    (tmp_path / "config").write_text(json.dumps({"contexts": contexts, "current-context": current}))
    result, told = install("--wait=0")
    assert (says(result.stdout, "install.asks", "east", "west"), " apply " not in told) == (asks, asks)


def test_an_older_kubernetes_gets_no_gateway(install):
    result, told = install(KUBERNETES="v1.29.4")
    assert result.exit_code == 0
    assert "Kubernetes 1.29.4: cannot run an east-west gateway" in result.stderr
    assert told.partition("helm upgrade")[2].count("create: false") == 2


def test_a_kubernetes_that_istio_does_not_support_gets_a_warning(install):
    result, _ = install(KUBERNETES="v1.31.9")
    assert says(result.stderr, "install.kubernetes-unsupported", "1.31.9", "1.31.6", "1.32")


def test_a_failed_step_shows_its_error_and_ends_the_run(install):
    result, told = install(FAIL="helm upgrade --install istio-cni*")
    assert (result.exit_code, result.stderr.splitlines()[0]) == (1, "peerd: error: it broke")
    assert "--install ztunnel" not in told


def test_ztunnels_are_left_alone_while_peerd_is_not_ready(install, monkeypatch):
    monkeypatch.setattr("peerd.operate.install.readiness._PAUSE_SECONDS", 0.2)
    result, told = install("--wait=1", FAIL="kubectl get deployments,*")
    assert result.exit_code == 1
    assert says(result.stderr, "install.not-ready", "Error: it broke")
    assert "--install ztunnel" not in told


@pytest.mark.parametrize(("kubernetes", "release"), [("v1.30.14-eks-1", "v1.4.0"), ("v1.31.0", "v1.6.3")])
def test_a_cluster_gets_the_newest_gateway_api_that_it_accepts(install, kubernetes, release):
    _, told = install("--wait", "0", KUBERNETES=kubernetes, FAIL="kubectl get crd*")
    (applied,) = [line for line in told.splitlines() if "apply" in line and "gateway-api" in line]
    assert f"/{release}/" in applied


@pytest.mark.parametrize("flags", [(), ("--generate",)])
@pytest.mark.parametrize(
    ("tag", "fields", "code"),
    [
        ("0.4.0", "", 1),
        ("0.11.0", "", 1),
        ("99.0.0", "", 0),
    ],
)
def test_an_image_of_another_release_is_named_and_a_too_old_one_refused(install, flags, tag, fields, code):
    ca = f"peerd: {{image: 'peerd:{tag}', certificates: certs}}\n"
    result, told = install("--wait=0", *flags, ca=ca, fields=fields)
    assert (result.exit_code, says(result.stderr, "join.other-release")) == (code, True)
    assert not (code and (told or result.stdout))
