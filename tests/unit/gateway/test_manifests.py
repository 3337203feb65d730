"""The objects that run a Gateway. For each set of parameters, they are compared with a reviewed file."""

import json
from pathlib import Path

import msgspec
import pytest
import yaml

from peerd.gateway.manifests import (
    RESOURCES,
    ParameterError,
    merge,
    workloads,
)
from peerd.kube.resources import AUTOSCALER, DEPLOYMENT, DISRUPTION_BUDGET, SERVICE
from peerd.limits import GATEWAY_TRUST_BYTES, hits
from peerd.status.gateway_conditions import GatewayFacts, gateway_status, service_addresses
from tests.support.rigs.gateway_objects import INSTALLATION
from tests.unit.gateway.gateways import gateway, only

GOLDEN = Path(__file__).parent / "gateway_workloads"


CASES = {
    "defaults": (gateway(), {}),
    "nodeport": (gateway(annotations={"peering.solo.io/data-plane-service-type": "nodeport"}), {}),
    "parameters": (
        gateway(),
        {
            "deployment": {
                "metadata": {"labels": {"team": "network"}},
                "spec": {
                    "template": {
                        "spec": {
                            "nodeSelector": {"pool": "edge"},
                            "containers": [{"name": "envoy", "resources": {"limits": {"memory": "4Gi"}}}],
                        }
                    }
                },
            },
            "service": {"spec": {"type": "ClusterIP"}},
            "podDisruptionBudget": {"spec": {"maxUnavailable": 0}},
            "horizontalPodAutoscaler": {"spec": {"minReplicas": 3, "maxReplicas": 9}},
        },
    ),
}


@pytest.mark.parametrize("name", CASES)
def test_its_objects_are_as_reviewed(name):
    manifests = workloads(*CASES[name], INSTALLATION)
    trees = [{"kind": ref.resource.kind, **tree} for ref, tree in manifests.items()]
    expected = list(yaml.safe_load_all((GOLDEN / f"{name}.yaml").read_text("utf-8")))
    assert trees == expected


@pytest.mark.parametrize(
    ("size", "memory"),
    [("medium", ["128Mi", "1Gi"]), ("large", ["128Mi", "1Gi"]), ("xlarge", ["1280Mi", "4Gi"])],
)
def test_only_the_newest_size_gives_envoy_more_memory(size, memory):
    """An upgrade must raise no request by itself."""
    manifests = workloads(gateway(), {}, msgspec.structs.replace(INSTALLATION, size=size))
    containers = only(manifests, DEPLOYMENT)["spec"]["template"]["spec"]["containers"]
    (resources,) = (each["resources"] for each in containers if each["name"] == "envoy")
    assert [resources[kind]["memory"] for kind in ("requests", "limits")] == memory


def test_two_gateways_share_nothing():
    one, two = workloads(gateway(), {}, INSTALLATION), workloads(gateway("other"), {}, INSTALLATION)
    assert not one.keys() & two.keys()
    first, second = (only(each, DEPLOYMENT)["spec"]["selector"]["matchLabels"] for each in (one, two))
    assert first != second


def test_the_account_comes_from_the_annotation():
    manifests = workloads(gateway(annotations={"gateway.istio.io/service-account": "edge"}), {}, INSTALLATION)
    names = {ref.resource.kind: ref.name for ref in manifests}
    assert (names["ServiceAccount"], names["Deployment"]) == ("edge", "istio-eastwest")


def test_an_autoscaled_deployment_sets_no_replicas():
    manifests = workloads(gateway(), {"horizontalPodAutoscaler": {"spec": {"maxReplicas": 3}}}, INSTALLATION)
    deployment = only(manifests, DEPLOYMENT)
    assert "replicas" not in deployment["spec"]
    assert AUTOSCALER in {ref.resource for ref in manifests}
    assert AUTOSCALER not in {ref.resource for ref in workloads(gateway(), {}, INSTALLATION)}


def test_no_port_without_its_label():
    """Port 15012 is exposed only if the Gateway has the label `istio.io/expose-istiod` (D37)."""
    manifests = workloads(gateway(labels={}), {}, INSTALLATION)
    ports = only(manifests, SERVICE)["spec"]["ports"]
    assert [port["name"] for port in ports] == ["hbone", "status"]


def test_parameters_cannot_change_name_and_owner():
    parameters = {
        resource: {"metadata": {"name": "x", "namespace": "y", "labels": {"peerd.io/generated": "no"}}}
        for resource in ("deployment", "service")
    }
    for ref, tree in workloads(gateway(), parameters, INSTALLATION).items():
        meta = tree["metadata"]
        assert (meta["name"], meta["namespace"]) == (ref.name, ref.namespace)
        assert meta["labels"]["peerd.io/generated"] == "true"
        assert meta["ownerReferences"][0]["uid"] == "6a0e5c1c-0000-4000-8000-000000000001"


