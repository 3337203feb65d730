"""`peerd install`: how it reads a cluster's description, and what it passes to kubectl and helm."""

import json
import os
import subprocess
import sys
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from peerd.model.mode import LEAVE_MODE
from peerd.operate.install.implied import Implied
from peerd.operate.install.install_file import InstallFile, InvalidInstallFileError, read_install_file
from peerd.operate.install.releases import releases
from peerd.operate.install.script import script
from peerd.operate.install.trust_domains import other_trust_domains
from tests.support.wording import says

EAST = {
    "cluster": "east",
    "network": "east-net",
    "version": "1.31.6",
    "peerd": {"image": "example.com/peerd"},
}
ISTIO = yaml.safe_load((Path(__file__).parent / "istio_values.yaml").read_text())
# Values that every Istio chart has, and prefixes under which any field is allowed.
EVERYWHERE, OPEN = {"profile", "global.platform"}, ("meshConfig.", "env.", "resources.limits.")
THEIRS = """
apiVersion: operator.gloo.solo.io/v1
kind: ServiceMeshController
metadata:
  name: managed-istio
  labels:
    app.kubernetes.io/name: managed-istio
spec:
  cluster: cluster1
  network: cluster1
  dataplaneMode: Ambient
  installNamespace: istio-system
  version: 1.27.8
"""
SAVED = yaml.safe_dump({"kind": "List", "metadata": {}, "items": [yaml.safe_load(THEIRS)]})


def described(mode="", **fields):
    return read_install_file(yaml.safe_dump(EAST | fields).encode(), mode)[0]


def problems(**fields):
    with pytest.raises(InvalidInstallFileError) as refused:
        releases(described(**fields))
    return refused.value.problems


@pytest.mark.parametrize(
    ("field", "typed", "meant"),
    [
        ("version", "v1.30.3", "1.30.3"),
        ("platform", "OpenShift", "openshift"),
        ("scalingProfile", "demo", "Demo"),
        ("onConflict", "force", "Force"),
        ("image.repository", "https://example.com:5000/istio/", "example.com:5000/istio"),
        ("repository.url", "oci://example.com/charts/", "oci://example.com/charts"),
        ("peerd.certificates", "~/certs", "/home/me/certs"),
        ("peerd.charts", "$HOME/charts", "/home/me/charts"),
    ],
)
def test_a_value_is_read_as_people_type_it(field, typed, meant, monkeypatch):
    monkeypatch.setenv("HOME", "/home/me")
    assert described(**{field: typed}) == described(**{field: meant}) != described()


@pytest.mark.parametrize("text", [THEIRS, SAVED])
def test_a_service_mesh_controller_is_read_as_it_is(text):
    wanted, warnings = read_install_file(text.encode())
    assert wanted == InstallFile("cluster1", "cluster1", "1.27.8", implied=Implied("cluster1", True, True))
    assert [each.partition(":")[0] for each in warnings] == [
        "version 1.27.8",
        "mode",
        "trustedDomains",
        "peerd.image",
    ]


@pytest.mark.parametrize(("mode", "is_warned"), [("", True), ("addon", False), ("standalone", False)])
def test_a_service_mesh_controller_without_a_mode_is_said_to_give_no_waypoints(mode, is_warned):
    warnings = " ".join(read_install_file(THEIRS.encode(), mode)[1])
    assert says(warnings, "install.no-waypoints") is is_warned
    assert ("migration.md#reach-one-trust-domain" in warnings) is (mode == "addon")


@pytest.mark.parametrize("field", ["image.repository", "repository.url", "peerd.charts"])
def test_a_place_that_is_probably_not_meant_gets_a_warning(field):
    _, (warning,) = read_install_file(yaml.safe_dump(EAST | {field: "example.com/ztunnel"}).encode())
    assert warning.startswith(field)


