"""The files of `join --generate` fit Flux, an Argo CD in each cluster, and a central Argo CD."""

import re
import shutil
from pathlib import Path

import pytest
import yaml

from peerd.kube.resources import GATEWAY
from peerd.operate.join.chart_objects import move_into_chart
from peerd.operate.plan.steps import Release, Step, Upgrade, Write
from peerd.operate.plan.tools import Tools
from peerd.publish.link_manifests import gateway, listeners
from tests.promises.samples import V0_2, V0_8, V0_9, V0_12, contains
from tests.support import helm
from tests.support.fakes.running_istio import SYSTEM, Meshes
from tests.support.wording import says
from tests.unit.operate.joining import ARGO, FLUX, JOIN, apart, helm_values, join_as_before, refusal, succeed

CENTRAL = f"{ARGO} --destination east=prod-east --destination west=in-cluster"
TOOLS = {"flux": FLUX, "argocd": ARGO}
OF_JOIN = {"ProxyConfig": "peerd-join", "Gateway": "west"}


@pytest.fixture
def meshes(monkeypatch, tmp_path):
    """East and west, which an earlier release has linked."""
    monkeypatch.chdir(tmp_path)
    meshes = Meshes(monkeypatch)
    apart(meshes)
    join_as_before(meshes, JOIN)
    return meshes


def read(path="east/peerd.yaml"):
    return list(yaml.safe_load_all(Path(path).read_text()))


def names(trees):
    return [(tree["metadata"].get("namespace"), tree["metadata"]["name"]) for tree in trees]


def places(path="east/peerd.yaml"):
    applications = (tree for tree in read(path) if tree["kind"] == "Application")
    return {(tree["metadata"].get("namespace"), tree["spec"]["project"]) for tree in applications}


def plain(trees):
    return [tree for tree in trees if tree["kind"] in OF_JOIN]


def rendered(trees):
    """Return the links and the ProxyConfig that the chart makes."""
    made = helm.template("peering", helm_values(trees)["peering"], namespace=SYSTEM)
    return [tree for tree in plain(made) if tree["metadata"]["name"] != "istio-eastwest"]


def test_a_central_argo_cd_gets_only_applications_and_each_goes_to_its_cluster(meshes):
    succeed(meshes, CENTRAL)
    trees = [tree for path in Path().glob("*/*") for tree in read(path)]
    assert {tree["metadata"]["name"]: tree["spec"]["destination"] for tree in trees} == {
        f"{release}-{cluster}": {"name": name, "namespace": SYSTEM}
        for release in ("peerd", "peering")
        for cluster, name in (("east", "prod-east"), ("west", "in-cluster"))
    }
    made = {tree["kind"]: tree for tree in rendered(read())}
    for kind, name in OF_JOIN.items():
        assert made[kind]["spec"] == meshes.clusters["east"].get(kind, name)["spec"]


@pytest.mark.parametrize("tool", TOOLS)
def test_new_objects_go_into_the_chart_and_stay_there(meshes, tool):
    east = meshes.clusters["east"]
    east.api.delete("Gateway", SYSTEM, "west")
    succeed(meshes, TOOLS[tool])
    first = read()
    (link,) = rendered(first)
    if tool == "flux":
        release = {"meta.helm.sh/release-name": "peering", "meta.helm.sh/release-namespace": SYSTEM}
        link["metadata"]["annotations"] |= release
    east.api.put(link)
    succeed(meshes, TOOLS[tool])
    assert read() == first
    assert [tree["kind"] for tree in plain(first)] == ["ProxyConfig"]  # it exists outside the chart


@pytest.mark.parametrize("tool", TOOLS)
@pytest.mark.parametrize(
    "save",
    [
        str.encode,
        lambda text: text.replace("\n", "\r\n").encode("utf-16"),
        lambda text: re.sub("#.*", "", text).encode(),
        lambda text: f"<<<<<<< HEAD\n{text}: :".encode(),
    ],
    ids=["as written", "by PowerShell", "without comments", "with a conflict"],
)
def test_a_repository_of_0_8_0_keeps_its_paths_and_its_objects(meshes, tool, save):
    for file in (V0_8 / tool).iterdir():
        Path(file.name).write_bytes(save(file.read_text()))
    succeed(meshes, TOOLS[tool])
    assert sorted(map(str, Path().iterdir())) == ["east.yaml", "west.yaml"]
    before, after = read(V0_8 / tool / "east.yaml"), read("east.yaml")
    assert names(after) == names(before)
    assert [tree["spec"] for tree in plain(after)] == [tree["spec"] for tree in plain(before)]
    assert contains(helm_values(after), helm_values(before))
    assert rendered(after) == []


