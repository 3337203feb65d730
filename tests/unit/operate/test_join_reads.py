"""`join` and the precheck read what a cluster really has, and adapt or stop before the first change."""

import shlex

import pytest
import yaml

from peerd.model.istio_faults import version_of_program
from peerd.operate.check.components import versions
from peerd.operate.join.checks import name_from
from tests.support.builders import checked_facts as facts
from tests.support.fakes.running_istio import Meshes, recorded, self_signed
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, apart, refusal, succeed

CHECK = "check --precheck --contexts east,west"
DIGEST = f"registry.example.com/istio/pilot@sha256:{'a' * 64}"
FIPS = "COMPLIANCE_POLICY"
OF_ARGO = {"argocd.argoproj.io/tracking-id": "istiod:apps/Deployment:istio-system/istiod"}


@pytest.fixture
def meshes(monkeypatch):
    return Meshes(monkeypatch)


def add(meshes, name, *edits):
    """Add a default Istio. Each edit gets its objects by `Kind/name`."""
    ztunnel = facts.pod("ztunnel-a", labels={"app": "ztunnel"}) | {"apiVersion": "v1", "kind": "Pod"}
    trees = {f"{tree['kind']}/{tree['metadata']['name']}": tree for tree in (*recorded("default"), ztunnel)}
    for edit in edits:
        edit(trees)
    return meshes.add(name, *trees.values(), self_signed(name))


def pod_of(trees):
    return trees["Deployment/istiod"]["spec"]["template"]["spec"]


def with_rules(rules):
    def edit(trees):
        data = trees["ConfigMap/istio"]["data"]
        mesh = yaml.safe_load(data["mesh"]) | {"serviceScopeConfigs": rules}
        data["mesh"] = yaml.safe_dump({key: value for key, value in mesh.items() if value is not None})

    return edit


def with_variable(name, value):
    def edit(trees):
        container = pod_of(trees)["containers"][0]
        others = [each for each in container["env"] if each["name"] != name]
        container["env"] = [*others, {"name": name, "value": value}]

    return edit


def with_families(*families):
    def edit(trees):
        trees["Service/istiod"]["spec"]["ipFamilies"] = list(families[:1])
        pod = next(tree for key, tree in trees.items() if key.startswith("Pod/istiod"))
        pod["status"]["podIPs"] = [{"ip": {"IPv4": "10.0.0.1", "IPv6": "fd00::1"}[each]} for each in families]

    return edit


def by_argo(trees):
    trees["Deployment/istiod"]["metadata"]["annotations"] = OF_ARGO


def mesh_from_file(trees):
    pod = pod_of(trees)
    pod["containers"][0]["volumeMounts"] = [{"name": "own", "mountPath": "/etc/istio/config"}]
    pod["volumes"] = [{"name": "own", "configMap": {"name": "our-mesh"}}]


def old_by_digest(trees):
    pod_of(trees)["containers"][0]["image"] = DIGEST
    trees["Deployment/istiod"]["metadata"]["labels"]["app.kubernetes.io/version"] = "1.27.8"


@pytest.mark.parametrize(
    ("edit", "words"),
    [
        (with_rules(None), "has no GLOBAL rule in serviceScopeConfigs"),
        (with_rules([]), "has no GLOBAL rule in serviceScopeConfigs"),
        (with_rules([{"scope": "LOCAL"}]), "has no GLOBAL rule in serviceScopeConfigs"),
        (lambda trees: trees.pop("ConfigMap/istio"), "has no GLOBAL rule in serviceScopeConfigs"),
        (mesh_from_file, "reads the mesh configuration from its volume own"),
        (with_variable(FIPS, "fips-140-2"), "speak only TLS 1.2"),
        (old_by_digest, "version 1.27.8: is not supported"),
        (with_families("IPv6"), "its Pods have only IPv6, but the gateway of east has only IPv4"),
    ],
)
def test_join_and_the_precheck_name_an_obstacle(meshes, edit, words):
    add(meshes, "east")
    add(meshes, "west", edit)
    assert words in refusal(meshes, JOIN)
    result = meshes.run(CHECK)
    assert (result.exit_code, words in result.output) == (1, True), result.output


