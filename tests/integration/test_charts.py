"""The charts: every value has an effect, and a real API server accepts all objects."""

import json
import re
import shutil
import subprocess
import sys
from typing import Any

import pytest
import yaml

from peerd.cli.config import resolve
from peerd.model.config import SETTINGS
from peerd.model.mode import LEAVE_MODE, REMOVED_MODES
from peerd.model.sizes import SIZES
from tests.support.apiserver import ApiFailure
from tests.support.builders.kube_objects import SYSTEM, deployment, kube_object
from tests.support.helm import CHARTS, HelmError, helm, template
from tests.support.helm.made import by_name, dry_run
from tests.support.helm.values import OTHER, PEERD, with_values

SIZING = CHARTS.parents[1] / "docs/platform/sizing.md"

NEEDS = {
    "networkPolicy.istiodRanges": {"mode": "addon"},
    "aws.existingSecret": {"inventories": OTHER["inventories"]},
    "xdsSecret": {"caAddress": OTHER["caAddress"]},
    "podMonitor.interval": {"podMonitor.create": True},
    "podMonitor.labels": {"podMonitor.create": True},
    "prometheusRule.labels": {"prometheusRule.create": True},
    "prometheusRule.docsUrl": {"prometheusRule.create": True},
    "dashboard.annotations": {"dashboard.create": True},
}


def leaves(values, default_keys=()):
    """Return the dotted names of all values. A mapping that is empty by default counts as one value."""
    for key, value in values.items():
        if isinstance(value, dict) and value:
            yield from leaves(value, (*default_keys, key))
        else:
            yield ".".join((*default_keys, key))


def arguments(objects):
    """Return the arguments of the control plane's container, by field of ServeConfig."""
    deployment = next(each for each in objects if each["kind"] == "Deployment")
    container = deployment["spec"]["template"]["spec"]["containers"][0]
    command, *args = container["args"]
    assert command == "serve"
    given = (argument.removeprefix("--").split("=", 1) for argument in args)
    options = {name.replace("-", "_"): value for name, value in given}
    # The Pod reads its own namespace, so the setting stays correct if the Deployment moves.
    (place,) = (each for each in container["env"] if each["name"] == "PEERD_SYSTEM_NAMESPACE")
    assert place["valueFrom"] == {"fieldRef": {"fieldPath": "metadata.namespace"}}
    return options | {"system_namespace": deployment["metadata"]["namespace"]}


def test_charts_are_linted_strictly():
    helm("lint", "--strict", *(str(CHARTS / name) for name in ("peerd", "peering")))


@pytest.mark.parametrize("values", [{}, {"mode": "addon"}, {"inventories": OTHER["inventories"]}])
def test_no_pod_of_the_chart_keeps_an_autoscaler_from_removing_its_node(values):
    objects = template("peerd", with_values(values), namespace=SYSTEM)
    for pod in (each["spec"]["template"] for each in objects if each["kind"] in {"Deployment", "Job"}):
        notes = pod["metadata"].get("annotations", {})
        allowed = notes.get("cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes", "").split(",")
        volumes = pod["spec"].get("volumes", ())
        on_disk = (to for to in volumes if "hostPath" in to or "medium" not in to.get("emptyDir", ["medium"]))
        assert {volume["name"] for volume in on_disk} <= {*allowed}
    (budget,) = (each["spec"] for each in objects if each["kind"] == "PodDisruptionBudget")
    assert (budget["maxUnavailable"], budget["unhealthyPodEvictionPolicy"]) == (1, "AlwaysAllow")


def test_every_value_of_the_chart_is_tried():
    assert set(OTHER) == set(leaves(PEERD))


@pytest.mark.parametrize("name", OTHER)
def test_each_value_changes_the_rendered_objects(charts_cluster, name):
    base = NEEDS.get(name, {})
    before = template("peerd", with_values(base), namespace=SYSTEM)
    after = template("peerd", with_values(base | {name: OTHER[name]}), namespace=SYSTEM)
    assert before != after
    dry_run(charts_cluster, after)


@pytest.mark.parametrize(
    ("name", "value"),
    [("size", "medium"), ("gatewayClasses.create", True), ("image.pullPolicy", "Never")],
)
def test_the_api_server_accepts_the_remaining_enum_values(charts_cluster, name, value):
    dry_run(charts_cluster, template("peerd", with_values({name: value}), namespace=SYSTEM))


@pytest.mark.parametrize("size", ["small", "medium", "large", "xlarge"])
def test_the_sizing_page_has_the_resources_of_each_size(size):
    objects = template("peerd", with_values({"size": size}), namespace=SYSTEM)
    deployment = next(each for each in objects if each["kind"] == "Deployment")
    resources = deployment["spec"]["template"]["spec"]["containers"][0]["resources"]
    asked = resources["requests"]
    row = next(line for line in SIZING.read_text().splitlines() if line.startswith(f"| `{size}` |"))
    assert f"| {asked['cpu']} | {asked['memory']} | {resources['limits']['memory']} |" in row
    gateway = SIZES[arguments(objects).get("gateway_size", "small")]
    assert row.endswith(f"| {gateway.gateway_request}Mi | {gateway.gateway_limit >> 10}Gi |")


