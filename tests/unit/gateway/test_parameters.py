"""A ConfigMap may change everything that a gateway needs, but nothing outside the gateway."""

import msgspec
import pytest
import yaml

from peerd.gateway.manifests import ParameterError, workloads
from peerd.gateway.parameters import read
from peerd.kube.drift import drift, removal_patch, transitions, with_transition_times
from peerd.kube.managed_object import ManagedObject, encode
from peerd.limits import GATEWAY_PARAMETER_BYTES, hits
from peerd.model.kube.gateway import Gateway
from tests.support.rigs.gateway_objects import INSTALLATION, NEEDED, a_gateway

POD = "deployment.spec.template.spec"


def of_pod(**spec):
    return {"deployment": yaml.safe_dump({"spec": {"template": {"spec": spec}}})}


def test_settings_that_a_gateway_needs_are_accepted():
    assert read({key: yaml.safe_dump(tree) for key, tree in NEEDED.items()}) == NEEDED


REFUSED = {
    f"{POD}.serviceAccountName": of_pod(serviceAccountName="admin"),
    f"{POD}.hostNetwork": of_pod(hostNetwork=True),
    f"{POD}.hostPID": of_pod(hostPID=True),
    f"{POD}.volumes": of_pod(volumes=[{"name": "ca", "secret": {"secretName": "cacerts"}}]),
    f"{POD}.ephemeralContainers": of_pod(ephemeralContainers=[]),
    f"{POD}.securityContext": of_pod(securityContext=None),
    f"{POD}.containers[0].securityContext": of_pod(containers=[{"name": "envoy", "securityContext": None}]),
    f"{POD}.containers[0].securityContext.seccompProfile": of_pod(
        containers=[{"name": "envoy", "securityContext": {"seccompProfile": None}}]
    ),
    f"{POD}.securityContext.runAsUser": of_pod(securityContext={"runAsUser": 0}),
    f"{POD}.securityContext.seccompProfile": of_pod(
        securityContext={"seccompProfile": {"type": "Unconfined"}}
    ),
    f"{POD}.containers[0].name": of_pod(containers=[{"name": "mine"}]),
    f"{POD}.containers[0].image": of_pod(containers=[{"name": "envoy", "image": "mine"}]),
    f"{POD}.containers[0].command": of_pod(containers=[{"name": "envoy", "command": ["sh"]}]),
    f"{POD}.containers[0].env": of_pod(containers=[{"name": "companion", "env": []}]),
    f"{POD}.containers[0].lifecycle": of_pod(containers=[{"name": "envoy", "lifecycle": {}}]),
    f"{POD}.containers[0].readinessProbe.exec": of_pod(
        containers=[{"name": "envoy", "readinessProbe": {"exec": {"command": ["sh"]}}}]
    ),
    f"{POD}.initContainers[0].securityContext.privileged": of_pod(
        initContainers=[{"name": "identity", "securityContext": {"privileged": True}}]
    ),
    "deployment.spec.template.metadata.annotations": {
        "deployment": "spec: {template: {metadata: {annotations: {sidecar.istio.io/userVolume: x}}}}"
    },
    "service.spec.selector": {"service": "spec: {selector: {app: payments}}"},
    "service.spec.externalIPs": {"service": "spec: {externalIPs: [10.0.0.1]}"},
    "service.spec.type": {"service": "spec: {type: ExternalName}"},
    "horizontalPodAutoscaler.spec.scaleTargetRef": {"horizontalPodAutoscaler": "spec: {scaleTargetRef: {}}"},
    "serviceAccount.secrets": {"serviceAccount": "secrets: []"},
    "deployment.spec": {"deployment": "spec: 5"},
}


@pytest.mark.parametrize("field", REFUSED)
def test_settings_that_reach_beyond_a_gateway_are_refused(field):
    with pytest.raises(ParameterError) as error:
        read(REFUSED[field])
    assert str(error.value).startswith(f"{field}: ")
    if field not in {"deployment.spec", "service.spec.type"}:
        assert "--gateway-parameters=any" in str(error.value)
    assert read(REFUSED[field], any_field=True)


@pytest.mark.parametrize(
    "data",
    [
        of_pod(automountServiceAccountToken=None),
        of_pod(serviceAccountName=None),
        of_pod(securityContext={"runAsNonRoot": None}),
        of_pod(containers=[{"name": "envoy", "securityContext": {"capabilities": None}}]),
        of_pod(containers=[{"name": "envoy", "securityContext": {"allowPrivilegeEscalation": None}}]),
        {"service": "spec: {selector: null}"},
    ],
)
def test_null_cannot_remove_a_field_that_parameters_may_not_set(data):
    with pytest.raises(ParameterError, match="is not allowed in a gateway's parameters"):
        read(data)