def test_ignored_fields_are_reported():
    more = """
  image: {repository: us-docker.pkg.dev/gloo-mesh/istio-0123456789ab, secrets: [{name: pull}]}
  repository: {secrets: [charts], insecureSkipVerify: true}
  trafficCaptureMode: InitContainer
  trustDomain: cluster1
  onConflict: Force
  notYetInvented: 1
status: {phase: SUCCEEDED}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: gloo-extensions-config}
"""
    wanted, warnings = read_install_file((THEIRS + more).encode())
    assert (wanted.hub, wanted.pull_secrets, wanted.skips_tls_verify, wanted.takes_ownership) == (
        "",
        ("pull",),
        True,
        True,
    )
    assert [each.partition(":")[0] for each in warnings] == [
        "ConfigMap gloo-extensions-config",
        "notYetInvented",
        "image.repository us-docker.pkg.dev/gloo-mesh/istio-0123456789ab",
        "version 1.27.8",
        "mode",
        "trustDomain cluster1",
        "repository.secrets",
        "trafficCaptureMode InitContainer",
        "peerd.image",
    ]


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ({"cluster": None}, "cluster: is missing; write the name by which other clusters know"),
        ({"cluster": "${cluster1}"}, "cluster ${cluster1}: is not a cluster's name; write letters"),
        (
            {"cluster": True},
            "cluster: is not text; write letters, digits, dots and dashes, such as east, in qu",
        ),
        ({"netwrok": "a"}, "netwrok: is unknown; write network"),
        ({"colour": "red"}, "colour: is unknown; the fields are cluster, network, version,"),
        ({"version": 1.3}, "version: is not text; write all three numbers, without a suffix"),
        ({"platform": "eks"}, "platform eks: is not a platform that needs settings; leave the field out"),
        ({"peerd": {"image": "example.com/"}}, "peerd.image example.com/: is not an image"),
        ({"Mode": "addon"}, "Mode: is unknown; write mode"),
        ({"peerd.image": "other"}, "peerd.image: is written twice"),
        ({"image": {"repository": "a.io/ztunnel:1"}}, "image.repository a.io/ztunnel:1: is not a registry"),
        ({"version": "1.31.6-solo"}, "version 1.31.6-solo: is not a release of upstream's Istio"),
        ({"mode": "both"}, f"mode both was removed; {LEAVE_MODE}"),
        ({"mode": "alone"}, "mode alone: is not a mode; write standalone or addon"),
        ({"dataplaneMode": "Sidecar"}, "dataplaneMode Sidecar: is not what peerd installs; write Ambient"),
        ({"distribution": "FIPS"}, "distribution FIPS: is not published by upstream; remove the field"),
        ({"scalingProfile": "Huge"}, "scalingProfile Huge: is not a profile; write Default, Demo or Large"),
        ({"image": "ztunnel"}, "image: has no fields; write them below it, indented"),
        ({"image": {"secrets": "pull"}}, "image.secrets: is not a list of Secrets; write their names"),
        ({"repository": {"insecureSkipVerify": "yes"}}, "repository.insecureSkipVerify: is neither true nor"),
        ({"values": ["ztunnel"]}, "values: has no releases; write their names below it"),
        ({"values": {"ztunnel": 3}}, "values.ztunnel: is not a mapping; write Helm values below it"),
        (
            {"values": {"istiod": {}}},
            "values.istiod: is not a release of this mode; the releases are istio-base, peerd",
        ),
        (
            {"values": {"ztunnel": {"network": "west-net"}}},
            "values.ztunnel.network: must be 'east-net', as the",
        ),
        ({"values": {"peering": {"eastwest": {"cluster": "e"}}}}, "values.peering.eastwest.cluster: must be"),
    ],
)
def test_a_bad_field_is_refused_with_the_fix(fields, problem):
    assert problems(**fields)[0].startswith(problem)


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("", "describes no cluster; write one, with the fields cluster, network and version"),
        ("- cluster: east", "describes no cluster; write one"),
        ("cluster: east\n---\ncluster: west", "has 2 install files; write one"),
        ("kind: IstioOperator", "has the kind IstioOperator"),
        (THEIRS + "mode: addon", "mode: is outside spec"),
        (THEIRS + "status:\n  phase: Done\n  peerd: {image: a}", "peerd: is outside spec"),
        (THEIRS + "spec: {mode: addon}", "spec: is written twice"),
        (SAVED + "trustDomain: a", "trustDomain: is outside spec"),
        (THEIRS + "  peerd: {mode: addon}", "peerd.mode: is unknown; write mode"),
        ("cluster: [", "is not valid YAML: line 2"),
        ("cluster: east\ncluster: west", "cluster: is written twice; remove one of the two"),
    ],
)
def test_a_file_that_describes_no_cluster_is_refused(text, problem):
    with pytest.raises(InvalidInstallFileError) as refused:
        read_install_file(text.encode())
    assert refused.value.problems[0].startswith(problem)


