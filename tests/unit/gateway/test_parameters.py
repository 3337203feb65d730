"""A ConfigMap may change everything that a gateway needs, but nothing outside the gateway."""

import pytest
import yaml

from peerd.gateway.manifests import ParameterError
from peerd.gateway.parameters import read
from peerd.limits import GATEWAY_PARAMETER_BYTES, hits

POD = "deployment.spec.template.spec"


def of_pod(**spec):
    return {"deployment": yaml.safe_dump({"spec": {"template": {"spec": spec}}})}


NEEDED = {
    "deployment": {
        "metadata": {"labels": {"team": "network"}, "annotations": {"a": "b"}},
        "spec": {
            "replicas": 3,
            "strategy": {"rollingUpdate": {"maxSurge": 2}},
            "template": {
                "metadata": {"annotations": {"cluster-autoscaler.kubernetes.io/safe-to-evict": "false"}},
                "spec": {
                    "nodeSelector": {"pool": "edge"},
                    "tolerations": [{"key": "edge", "operator": "Exists"}],
                    "affinity": {"podAntiAffinity": {}},
                    "priorityClassName": "edge",
                    "securityContext": {"runAsUser": None, "fsGroup": 1000660000},
                    "containers": [
                        {"name": "envoy", "resources": {"limits": {"memory": "4Gi"}}},
                        {"name": "companion", "imagePullPolicy": "Always"},
                    ],
                },
            },
        },
    },
    "service": {
        "metadata": {"annotations": {"service.beta.kubernetes.io/aws-load-balancer-type": "external"}},
        "spec": {
            "type": "NodePort",
            "externalTrafficPolicy": "Local",
            "loadBalancerSourceRanges": ["203.0.113.0/24"],
            "ports": [{"name": "hbone", "port": 15008, "nodePort": 30008}],
        },
    },
    "serviceAccount": {"metadata": {"annotations": {"eks.amazonaws.com/role-arn": "x"}}},
    "podDisruptionBudget": {"spec": {"minAvailable": 1}},
    "horizontalPodAutoscaler": {"spec": {"minReplicas": 2, "maxReplicas": 9, "metrics": []}},
}


def test_settings_that_a_gateway_needs_are_accepted():
    assert read({key: yaml.safe_dump(tree) for key, tree in NEEDED.items()}) == NEEDED


REFUSED = {
    f"{POD}.serviceAccountName": of_pod(serviceAccountName="admin"),
    f"{POD}.hostNetwork": of_pod(hostNetwork=True),
    f"{POD}.hostPID": of_pod(hostPID=True),
    f"{POD}.volumes": of_pod(volumes=[{"name": "ca", "secret": {"secretName": "cacerts"}}]),
    f"{POD}.ephemeralContainers": of_pod(ephemeralContainers=[]),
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
    "deployment.spec.replica": {"deployment": "spec: {replica: 3}"},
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
    if field != "deployment.spec":
        assert "--gateway-parameters=any" in str(error.value)
    assert read(REFUSED[field], any_field=True)


def test_a_misspelt_field_is_reported_with_the_likely_name():
    """Without this check, the API server would answer with status 500."""
    with pytest.raises(ParameterError, match="write replicas, if that is meant"):
        read({"deployment": "spec: {replica: 3}"})


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("spec: [", "deployment: is not YAML"),
        ("a: &a [1]\nb: *a", r"deployment: has a YAML alias \(\*a\); write out"),
        ("a: &a {x: 1}\nb: {<<: [*a, *a]}", "has a YAML alias"),
        ("[" * 30_000, "more than 50 levels of maps and lists"),
        ("metadata: {annotations: {on: x}}", "put names in quotes"),
        ("? [a, b]\n: c", "is not YAML"),
        ("!!python/object:os.system x", "is not YAML"),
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