def _closed(schema, path=()):
    """Return the path of each object in *schema* that allows only a fixed list of fields."""
    if schema.get("type") == "object" and schema.get("additionalProperties") is False:
        yield path
    for key, inner in schema.get("properties", {}).items():
        yield from _closed(inner, (*path, key))


@pytest.mark.parametrize("chart", ["peerd", "peering"])
def test_an_unknown_value_is_refused_wherever_it_is_written(chart):
    """Unknown values are refused at every level, except inside Kubernetes and Istio objects."""
    places = list(_closed(json.loads((CHARTS / chart / "values.schema.json").read_text())))
    values: Any = {}
    for path in places:
        group = values
        for key in path:
            group = group.setdefault(key, {})
        group["unheardOf"] = True
    with pytest.raises(HelmError) as refused:
        template(chart, values, namespace=SYSTEM)
    named = re.findall(r"at '(.*)': additional properties 'unheardOf' not allowed", str(refused.value))
    assert sorted(named) == sorted("".join(f"/{key}" for key in path) for path in places)


def test_the_schema_allows_unknown_keys_only_in_kubernetes_and_istio_objects():
    """These objects are annotations, labels, parts of Pods, and MeshConfig. Settings have fixed keys."""
    schema = json.loads((CHARTS / "peerd" / "values.schema.json").read_text())
    closed = {".".join(path) for path in _closed(schema)}
    groups = {name for name, value in PEERD.items() if isinstance(value, dict)}
    assert groups - closed == {
        "affinity", "commonLabels", "inventories", "meshConfig", "nodeSelector", "podAnnotations",
        "podLabels", "podSecurityContext", "resources", "securityContext",
    }  # fmt: skip


@pytest.mark.parametrize("mode", ["standalone", "addon"])
@pytest.mark.parametrize("revision", ["", "canary"])
def test_the_api_server_accepts_the_control_plane(charts_cluster, mode, revision):
    """All values of OTHER are set at once. In each mode, the objects pass strict validation."""
    values = with_values({**OTHER, "mode": mode, "revision": revision, "uninstall.hook": True, "replicas": 3})
    values["podDisruptionBudget"]["create"] = values["networkPolicy"]["create"] = True
    values["gatewayClasses"]["create"] = True
    dry_run(charts_cluster, template("peerd", values, namespace=SYSTEM))


def verbs(objects, resource):
    """Return what peerd's account may do with every object of *resource*, whatever its name."""
    rules = (
        rule
        for each in objects
        if "uninstall" not in each["metadata"]["name"]
        for rule in each.get("rules", ())
    )
    return {
        verb
        for rule in rules
        if resource in rule["resources"] and "resourceNames" not in rule
        for verb in rule["verbs"]
    }


@pytest.mark.parametrize(
    ("changes", "resource", "expected"),
    [
        ({}, "secrets", {"create"}),
        ({"rights": None}, "secrets", {"create"}),  # an upgrade with --reuse-values
        ({"mode": "addon"}, "secrets", set()),
        ({"rights.createCaSecret": "never"}, "secrets", set()),
        ({"rights.createCaSecret": "never", "rights.listSecrets": True}, "secrets", {"list"}),
        ({"gateways.create": False}, "deployments", set()),
        ({"settings": {"service-exports": False}}, "serviceimports", {"list", "watch", "get", "delete"}),
    ],
)
def test_the_roles_grant_only_what_the_chosen_features_need(changes, resource, expected):
    assert verbs(template("peerd", with_values(changes), namespace=SYSTEM), resource) == expected


def test_the_chart_does_not_upgrade_a_release_before_0_12_0(api_server, tmp_path):
    api_server.admin.create(kube_object("Namespace", "old"))
    container, labels = {"name": "peerd", "image": "peerd"}, {"helm.sh/chart": "peerd-0.11.0"}
    api_server.admin.create(deployment("peerd", container, namespace="old", labels=labels))
    command = "template", "peerd", str(CHARTS / "peerd"), "--namespace", "old", "--dry-run=server"
    place = "--kubeconfig", str(api_server.kubeconfig()), "--kube-version", "1.36.0"
    with pytest.raises(HelmError, match=r"first bring all clusters to 0\.12\.0"):
        helm(*command, *place, home=tmp_path)