@pytest.mark.parametrize(
    ("version", "lack"),
    [
        ("1.25.9", "cannot call other networks"),
        ("1.26.8", "large frames"),
        ("1.29.6", "lacks features"),
        ("1.30.10", "end of life"),
        ("1.31.5", "security fixes"),
    ],
)
def test_an_older_istio_gets_a_warning(version, lack):
    _, (warning,) = read_install_file(yaml.safe_dump(EAST | {"version": version}).encode())
    assert lack in warning


@pytest.mark.parametrize("version", ["1.31.6", "1.32.2"])
def test_a_supported_istio_comes_from_where_istio_publishes_now(version):
    wanted, warnings = read_install_file(yaml.safe_dump(EAST | {"version": version}).encode(), "addon")
    assert not warnings
    text = script(wanted)
    assert text.count("--repo https://blob.istio.io/istio-release/charts ") == 4
    assert text.count("hub: docker.io/istio\n") == 3


def test_every_release_knows_other_namespaces():
    planned = {
        each.name: each for each in releases(described(installNamespace="mesh", ztunnelNamespace="nodes"))
    }
    assert planned["istio-base"].values["global"] == {"istioNamespace": "mesh"}
    assert {name for name, each in planned.items() if each.namespace == "nodes"} == {"istio-cni", "ztunnel"}
    assert planned["peerd"].values["settings"] == {"trusted-ztunnel-accounts": "nodes/ztunnel"}


def test_all_problems_are_told_at_once():
    assert len(problems(cluster=None, version="latest", mode="none")) == 3


def leaves(tree, place=""):
    paths = []
    for key, value in tree.items():
        inner = isinstance(value, dict) and value
        paths += leaves(value, f"{place}{key}.") if inner else [f"{place}{key}"]
    return paths


@pytest.mark.parametrize("mode", ["standalone", "addon"])
def test_istios_charts_have_all_values(mode):
    """Helm silently ignores unknown values."""
    everything = described(
        mode,
        revision="canary",
        platform="openshift",
        caAddress="istio-csr.cert-manager.svc:443",
        image={"repository": "example.com/istio", "secrets": ["pull"]},
    )
    for release in releases(everything):
        if release.charts == everything.istio_charts:
            known = EVERYWHERE | set(ISTIO[release.chart].split())
            used = {each for each in leaves(release.values) if not each.startswith(OPEN)}
            assert used <= known, release.name


def test_a_flag_that_a_removed_mode_switched_off_gets_its_default_again():
    """An upgrade keeps the former values of a release."""
    values = {each.name: each.values for each in releases(described("addon"))}
    assert values["istiod"]["env"]["PILOT_ENABLE_K8S_SELECT_WORKLOAD_ENTRIES"] == "true"


@pytest.mark.parametrize(("own", "flag"), [({}, "true"), ({"ISTIO_MULTIROOT_MESH": "false"}, "false")])
def test_istiod_follows_a_root_rotation_unless_told_otherwise(own, flag):
    wanted = described("addon", values={"istiod": {"env": own}})
    values = {each.name: each.values for each in releases(wanted)}
    assert values["istiod"]["env"]["ISTIO_MULTIROOT_MESH"] == flag


@pytest.mark.parametrize(("mode", "count"), [("standalone", 0), ("addon", 1)])
def test_a_mesh_configuration_that_nobody_would_write_gets_a_warning(mode, count):
    values = {"values": {"peerd": {"meshConfig": {"rootNamespace": "policies"}}}}
    _, warnings = read_install_file(yaml.safe_dump(EAST | values).encode(), mode)
    assert [says(each, "install.move-mesh-config", "values.istiod.meshConfig") for each in warnings] == [
        True
    ] * count


def test_one_field_gives_every_program_the_external_ca():
    address = "istio-csr.cert-manager.svc:443"
    wanted = described("addon", caAddress=address)
    values = {each.name: each.values for each in releases(wanted)}
    assert values["peerd"]["caAddress"] == values["ztunnel"]["caAddress"] == address
    assert values["ztunnel"]["xdsAddress"] == "istiod.istio-system.svc:15012"
    assert values["istiod"]["global"]["caAddress"] == address
    assert values["istiod"]["env"]["ENABLE_CA_SERVER"] == "false"
    assert "cacerts" not in script(wanted)


