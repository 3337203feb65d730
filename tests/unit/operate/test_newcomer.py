"""What peerd prints gets a new user past a missing flag, a missing load balancer and a forgotten label."""

import re

import msgspec
import pytest
from click.testing import CliRunner

from peerd.cli.main import main
from peerd.operate.check.services import services
from peerd.operate.install import readiness
from peerd.status.gateway_conditions import GatewayFacts, gateway_status
from peerd.status.service_conditions import FEDERATED, service_conditions
from tests.support.builders import checked_facts as facts
from tests.support.builders import kube_objects
from tests.support.fakes.running_istio import SYSTEM, Meshes, recorded, self_signed
from tests.support.rigs.addon import mesh_of, ours
from tests.support.rigs.clusters import put
from tests.support.rigs.documented import ROOT
from tests.support.rigs.newcomer import again, fixes, next_command, readme, status_of
from tests.support.wording import says
from tests.unit.operate.joining import apart, flags, refusal, succeed

CHECK, JOIN = (readme(f"peerd {name}")[0].removeprefix("peerd ") for name in ("check", "join"))
QUOTA = "exceeded quota: none, requested: services.loadbalancers=1"


@pytest.fixture
def meshes(monkeypatch):
    return Meshes(monkeypatch)


def with_ztunnel(*clusters):
    for cluster in clusters:
        pod = facts.pod("ztunnel-a", labels={"app": "ztunnel"})
        cluster.api.put(pod | {"apiVersion": "v1", "kind": "Pod"})


def test_before_join_check_and_status_name_the_command_that_works(meshes):
    with_ztunnel(*apart(meshes))
    output = succeed(meshes, CHECK)
    assert meshes.writes == 0
    assert says(output, "check.needs-flag", "east, west", "AMBIENT_ENABLE_MULTI_NETWORK")
    assert "no Pod of peerd" not in output
    command = output.partition("next: peerd ")[2].splitlines()[0]
    assert command == re.sub(r"--image \S+", "--image IMAGE", JOIN), "it has the README's flags"
    for name in ("check", "status"):  # a pipeline that waits for peerd must not pass
        result = CliRunner().invoke(main, [name, "--contexts=east,west"], catch_exceptions=False)
        assert (result.exit_code, f"fix: peerd {command}\n" in result.output) == (1, True), result.output
    succeed(meshes, command.replace("IMAGE", "peerd:1"))


@pytest.mark.provokes("CannotJoin")
def test_check_finds_what_join_would_refuse(meshes):
    other = recorded("default", {"trustDomain: cluster.local": "trustDomain: west.example"})
    with_ztunnel(*apart(meshes, "east"), meshes.add("west", *other, self_signed("west")))
    result = meshes.run(CHECK)
    assert result.exit_code == 1
    assert refusal(meshes, JOIN).removeprefix("peerd: error: ") in result.output


def test_the_help_shows_the_commands_of_the_readme():
    def examples(*words):
        lines = CliRunner().invoke(main, [*words, "--help"]).output.partition("Options:")[2].splitlines()
        return [line.partition("#")[0].strip() for line in lines if re.match(r" +(peerd |kubectl --)", line)]

    assert examples()[:4] == [*readme("peerd"), *readme("kubectl")[:2]]
    text = (ROOT / "README.md").read_text("utf-8")
    for name in ("check", "join", "status", "explain", "leave"):
        assert (
            examples(name)[0]
            == re.search(rf"peerd {name} --contexts[^`\n]*|peerd {name} \S+ --from[^`]*", text)[0]
        )


def gateway_objects(known):
    """Return a Gateway with the status that peerd writes, and a ready Deployment that stands for both."""
    gateway = kube_objects.kube_object("Gateway", "gw", SYSTEM, spec={"gatewayClassName": "istio-eastwest"})
    gateway["status"] = gateway_status(put("Gateway", gateway).object, known)
    gateway["metadata"] |= {
        "annotations": {"meta.helm.sh/release-name": "peering"},
        "labels": {"gateway.networking.k8s.io/gateway-name": "gw"},
        "generation": 0,
    }
    pod = {"containers": [{"image": "peerd:1", "args": ["--gateway-image=peerd:1"]}]}
    spec = {"replicas": 1, "template": {"spec": pod}}
    return [gateway, gateway | {"kind": "Deployment", "spec": spec, "status": {"availableReplicas": 1}}]