def test_the_rule_that_the_refusal_prints_is_enough(meshes):
    add(meshes, "east")
    add(meshes, "west", with_rules(None))
    values = yaml.safe_load(refusal(meshes, JOIN).partition(":\n")[2])
    add(meshes, "west", with_rules(values["meshConfig"]["serviceScopeConfigs"]))
    assert "serviceScopeConfigs" not in succeed(meshes, JOIN).partition("Done.")[0]


def test_an_upgrade_goes_on_without_the_rule(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    trees = {"ConfigMap/istio": east.get("ConfigMap", "istio")}
    with_rules(None)(trees)
    east.api.put(trees["ConfigMap/istio"])
    assert "Note: east: ConfigMap istio-system/istio has no GLOBAL rule" in succeed(
        meshes, f"{JOIN} --image p:2"
    )


@pytest.mark.parametrize(
    ("selectors", "words", "label_works"),
    [
        ({"servicesSelector": {"matchLabels": {"shared": "yes"}}}, "SHARES NOTHING", False),
        (
            {
                "servicesSelector": {"matchLabels": {"istio.io/global": "true"}},
                "namespaceSelector": {"matchLabels": {"open": "yes"}},
            },
            "works only in the namespaces",
            False,
        ),
        ({}, "WITHOUT ANY LABEL", True),
    ],
)
def test_a_rule_of_ones_own_is_explained(meshes, selectors, words, label_works):
    add(meshes, "east")
    add(meshes, "west", with_rules([selectors | {"scope": "GLOBAL"}]))
    assert words in succeed(meshes, CHECK)
    output = succeed(meshes, JOIN)
    assert words in output
    assert ("serviceScopeConfigs" not in output.partition("Next:")[2]) == label_works


@pytest.mark.parametrize(
    "edit",
    [
        with_variable("PLATFORM", "openshift"),
        lambda trees: trees["ConfigMap/istio-sidecar-injector"].update(
            data={"values": "platform: openshift"}
        ),
        lambda trees: trees["Namespace/istio-system"]["metadata"].update(
            annotations={"openshift.io/sa.scc.uid-range": "1000/10"}
        ),
    ],
)
def test_openshift_assigns_the_user(meshes, edit):
    east, west = add(meshes, "east", with_variable(FIPS, "fips-140-3")), add(meshes, "west", edit)
    succeed(meshes, JOIN)
    assert west.releases["peerd"]["fixedUser"] is west.releases["peering"]["eastwest"]["fixedUser"] is False
    assert "fixedUser" not in east.releases["peerd"]


@pytest.mark.parametrize(("value", "is_named"), [("", True), ("true", False), ("false", False)])
def test_the_flag_for_kialis_graph_is_named_until_somebody_has_chosen(meshes, value, is_named):
    for name in ("east", "west"):
        add(meshes, name, with_variable("AMBIENT_ENABLE_BAGGAGE", value))
    assert ("AMBIENT_ENABLE_BAGGAGE=true" in succeed(meshes, JOIN)) == is_named


@pytest.mark.parametrize(
    ("ours", "theirs", "chosen"),
    [
        (["IPv6"], ["IPv6"], None),
        (["IPv4"], ["IPv4", "IPv6"], None),
        (["IPv6", "IPv4"], ["IPv4", "IPv6"], None),
        (["IPv4"], ["IPv6", "IPv4"], ["IPv4"]),
        (["IPv6"], ["IPv4", "IPv6"], ["IPv6"]),
    ],
)
def test_a_dual_stack_gateway_gets_the_family_of_its_callers(meshes, ours, theirs, chosen):
    east, west = add(meshes, "east", with_families(*ours)), add(meshes, "west", with_families(*theirs))
    succeed(meshes, JOIN)
    specs = [each.releases["peering"]["eastwest"].get("service", {}).get("spec", {}) for each in (east, west)]
    assert [spec.get("ipFamilies") for spec in specs] == [None, chosen]


def test_clusters_of_different_families_join_if_the_network_translates(meshes, tmp_path):
    add(meshes, "east")
    add(meshes, "west", with_families("IPv6"))
    assert "only IPv6" in refusal(meshes, f"{JOIN} --generate --dir {tmp_path}")
    assert says(succeed(meshes, f"{JOIN} --force"), "join.needs-translation")


def test_a_gateway_that_runs_is_judged_by_its_address(meshes):
    add(meshes, "east", with_families("IPv4", "IPv6"))
    succeed(meshes, JOIN.replace("east,west", "east"))
    add(meshes, "west", with_families("IPv6"))
    assert says(refusal(meshes, JOIN), "join.one-family", "east", "IPv4")


def test_the_precheck_reports_all_obstacles_in_one_run(meshes):
    one, two = (f"arn:aws:eks:{region}:111122223333:cluster/shop" for region in ("us-east-1", "us-west-2"))
    add(meshes, one, by_argo, with_rules(None))
    add(meshes, two, old_by_digest, with_variable(FIPS, "fips-140-2"), with_families("IPv6"))
    add(meshes, "north", lambda trees: trees["ConfigMap/istio"].update(data={"mesh": "["}))
    output = meshes.run(f"check --precheck --contexts {one},north,{two}").output
    for words in ("would undo", "no GLOBAL rule", "1.27.8: is not", "TLS 1.2", "only IPv6", "not valid YAML"):
        assert words in output
    assert not says(output, "join.bad-name")
    error = refusal(meshes, JOIN.replace("east,west", f"{one},{two}"))
    assert (says(error, "join.bad-name"), "would undo" in error) == (True, True)


def test_the_precheck_names_a_command_that_works_with_the_contexts_of_a_cloud(meshes):
    contexts = [f"arn:aws:eks:{region}:111122223333:cluster/shop" for region in ("us-east-1", "us-west-2")]
    clusters = [add(meshes, context) for context in contexts]
    output = succeed(meshes, f"check --precheck --contexts {','.join(contexts)}")
    words = shlex.split(output.partition("next: peerd ")[2].splitlines()[0])
    assert [word for word in words if "=" in word] == [f"{contexts[0]}=shop", f"{contexts[1]}=shop-2"]
    assert says(succeed(meshes, " ".join([*words, "--dry-run"])), "join.new-name", "shop-2")
    assert not any(cluster.releases for cluster in clusters)


@pytest.mark.parametrize(
    ("context", "name"),
    [
        ("kubernetes-admin@east", "east"),
        ("default/api-east-example-com:6443/kube:admin", "east-example-com"),
        ("Shop (EU)", "shop-eu"),
        ("gke_" + "p" * 60 + "_east", "p" * 35 + "-east"),
        ("@", "cluster"),
    ],
)
def test_a_name_is_derived_from_a_context(context, name):
    assert name_from(context, ()) == name


@pytest.mark.parametrize(
    ("image", "labels", "version"),
    [
        ("pilot:1.31.6@sha256:aa", {"app.kubernetes.io/version": "1.30.1"}, (1, 31, 6)),
        (DIGEST, {"app.kubernetes.io/version": "1.31.6"}, (1, 31, 6)),
        (
            "pilot:stable",
            {"app.kubernetes.io/version": "4.2.0", "helm.sh/chart": "istiod-1.32.2"},
            (1, 32, 2),
        ),
        (DIGEST, {"operator.istio.io/version": "1.30.3"}, (1, 30, 3)),
        (DIGEST, {"app.kubernetes.io/version": "1.0.0"}, ()),
        ("pilot:1.31", {"app.kubernetes.io/version": "1.31.6"}, (1, 31, 6)),
        ("pilot:1.4.2", {"app.kubernetes.io/version": "1.31.0"}, (1, 31, 0)),
        ("pilot:1.30", {"app.kubernetes.io/version": "1.30"}, ()),
    ],
)
def test_labels_count_where_the_tag_has_no_version(image, labels, version):
    assert version_of_program(image, labels) == version


def test_check_knows_the_release_behind_a_digest():
    def pod(name, version):
        tree = facts.pod(name, labels={"app.kubernetes.io/version": version})
        return tree | {"spec": {"containers": [{"image": DIGEST}]}}

    here = facts.cluster("east")
    here.objects.update({"istiod pods": (pod("istiod", "1.31.0"),), "ztunnel pods": (pod("z", "1.29.0"),)})
    codes = {each.code for line in versions(here, facts.mesh(here)) for each in line.findings}
    assert {"VersionsFarApart", "IstioLacksSecurityFixes", "IstioEndOfLife"} <= codes