def test_the_own_istiod_may_be_named_as_the_ca():
    wanted = described("addon", caAddress="istiod.istio-system.svc:15012", peerd={"certificates": "certs"})
    assert "ENABLE_CA_SERVER" not in script(wanted)
    assert "create secret generic cacerts" in script(wanted)


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ({"caAddress": "https://ca.svc:443"}, "is not the address of a CA"),
        ({"caAddress": "ca.svc"}, "write HOST:PORT"),
        ({"caAddress": "istiod.istio-system.svc:15012"}, "is peerd's own Service"),
        ({"caAddress": "ca:443", "peerd": {"certificates": "certs"}}, "has no use with caAddress"),
        ({"values": {"peerd": {"caAddress": "ca:443"}}}, "as the install file says elsewhere"),
    ],
)
def test_an_external_ca_that_cannot_work_is_refused(fields, problem):
    assert problem in problems(**fields)[0]


def test_own_values_count_more_than_the_scaling_profile():
    own = {"peerd": {"replicas": 5, "podLabels": {"team": "mesh"}}}
    wanted = described(scalingProfile="Large", values=own)
    (peerd,) = [each for each in releases(wanted) if each.name == "peerd"]
    assert peerd.values["replicas"] == 5
    assert peerd.values["size"] == "large"
    assert peerd.values["podLabels"] == {"team": "mesh"}


_TOOL = """#!{python}
import json, os, sys
text = sys.stdin.read() if "-" in sys.argv else ""
with open(os.environ["TOLD"], "a") as file:
    print(json.dumps([sys.argv[1:], text]), file=file)
print(os.environ.get("RUNNING", "") if "app=istiod" in sys.argv else "", end="")
sys.exit("secret" in sys.argv and "get" in sys.argv)
"""


def test_the_shell_gives_every_text_to_helm_as_it_is(tmp_path):
    """A real shell runs the script. Stand-ins for helm and kubectl record what they are given."""
    for name in ("helm", "kubectl"):
        (tmp_path / name).write_text(_TOOL.format(python=sys.executable))
        (tmp_path / name).chmod(0o755)
    nasty = "a\nEND\n$(touch made) `touch made` 'x' \\ \"é"
    wanted = described(
        peerd={"certificates": "my certs; touch made/$HOME"},
        repository={"url": "oci://example.com/$(touch-made)"},
        values={"peerd": {"podAnnotations": {"note": nasty, "number": "12e5"}}},
    )
    log = tmp_path / "log"
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "TOLD": str(log), "charts": "/charts"}
    subprocess.run(
        ["sh", "-c", script(wanted, "my config", "admin@east")], env=environment, cwd=tmp_path, check=True
    )
    calls = [json.loads(line) for line in log.read_text().splitlines()]
    installed = {
        words[words.index("--install") + 1]: yaml.safe_load(text)
        for words, text in calls
        if text and "--install" in words
    }
    assert installed == {each.name: each.values for each in releases(wanted)}
    assert installed["peerd"]["podAnnotations"]["note"] == nasty
    charts = [words[words.index("--install") + 2] for words, _ in calls if "--install" in words]
    assert "oci://example.com/$(touch-made)/ztunnel" in charts
    assert any("--from-file=my certs; touch made/$HOME" in words for words, _ in calls)
    assert all(
        "my config" in words and "admin@east" in words
        for words, _ in calls
        if words[0] not in {"show", "version"}
    )
    assert sorted(path.name for path in tmp_path.iterdir()) == ["helm", "kubectl", "log"]


AUTOMATIC = """
---
apiVersion: v1
kind: ConfigMap
metadata: {name: gloo-extensions-config}
data:
  values.istiod: 'env: {PEERING_AUTOMATIC_LOCAL_GATEWAY: "true"}'
"""
BOTH = "  trustedDomains: [cluster1, cluster2]\n"
OWN_DOMAIN, NAMESPACES = "meshConfig.trustDomain=cluster1", "gateways.namespaces={istio-eastwest}"