@pytest.mark.parametrize(
    ("parameters", "message"),
    [
        ({"deploment": {}}, "deploment: is unknown; write one of deployment, service"),
        ({"service": "NodePort"}, "service: is 'NodePort'; write the object's fields, as YAML"),
    ],
)
def test_unusable_parameters_are_reported(parameters, message):
    with pytest.raises(ParameterError) as error:
        workloads(gateway(), parameters, INSTALLATION)
    assert str(error.value).startswith(message)


def test_merging_keeps_other_fields():
    base = {"a": {"b": 1, "c": 2}, "l": [{"name": "x", "v": 1}, {"name": "y"}], "p": [1, 2]}
    over = {"a": {"c": 3}, "l": [{"name": "x", "w": 2}, {"name": "z"}], "p": [3]}
    assert merge(base, over) == {
        "a": {"b": 1, "c": 3},
        "l": [{"name": "x", "v": 1, "w": 2}, {"name": "y"}, {"name": "z"}],
        "p": [3],
    }


def test_objects_are_written_in_order():
    resources = [ref.resource for ref in workloads(*CASES["parameters"], INSTALLATION)]
    assert resources == list(RESOURCES)


@pytest.mark.parametrize(
    ("service", "addresses"),
    [
        (
            {
                "spec": {"type": "LoadBalancer", "clusterIPs": ["10.0.0.1"]},
                "status": {"loadBalancer": {"ingress": [{"ip": "203.0.113.7"}, {"hostname": "lb.example"}]}},
            },
            (("IPAddress", "203.0.113.7"), ("Hostname", "lb.example")),
        ),
        ({"spec": {"type": "LoadBalancer", "clusterIPs": ["10.0.0.1"]}, "status": {}}, ()),
        (
            {"spec": {"type": "ClusterIP", "clusterIPs": ["10.0.0.1", "fd00::1"]}},
            (("IPAddress", "10.0.0.1"), ("IPAddress", "fd00::1")),
        ),
        ({"spec": {"type": "ClusterIP", "clusterIPs": ["None"]}}, ()),
    ],
)
def test_addresses_come_from_the_service(service, addresses):
    """For a Service of type LoadBalancer, only the load balancer's addresses count, not the cluster IPs."""
    assert service_addresses(service) == addresses


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        (GatewayFacts((("IPAddress", "203.0.113.7"),)), [("Accepted", "True"), ("Programmed", "True")]),
        (GatewayFacts(), [("Accepted", "True"), ("Programmed", "False")]),
        (GatewayFacts(problem="because"), [("Accepted", "False"), ("Programmed", "False")]),
    ],
)
def test_the_status_shows_whether_a_gateway_is_accepted_and_programmed(facts, expected):
    """A gateway is Accepted if it can run, and Programmed if it can be reached (D33)."""
    status = gateway_status(gateway(), facts)
    assert [(each["type"], each["status"]) for each in status["conditions"]] == expected
    assert status.get("addresses", []) == [{"type": kind, "value": value} for kind, value in facts.addresses]


def variables(other_roots):
    manifests = workloads(gateway(), {}, INSTALLATION, other_roots)
    deployment = only(manifests, DEPLOYMENT)
    pod = deployment["spec"]["template"]["spec"]
    both = [pod["initContainers"][0], *(each for each in pod["containers"] if each["name"] == "companion")]
    return [{each["name"]: each.get("value") for each in container["env"]} for container in both]


def test_roots_of_other_trust_domains_are_in_the_deployment():
    for env in variables({"b.example": b"PEM b", "a.example": b"PEM a", "cluster.local": b"PEM"}):
        assert json.loads(env["PEERD_GATEWAY_TRUST_JSON"]) == {"a.example": "PEM a", "b.example": "PEM b"}
    for env in variables({"cluster.local": b"PEM"}):
        assert "PEERD_GATEWAY_TRUST_JSON" not in env


def test_too_many_roots_are_reported_and_change_nothing():
    """With more roots than the limit allows, the gateway's Pod could not start."""
    before = hits(GATEWAY_TRUST_BYTES)
    with pytest.raises(ParameterError, match="a gateway gets at most 100000; remove unused roots"):
        workloads(gateway(), {}, INSTALLATION, {"a.example": b"x" * 100_001})
    assert hits(GATEWAY_TRUST_BYTES) == before + 1