@pytest.mark.parametrize(("problem", "wait"), [("", "0"), (QUOTA, "1h")], ids=["pending", "quota"])
def test_a_missing_flag_and_no_load_balancer(meshes, monkeypatch, problem, wait):
    def look(awaited, _tools):
        values = awaited[-1].values["eastwest"]
        works = values["cluster"] == "east" or values.get("dataplaneServiceTypes") == ["nodeport"]
        known = GatewayFacts((("IPAddress", "10.0.0.1"),)) if works else GatewayFacts(problem=problem)
        return readiness.unready(gateway_objects(known), {"peering"})

    monkeypatch.setattr(readiness, "_look", look)
    monkeypatch.setattr(readiness, "_QUOTA_SECONDS", 0)
    east, west = apart(meshes)
    join = JOIN
    stuck = CliRunner().invoke(main, f"{join} --wait={wait}", input="y", catch_exceptions=False)
    assert stuck.exit_code == 1
    assert problem or "--node-ports west" in stuck.stdout, "it is said before the wait ends"
    assert next_command(succeed(meshes, again(join, stuck.output))) == "peerd status --contexts east,west"
    assert flags(east)["AMBIENT_ENABLE_MULTI_NETWORK"] == "true"
    assert (east.reached(), west.reached()) == ({"west"}, {"east"})
    assert "dataplaneServiceTypes" not in east.releases["peering"]["eastwest"]
    assert says(succeed(meshes, JOIN), "join.nothing-to-do"), "later runs keep the node ports"


@pytest.mark.parametrize("problem", ["", QUOTA], ids=["pending", "quota"])
def test_a_gateway_with_node_ports_is_not_told_to_use_them(problem):
    trees = gateway_objects(GatewayFacts(problem=problem))
    trees[0]["metadata"]["annotations"]["peering.solo.io/data-plane-service-type"] = "nodeport"
    assert [found.lacks_balancer for found in readiness.unready(trees, {"peering"})] == [False]


def test_node_ports_do_not_drop_a_restriction_of_the_load_balancer(meshes, tmp_path):
    apart(meshes)
    file = tmp_path / "values.yaml"
    file.write_text("peering: {eastwest: {service: {spec: {loadBalancerSourceRanges: [10.0.0.0/8]}}}}")
    error = refusal(meshes, f"{JOIN} --values {file} --node-ports west")
    assert "west: --node-ports: peering.eastwest.service.spec.loadBalancerSourceRanges" in error


def east_of(mesh, labels, mode="addon"):
    """Return the facts of a derived cluster."""
    names = [name for name in mesh.east.federation.values() if name.service == "shop/reviews"]
    conditions = msgspec.to_builtins(service_conditions("east", names, {}))
    status = {"conditions": [condition | {"lastTransitionTime": facts.HOURS_AGO} for condition in conditions]}
    peerd = facts.replica("east", "west", overview=facts.overview("east", mode=mode))
    reviews = kube_objects.service("reviews", labels) | {"status": status}
    return facts.cluster("east", "west", replicas=(peerd,), services=(reviews,))


@pytest.mark.parametrize(
    ("scope", "settings", "saves"),
    [
        ({}, {}, True),
        ({"solo.io/service-scope": "global"}, {}, False),
        ({}, {"only_asked_names": True}, False),
        ({}, {"global_names": False}, False),
    ],
)
def test_check_counts_the_global_names_that_nobody_asks_for(scope, settings, saves):
    labels = {"istio.io/global": "true", **scope}
    east = east_of(mesh_of(ours(labels), **settings), labels)
    lines = " ".join(line.text for line in services(east, facts.mesh(east)))
    assert ("asks for: 1 (reviews.shop.mesh.internal)" in lines) == saves


@pytest.mark.provokes("LabelMissing")
@pytest.mark.parametrize("global_names", [True, False])
def test_a_forgotten_label(global_names):
    mesh = mesh_of(ours({}), global_names=global_names)
    shared = kube_objects.service("reviews", {}) | {"status": {"conditions": [facts.condition(FEDERATED)]}}
    others = [] if global_names else [facts.cluster("west", "east", services=(shared,))]
    assert "west" not in mesh.percent()
    (fix,) = fixes(status_of(east_of(mesh, {}), *others).output, "shop/reviews")
    assert fix in readme("kubectl --context east")
    labels = dict([fix.split()[-1].split("=")])
    mesh.east.apply([ours(labels)])
    assert mesh.percent()["west"]
    assert "shop/reviews" not in status_of(east_of(mesh, labels), *others).output


@pytest.mark.parametrize(
    ("labels", "mode"),
    [
        ({"istio.io/global": "false"}, "addon"),
        ({"solo.io/service-scope": "cluster"}, "addon"),
        ({}, "standalone"),
    ],
)
def test_no_label_is_asked_for_where_none_is_meant(labels, mode):
    east = east_of(mesh_of(ours(labels)), labels, mode)
    assert not facts.problems(services(east, facts.mesh(east)))
