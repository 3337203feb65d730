"""The plans of `join` and `leave` as JSON, their exit codes, and the files for Helm and kustomize."""

import json
from pathlib import Path

import pytest
import yaml

from tests.support.fakes.running_istio import Meshes
from tests.support.rigs.helm_guide import values
from tests.support.wording import says
from tests.unit.operate.joining import FLUX, GENERATE, JOIN, LEAVE, apart, helm_values, succeed

PREVIEW = "--dry-run --exit-code -o json"


@pytest.fixture
def meshes(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    meshes = Meshes(monkeypatch)
    apart(meshes)
    return meshes


def preview(meshes, line):
    before, result = meshes.state(), meshes.run(f"{line} {PREVIEW}")
    assert meshes.state() == before
    return result.exit_code, json.loads(result.stdout)


@pytest.mark.parametrize("lines", [[JOIN], [JOIN, LEAVE]], ids=["join", "leave"])
def test_a_plan_is_pending_until_it_is_carried_out(meshes, lines):
    *earlier, line = lines
    for each in earlier:
        succeed(meshes, each)
    code, plan = preview(meshes, line)
    assert (code, plan["success"], plan["pending"]) == (4, True, True)
    assert meshes.run(f"{line} --dry-run").exit_code == 0
    assert meshes.run(f"{line} --dry-run --exit-code").exit_code == 4
    done = [each.partition("] ")[2] for each in succeed(meshes, line).splitlines() if each.startswith("[")]
    assert done == [f"{step['context']}: {step['title']}" for step in plan["steps"]]
    code, plan = preview(meshes, line)
    assert (code, plan["pending"], plan["steps"]) == (0, False, [])


def test_the_roots_of_a_plan_are_those_that_a_script_must_approve(meshes):
    code, refused = preview(meshes, f"{JOIN} --yes")
    assert (code, refused["success"], len(refused["problems"])) == (1, False, 1)
    succeed(meshes, f"{JOIN} --yes {' '.join(f'--approve-root {root}' for root in refused['newRoots'])}")


@pytest.mark.parametrize(
    "line",
    [
        f"{JOIN} -o json",
        f"{LEAVE} --exit-code",
        f"{GENERATE} {PREVIEW}",
        f"{JOIN} -o helm",
        f"{GENERATE} -o kustomize",
        "join --context east --image peerd:1 --generate -o helm",
    ],
)
def test_options_that_do_not_fit_together_change_nothing(meshes, line):
    assert (meshes.run(line).exit_code, meshes.writes, list(Path().iterdir())) == (2, 0, [])


def test_the_values_files_have_the_links_and_helm_takes_over_those_that_exist(meshes):
    assert "--take-ownership" not in succeed(meshes, f"{GENERATE}/clusters -o helm")
    assert says(Path("clusters/east/peerd.values.yaml").read_text(), "join.root-by-hand", "west")
    succeed(meshes, JOIN)
    output = succeed(meshes, f"{GENERATE}/clusters -o helm")
    commands = [line for line in output.splitlines() if line.startswith("helm --kube-context east ")]
    assert [(line.split()[-1], "--take-ownership" in line) for line in commands] == [
        ("clusters/east/peerd.values.yaml", False),
        ("clusters/east/peering.values.yaml", True),
    ]
    assert [item["cluster"] for item in values(Path(), "east", "peering")["remote"]["items"]] == ["west"]
    succeed(meshes, FLUX)
    of_flux = helm_values(list(yaml.safe_load_all(Path("east/peerd.yaml").read_text())))
    assert values(Path(), "east", "peerd") == of_flux["peerd"]


def test_a_kustomization_can_name_a_registry(meshes):
    succeed(meshes, f"{GENERATE} -o kustomize --charts oci://registry.example.com/charts")
    charts = yaml.safe_load(Path("west/kustomization.yaml").read_text())["helmCharts"]
    assert {(each["repo"], Path("west", each["valuesFile"]).is_file()) for each in charts} == {
        ("oci://registry.example.com/charts", True)
    }