@pytest.mark.parametrize("name", ["cacerts", "istio-ca-secret"])
def test_peerd_may_create_no_secret_once_there_is_a_ca(api_server, tmp_path, name):
    namespace = f"with-{name}"
    api_server.admin.create(kube_object("Namespace", namespace))
    api_server.admin.create(kube_object("Secret", name, namespace))
    command = "template", "peerd", str(CHARTS / "peerd"), "--namespace", namespace, "--dry-run=server"
    place = "--kubeconfig", str(api_server.kubeconfig()), "--kube-version", "1.36.0"
    for value, expected in (("auto", set()), ("always", {"create"})):
        text = helm(*command, *place, f"--set=rights.createCaSecret={value}", home=tmp_path)
        assert verbs(filter(None, yaml.load_all(text, Loader=yaml.CSafeLoader)), "secrets") == expected


def test_with_an_external_ca_peerd_has_no_right_on_secrets_or_roots():
    changes = {"caAddress": OTHER["caAddress"], "rights.createCaSecret": "always"}
    objects = template("peerd", with_values(changes), namespace=SYSTEM)
    rules = str([each.get("rules") for each in objects])
    on_secrets = [
        rule for tree in objects for rule in tree.get("rules", ()) if "secrets" in rule["resources"]
    ]
    assert {(*rule["resourceNames"], *rule["verbs"]) for rule in on_secrets} == {
        ("peerd-succession", "get", "patch")
    }
    assert "istio-ca-root-cert" not in rules
    config = resolve(arguments(objects), {}, None)
    assert config.external_ca == config.gateway_ca == OTHER["caAddress"]
    (container,) = by_name(objects)["Deployment", "peerd"]["spec"]["template"]["spec"]["containers"]
    mounts = {each["mountPath"] for each in container["volumeMounts"]}
    files = config.istiod_token_file, config.istiod_root_file
    assert {config.xds_cert_dir, *(each.rpartition("/")[0] for each in files)} <= mounts


@pytest.mark.parametrize("mode", REMOVED_MODES)
def test_stored_values_with_a_removed_mode_are_refused_with_the_upgrade_step(mode):
    with pytest.raises(HelmError, match=LEAVE_MODE):
        template("peerd", with_values({"mode": mode}), namespace=SYSTEM)


def test_each_mode_renders_its_own_objects():
    """Standalone mode uses istiod's names, which tools expect. Mode addon must not use them (D35)."""
    alone = by_name(template("peerd", PEERD, namespace=SYSTEM))
    addon = by_name(template("peerd", with_values({"mode": "addon"}), namespace=SYSTEM))
    assert alone["Service", "istiod"]["spec"]["ports"][0]["port"] == 15012
    pod = alone["Deployment", "peerd"]["spec"]["template"]["metadata"]["labels"]
    assert pod["app"] == "istiod"
    container = alone["Deployment", "peerd"]["spec"]["template"]["spec"]["containers"][0]
    assert {"name": "CLUSTER_ID", "value": "Kubernetes"} in container["env"]  # where Kiali looks
    assert "http-monitoring" in [port["name"] for port in alone["Service", "istiod"]["spec"]["ports"]]
    assert ("GatewayClass", "istio-remote") in alone
    assert ("GatewayClass", "istio-remote") not in addon
    assert ("GatewayClass", "istio-eastwest") in addon
    assert ("ConfigMap", "istio") not in addon
    for each in addon.values():
        labels = each["metadata"]["labels"] | each.get("spec", {}).get("template", {}).get(
            "metadata", {}
        ).get("labels", {})
        assert labels.get("app") != "istiod"
        assert each["metadata"]["name"] != "istiod"


@pytest.mark.parametrize(
    "name", ["mode", "clusterId", "network", "trustDomain", "clusterDomain", "revision", "settings"]
)
def test_the_control_plane_takes_its_arguments(name):
    rendered = template("peerd", with_values({name: OTHER[name]}), namespace=SYSTEM)
    given = arguments(rendered)
    assert set(given) <= {setting.field for setting in SETTINGS}
    config = resolve(given, {}, None)
    assert config.source == "kube"
    expected = OTHER["settings"] if name == "settings" else {_option(name): OTHER[name]}
    for option, value in expected.items():
        actual = getattr(config, option.replace("-", "_"))
        assert actual == (tuple(value) if isinstance(value, list) else value)


def _option(value_name):
    return "".join(f"-{letter.lower()}" if letter.isupper() else letter for letter in value_name)