def given_to_helm(tmp_path, text, mode="", running=""):
    """Run the script. Return what helm gets by flags for peerd, and the values of each release."""
    for name in ("helm", "kubectl"):
        (tmp_path / name).write_text(_TOOL.format(python=f"{sys.executable} -S"))
        (tmp_path / name).chmod(0o755)
    log = tmp_path / "log"
    variables = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "TOLD": str(log), "charts": "/charts"}
    wanted, _ = read_install_file(text.encode(), mode)
    subprocess.run(["sh", "-c", script(wanted)], env=variables | {"RUNNING": running}, check=True)
    calls = [call for call in map(json.loads, log.read_text().splitlines()) if "--install" in call[0]]
    flags = [value for words, _ in calls for flag, value in pairwise(words) if flag == "--set-string"]
    return flags, {words[words.index("--install") + 1]: yaml.safe_load(text) for words, text in calls}


@pytest.mark.parametrize(
    ("more", "flags"),
    [
        ("", [OWN_DOMAIN, NAMESPACES]),
        ("  trustDomain: cluster.local", [NAMESPACES]),
        ("  values: {peerd: {gateways: {namespaces: [edge]}}}", [OWN_DOMAIN]),
        (AUTOMATIC, [NAMESPACES, "settings.linking=automatic", "settings.linking-allow={*=cluster.local}"]),
        (
            BOTH + AUTOMATIC,
            [
                OWN_DOMAIN,
                NAMESPACES,
                "settings.linking=automatic",
                "settings.linking-allow={*=cluster1,*=cluster2}",
            ],
        ),
    ],
)
def test_a_service_mesh_controller_gives_a_new_cluster_what_its_manifests_need(tmp_path, more, flags):
    given, values = given_to_helm(tmp_path, THEIRS + more)
    assert given == flags
    assert "create" not in values["peering"]["eastwest"]


def test_with_a_ztunnel_that_needs_one_uri_new_clusters_share_a_trust_domain(tmp_path):
    text = THEIRS.replace("1.27.8", "1.31.6")
    assert given_to_helm(tmp_path, text)[0] == ["meshConfig.trustDomain=cluster.local", NAMESPACES]
    assert any("peerd uses cluster.local" in each for each in read_install_file(text.encode())[1])


@pytest.mark.parametrize(
    ("fields", "in_cluster", "named"),
    [
        ({"trustedDomains": ["east.example", "west.example"]}, [], "lists west.example;"),
        ({"trustedDomains": []}, ["north.example"], "lists north.example;"),
        ({"trustedDomains": ["east.example"]}, ["east.example"], ""),
        ({"trustedDomains": ["west.example"], "version": "1.31.5"}, [], ""),
        ({"trustedDomains": ["west.example"], "mode": "addon"}, [], ""),
    ],
)
def test_a_ztunnel_that_needs_one_uri_is_not_installed_beside_other_trust_domains(fields, in_cluster, named):
    tools = SimpleNamespace(items=lambda *_: [{"data": {"trustDomain": each}} for each in in_cluster])
    found = list(other_trust_domains(described(trustDomain="east.example", **fields), tools))
    assert [named in each for each in found] == [True] * bool(named)


def test_an_installed_cluster_keeps_its_trust_domain_and_its_gateway(tmp_path):
    """Helm keeps the installed values that an upgrade does not name."""
    given, values = given_to_helm(tmp_path, THEIRS + BOTH + AUTOMATIC, running="deployment.apps/peerd")
    assert given == []
    assert "meshConfig" not in values["peerd"]
    assert "create" not in values["peering"]["eastwest"]


@pytest.mark.parametrize(("mode", "sees_cluster"), [("addon", True), ("standalone", False)])
def test_with_an_istiod_or_a_gitops_tool_nothing_is_implied(mode, sees_cluster):
    wanted, warnings = read_install_file((THEIRS + AUTOMATIC).encode(), mode, sees_cluster=sees_cluster)
    assert wanted == InstallFile("cluster1", "cluster1", "1.27.8", mode)
    assert {"trustDomain", "ConfigMap gloo-extensions-config"} <= {
        each.partition(":")[0] for each in warnings
    }


@pytest.mark.parametrize(
    "more", ["image: {secrets: [pull]}", "values: {peering: {eastwest: {sidecars: true}}}"]
)
def test_a_service_mesh_controller_that_describes_its_gateway_gets_it(more):
    *_, peering = releases(read_install_file(f"{THEIRS}  {more}".encode())[0])
    assert peering.values["eastwest"]["create"] is True