@pytest.mark.parametrize(
    ("data", "meant"),
    [
        ({"deployment": "spec: {replica: 3}"}, "replicas"),
        (of_pod(replica=3), "deployment.spec.replicas"),
        (of_pod(resources={}), f"{POD}.containers[].resources"),
        (of_pod(minReplicas=3), "horizontalPodAutoscaler.spec.minReplicas"),
        (of_pod(containers=[{"name": "Envoy"}]), "envoy"),
        (of_pod(securityContext={"runAsUser": "1000"}), "without quotes"),
        ({"service": "loadBalancerSourceRanges: []"}, "service.spec.loadBalancerSourceRanges"),
        ({"service": "annotations: {}"}, "service.metadata.annotations"),
        ({"service": "spec: {type: nodeport}"}, "NodePort or ClusterIP"),
        ({"service": "colour: blue"}, "metadata, spec"),
    ],
)
def test_a_slip_gets_its_correction_and_no_advice_to_lift_the_guard(data, meant):
    with pytest.raises(ParameterError) as error:
        read(data)
    assert str(error.value).endswith(f" {meant}")
    assert "gateway-parameters" not in str(error.value)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("spec: [", "deployment: is not valid YAML"),
        ("a: &a [*a]", "deployment: has aliases that expand"),
        ("[" * 500, "deployment: has more than 100 levels of maps and lists"),
        ("[" * 30_000, "deployment: is not valid YAML: .* exceeded maximum nesting depth"),
        ("metadata: {annotations: {on: x}}", "put names in quotes"),
        ("? [a, b]\n: c", "is not valid YAML"),
        ("!!python/object:os.system x", "is not valid YAML"),
        ("spec: !!bool x", "does not fit its !!tag"),
        ("spec: !!timestamp x", "does not fit its !!tag"),
        ("spec: !!int ''", "does not fit its !!tag"),
    ],
)
def test_invalid_or_unsafe_yaml_is_refused(text, message):
    for any_field in (False, True):
        with pytest.raises(ParameterError, match=message):
            read({"deployment": text}, any_field=any_field)


def test_too_much_text_is_not_read():
    before = hits(GATEWAY_PARAMETER_BYTES)
    with pytest.raises(ParameterError, match="65536 are allowed; shorten it"):
        read({"deployment": "a: 1\n" * 7_000, "service": "a: 1\n" * 7_000})
    assert hits(GATEWAY_PARAMETER_BYTES) == before + 1


def objects(trees, *, any_field=True, left=0):
    data = {key: yaml.safe_dump(tree) for key, tree in trees.items()}
    gateway = msgspec.convert(a_gateway("eastwest"), Gateway)
    return workloads(gateway, read(data, any_field=any_field), INSTALLATION, left=left)


@pytest.mark.parametrize(
    ("tree", "message"),
    [
        ({"spec": [{"replicas": 3}]}, "deployment.spec: is a list; write a map"),
        ({"metadata": {"labels": ["a"]}}, "deployment.metadata.labels: is a list; write a map"),
        (
            {"metadata": {"annotations": "a"}},
            "deployment.metadata.annotations: is a single value; write a map",
        ),
        ({"spec": {"template": {"spec": {"containers": {}}}}}, f"{POD}.containers: is a map; write a list"),
        ({"status": {"conditions": []}}, "deployment.status.conditions: is set by Kubernetes; remove it"),
        ([], "deployment: is []; write the object's fields"),
    ],
)
def test_a_wrong_shape_is_reported_with_field_and_fix(tree, message):
    with pytest.raises(ParameterError) as error:
        objects({"deployment": tree})
    assert str(error.value).startswith(message)


def replaced(tree, value):
    """For each node of *tree* except the root, yield a copy of *tree* with *value* in place of that node."""
    if isinstance(tree, dict):
        for key, child in tree.items():
            yield from (tree | {key: new} for new in (value, *replaced(child, value)))
    elif isinstance(tree, list):
        for at, child in enumerate(tree):
            yield from ([*tree[:at], new, *tree[at + 1 :]] for new in (value, *replaced(child, value)))


@pytest.mark.parametrize("any_field", [False, True])
@pytest.mark.parametrize("value", [[], ["x"], [{"replicas": 3}], {"x": 1}, "x", 7, None], ids=repr)
def test_any_value_at_any_place_is_refused_or_can_be_written(value, any_field):
    """Any exception other than ParameterError would stop the controller or the writer for all gateways."""
    running = objects(NEEDED)
    trees = [{key: tree} for key, tree in NEEDED.items()]
    if any_field:
        trees += [
            {key: tree} for key, tree in zip(("serviceAccount", "service"), running.values(), strict=False)
        ]
        trees += [{"service": {"status": {"conditions": [{"type": "Ready"}]}}}]
        trees += [
            {"service": {"status.conditions": [], "": {"status": {"conditions": []}}, "kind": "Service"}}
        ]
    for parameters in (each for tree in trees for each in replaced(tree, value)):
        try:
            manifests, problem = objects(parameters, any_field=any_field, left=5), ""
        except ParameterError as error:
            manifests, problem = {}, str(error)
        assert manifests or (problem.startswith(*parameters) and "; " in problem)
        for ref, manifest in manifests.items():
            for live in (None, running[ref]):
                desired = ManagedObject(ref, bool).decode(encode(manifest), live)
                list(transitions(with_transition_times(desired, live, "now"), live))
                drift(live or {}, desired, exact=False)
                removal_patch(live or {}, desired)