@pytest.mark.parametrize("tool", [*TOOLS, "central"])
@pytest.mark.parametrize("release", [V0_9, V0_12], ids=["0.9.0", "0.12.0"])
def test_a_repository_with_a_folder_for_each_cluster_keeps_its_paths_and_its_objects(meshes, release, tool):
    shutil.copytree(release / tool / "east", "east")
    before = read()
    succeed(meshes, TOOLS.get(tool, CENTRAL))
    assert sorted(map(str, Path().rglob("*.yaml"))) == ["east/peerd.yaml", "west/peerd.yaml"]
    assert names(read()) == names(before)
    assert [tree["spec"] for tree in rendered(read())] == [tree["spec"] for tree in rendered(before)]
    assert contains(helm_values(read())["peerd"], helm_values(before)["peerd"])


def test_only_new_applications_leave_their_namespace_to_the_parent(meshes):
    succeed(meshes, CENTRAL)
    assert places() == {(None, "default")}
    for cluster in meshes.clusters.values():
        peerd = cluster.get("Deployment", "peerd")
        peerd["metadata"]["annotations"] = {"argocd.argoproj.io/tracking-id": "peerd"}
        cluster.api.put(peerd)
    shutil.rmtree("west")  # as in a pipeline that has always generated into an empty folder
    succeed(meshes, CENTRAL)
    assert (places(), places("west/peerd.yaml")) == ({(None, "default")}, {("argocd", "default")})


def test_an_edited_namespace_and_project_stay(meshes):
    text = (V0_9 / "central/east/peerd.yaml").read_text().replace("project: default", "project: mesh")
    Path("east").mkdir()
    Path("east/peerd.yaml").write_text(text.replace("namespace: argocd", "namespace: openshift-gitops"))
    succeed(meshes, CENTRAL)
    assert places() == {("openshift-gitops", "mesh")}


def test_a_card_in_the_folder_is_not_taken_for_such_a_file(meshes):
    card = V0_2 / "card.yaml"
    shutil.copy(card, "east.yaml")
    succeed(meshes, FLUX)
    assert read("east.yaml") == read(card)
    assert helm_values(read())["peerd"]["clusterId"] == "east"


def test_no_file_is_written_if_one_cluster_cannot_get_its_folder(meshes):
    Path("west").touch()
    assert says(refusal(meshes, FLUX), "join.not-a-folder", "west")
    assert not Path("east").exists()


@pytest.mark.parametrize("lines", [(CENTRAL, ARGO), (ARGO, CENTRAL)], ids=["forgotten", "added"])
def test_no_flag_renames_the_applications(meshes, lines):
    succeed(meshes, lines[0])
    before = read()
    assert "would uninstall peerd" in refusal(meshes, lines[1])
    assert read() == before


def test_a_link_in_the_users_values_is_not_doubled(meshes):
    item = {"cluster": "west", "network": "west-net", "address": "203.0.113.9"}
    values = {"contexts": {"east": {"peering": {"remote": {"create": True, "items": [item]}}}}}
    Path("values").write_text(yaml.safe_dump(values))
    succeed(meshes, f"{CENTRAL} --values values")
    assert helm_values(read())["peering"]["remote"]["items"] == [item]


async def test_the_chart_keeps_the_namespace_addresses_ports_and_pin_of_a_link():
    metadata = {
        "labels": {"topology.istio.io/cluster": "west", "topology.istio.io/network": "west-net"},
        "annotations": {
            "gateway.istio.io/service-account": "door",
            "peering.peerd.io/issuer-sha256": "1" * 64,
        },
    }
    addresses = [
        {"type": "IPAddress", "value": "2001:db8::1"},
        {"type": "Hostname", "value": "a.example.com"},
    ]
    spec = {"gatewayClassName": "istio-remote", "addresses": addresses, "listeners": listeners(31508, 31512)}
    link = gateway("to-west", "istio-eastwest", metadata, spec)
    upgrade = Upgrade(Tools(), Release("peering", "", "", "peering", "", SYSTEM, {}), "")
    steps = [Step("", [upgrade]), Step("", [Write(None, "apply", GATEWAY, link)])]
    (step,) = await move_into_chart(None, steps, takes_over=True)
    assert contains(helm.template("peering", step.actions[0].release.values, namespace=SYSTEM), [link])


@pytest.mark.parametrize(
    ("line", "fix"),
    [
        (f"{ARGO} --destination east=a", "is missing for west"),
        (f"{ARGO} --destination east=a --destination west=a", "the same name"),
        (f"{CENTRAL} --destination north=a", "not one of --contexts"),
        (f"{ARGO} --destination east", "write CONTEXT=NAME"),
        (f"{FLUX} --destination east=a", "only with --generate -o argocd"),
    ],
)
def test_each_context_needs_a_destination_of_its_own(meshes, line, fix):
    result = meshes.run(line)
    assert (result.exit_code, fix in result.stderr, list(Path().iterdir())) == (2, True, [])