def test_the_schema_lists_options_without_a_chart_value_as_settings():
    """Because of this list, helm refuses a misspelt option before it installs anything."""
    schema = json.loads((CHARTS / "peerd" / "values.schema.json").read_text())
    own = set(
        arguments(
            template(
                "peerd",
                with_values(
                    {
                        n: OTHER[n]
                        for n in (
                            "network",
                            "trustDomain",
                            "clusterDomain",
                            "caAddress",
                            "revision",
                            "gateways.namespaces",
                            "imports.existingClaim",
                            "inventories",
                            "priorityClassName",
                        )
                    }
                ),
                namespace=SYSTEM,
            )
        )
    )
    own.add("global_names_if_new")  # the chart passes it as a variable, which an older image ignores
    own |= set(
        arguments(template("peerd", with_values({"mode": "addon", "size": "xlarge"}), namespace=SYSTEM))
    )
    known = {setting.name for setting in SETTINGS if setting.field not in own}
    assert set(schema["properties"]["settings"]["properties"]) == known


@pytest.mark.parametrize(
    ("chart", "values", "message"),
    [
        ("peerd", {"mode": "besides"}, "mode"),
        ("peerd", {"clusterID": "east"}, "clusterID"),
        ("peerd", {"settings": {"log-lvl": "debug"}}, "log-lvl"),
        ("peerd", {"size": "huge"}, "size"),
        ("peering", {"eastwest": {"create": True, "cluster": "east"}}, "eastwest.network"),
        ("peering", {"remote": {"create": True, "items": [{"cluster": "west"}]}}, "network"),
        ("peering", {"remote": {"items": [{"nodePort": 1}]}}, "nodePort"),
    ],
)
def test_wrong_values_are_refused_by_name(chart, values, message):
    with pytest.raises(HelmError, match=message):
        template(chart, values, namespace=SYSTEM)


def test_the_kustomize_base_is_what_the_chart_makes(charts_cluster):
    """The base must also list every file in its directory."""
    base = CHARTS.parent / "base"
    listed = yaml.safe_load((base / "kustomization.yaml").read_text())["resources"]
    files = {path.name for path in base.glob("*.yaml")} - {"kustomization.yaml"}
    assert sorted(listed) == sorted(files), (
        "the base lists all its files and no CRD: deleting a CRD deletes its objects"
    )
    done = subprocess.run(
        [sys.executable, base.parent / "render.py", "--check"], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout
    dry_run(
        charts_cluster,
        [each for name in files for each in yaml.safe_load_all((base / name).read_text())],
    )


def test_the_charts_hold_no_symbolic_links():
    """Flux drops them."""
    assert not [path for path in CHARTS.rglob("*") if path.is_symlink()]


@pytest.mark.parametrize("name", ["clusterrole", "role", "gateways-role"])
def test_a_chart_that_lost_a_role_does_not_render(name, tmp_path):
    chart = shutil.copytree(CHARTS / "peerd", tmp_path / "peerd")
    (chart / "files" / f"{name}.yaml").unlink()
    with pytest.raises(HelmError, match=f"files/{name}.yaml is missing"):
        helm("template", "peerd", str(chart), "--kube-version", "1.34.0")


QUOTAS = """\
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: ResourceQuota
    configuration:
      apiVersion: apiserver.config.k8s.io/v1
      kind: ResourceQuotaConfiguration
      limitedResources:
        - resource: pods
          matchScopes:
            - scopeName: PriorityClass
              operator: In
              values: [system-node-critical, system-cluster-critical]
"""


def test_the_control_plane_starts_where_system_priorities_need_a_quota(new_api_server, tmp_path):
    """On GKE, the control plane's Pod is refused without the chart's ResourceQuota."""
    admission = tmp_path / "admission.yaml"
    admission.write_text(QUOTAS)
    flags = [f"--admission-control-config-file={admission}"]
    admin = new_api_server(flags=flags, with_crds=False).admin
    admin.create(kube_object("Namespace", SYSTEM))
    objects = by_name(template("peerd", {}, namespace=SYSTEM))
    template_ = objects["Deployment", "peerd"]["spec"]["template"]
    metadata = {**template_["metadata"], "name": "peerd-1", "namespace": SYSTEM}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template_["spec"]}
    with pytest.raises(ApiFailure, match="system-cluster-critical"):
        admin.create(pod)
    quota = admin.create(objects["ResourceQuota", "peerd"])
    # do the work of the quota controller
    admin.set_status(quota, {"hard": quota["spec"]["hard"], "used": {"pods": "0"}})
    admin.create(pod)


@pytest.mark.parametrize(
    ("chart", "values"),
    [
        ("peerd", {"gateways": {"create": True}}),
        ("peering", {"eastwest": {"create": True, "cluster": "east", "network": "east-net"}}),
    ],
)
def test_gateways_are_refused_where_kubernetes_is_too_old(chart, values):
    """Without gateways, the chart can also be installed on Kubernetes versions before 1.30."""
    old = ("--kube-version", "1.29.9")
    with pytest.raises(HelmError, match=r"create: east-west gateways need Kubernetes 1\.30"):
        template(chart, values, *old, namespace=SYSTEM)
    without = {key: {**each, "create": False} for key, each in values.items()}
    template(chart, without, *old, namespace=SYSTEM)