def test_all_objects_have_the_labels_and_annotations_of_infrastructure():
    wanted = {
        "labels": {"team": "network", "gateway.networking.k8s.io/gateway-name": "other"},
        "annotations": {"cloud.example/internal": "true", "prometheus.io/scrape": "false"},
    }
    manifests = workloads(gateway(infrastructure=wanted), CASES["parameters"][1], INSTALLATION)
    metas = {ref.resource.kind: tree["metadata"] for ref, tree in manifests.items()}
    deployment = only(manifests, DEPLOYMENT)
    metas["Pod"] = deployment["spec"]["template"]["metadata"]
    assert len(metas) == 6
    for kind, meta in metas.items():
        assert meta["labels"]["team"] == "network", kind
        assert meta["labels"]["gateway.networking.k8s.io/gateway-name"] == "istio-eastwest", kind
        assert meta["annotations"]["cloud.example/internal"] == "true", kind
    assert metas["Pod"]["annotations"]["prometheus.io/scrape"] == "false"
    assert metas["Pod"]["labels"]["istio.io/dataplane-mode"] == "none"


def test_parameters_override_the_infrastructure_field():
    wanted = gateway(infrastructure={"annotations": {"a": "1", "b": "1"}})
    manifests = workloads(wanted, {"service": {"metadata": {"annotations": {"a": "2"}}}}, INSTALLATION)
    service = only(manifests, SERVICE)
    assert service["metadata"]["annotations"] == {"a": "2", "b": "1"}


@pytest.mark.parametrize("name", ["a.b", "x" * 64, "9to5", "ends-"])
def test_an_invalid_service_name_is_reported(name):
    """A Gateway's name may have dots and up to 253 characters, but a Service's name may not."""
    with pytest.raises(ParameterError, match=r"^metadata\.name: .* cannot name a Service; use up to 63"):
        workloads(gateway(name), {}, INSTALLATION)


@pytest.mark.parametrize("account", ["Edge", "../peerd", "a/b", "x" * 254, "spiffe://x"])
def test_an_invalid_account_name_is_reported(account):
    with pytest.raises(ParameterError, match="cannot name an account"):
        workloads(gateway(annotations={"gateway.istio.io/service-account": account}), {}, INSTALLATION)


def test_a_budget_has_one_bound():
    """The API server refuses a budget with both minAvailable and maxUnavailable."""
    manifests = workloads(gateway(), {"podDisruptionBudget": {"spec": {"minAvailable": 1}}}, INSTALLATION)
    budget = only(manifests, DISRUPTION_BUDGET)
    assert budget["spec"].keys() == {"minAvailable", "selector", "unhealthyPodEvictionPolicy"}


def test_a_gateway_with_a_problem_keeps_its_addresses():
    status = gateway_status(gateway(), GatewayFacts((("IPAddress", "203.0.113.7"),), problem="because"))
    assert status["addresses"] == [{"type": "IPAddress", "value": "203.0.113.7"}]
    assert "addresses" not in gateway_status(gateway(), GatewayFacts(problem="because"))


def pod_of(spec, drain=None):
    annotations = {"proxy.istio.io/config": f"terminationDrainDuration: {drain}"} if drain else {}
    parameters = {"deployment": {"spec": {"template": {"spec": spec}}}}
    manifests = workloads(gateway(infrastructure={"annotations": annotations}), parameters, INSTALLATION)
    return only(manifests, DEPLOYMENT)["spec"]["template"]["spec"]


@pytest.mark.parametrize(
    ("grace", "duration", "seconds"),
    [(160, None, 150), (None, "2m30s", 150), (330, "300s", 300), (12, None, 2), (None, "1500ms", 2)],
)
def test_a_replica_drains_as_long_as_its_operator_asks(grace, duration, seconds):
    pod = pod_of({"terminationGracePeriodSeconds": grace} if grace else {}, duration)
    envoy, companion = pod["containers"]
    assert {f"--drain-seconds={seconds}", f"--drain-notice-seconds={seconds}"} <= set(companion["args"])
    assert seconds < envoy["lifecycle"]["preStop"]["sleep"]["seconds"] < pod["terminationGracePeriodSeconds"]


@pytest.mark.parametrize(
    ("duration", "fix"),
    [
        ("5m", "at least 310"),
        ("300", "write 150s"),
        ("-5s", "write 150s"),
        ("25h", "a day"),
        ("[", "proxy.istio.io"),
    ],
)
def test_a_drain_that_cannot_be_kept_is_refused(duration, fix):
    with pytest.raises(ParameterError, match=fix):
        pod_of({"terminationGracePeriodSeconds": 60}, duration)


@pytest.mark.parametrize(
    ("resources", "workers"),
    [
        ({}, "2"),
        ({"limits": {"cpu": "500m"}}, "1"),
        ({"requests": {"cpu": 3.5}}, "4"),
        ({"requests": {"cpu": 1}, "limits": {"cpu": "8"}}, "8"),
    ],
)
def test_the_workers_follow_the_cpu_of_the_container(resources, workers):
    pod = pod_of({"containers": [{"name": "envoy", "resources": resources}]})
    assert pod["containers"][0]["args"][-2:] == ["--concurrency", workers]
