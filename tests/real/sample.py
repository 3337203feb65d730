"""The tests' namespace, with a sample application. East only calls; west and north have two Pods each."""

from tests.real.clusters import FOR_TESTS, NAMESPACE
from tests.real.pods import PLATFORM, named, pod_spec, programs

SHARED = "shared"
"""The Service of west and north. East has it too, without Pods, to show its status."""
ONLY_WEST = "only-west"
POD_SECURITY = "pod-security.kubernetes.io/enforce"


def host(service):
    return f"{service}.{NAMESPACE}.mesh.internal"


def install(cluster, replicas, services):
    labels = {FOR_TESTS: "true", POD_SECURITY: "privileged"}
    app = {"app": "server"}
    probe = {"tcpSocket": {"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 5}
    pod = pod_spec("server", cluster.context, readinessProbe=probe) | {"serviceAccountName": "server"}
    deployment = {
        "replicas": replicas,
        "selector": {"matchLabels": app},
        "template": {"metadata": {"labels": app}, "spec": pod},
    }
    service = {"selector": app, "ports": [{"name": "http", "port": 80, "targetPort": 8080}]}
    cluster.apply(
        _namespace(NAMESPACE, labels | {"istio.io/dataplane-mode": "ambient"}),
        _namespace(PLATFORM, labels | {"istio-injection": "disabled"}),
        programs(),
        programs(PLATFORM),
        named("v1", "ServiceAccount", "server"),
        named("apps/v1", "Deployment", "server") | {"spec": deployment},
        *(
            named("v1", "Service", name, {"solo.io/service-scope": "global"}) | {"spec": service}
            for name in services
        ),
    )
    cluster.settle(servers(cluster))


def _namespace(name, labels):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}


def servers(cluster):
    return cluster.get("deployment", "server")


def remove(cluster):
    """Delete the namespaces, also those that a killed run has left."""
    for name in (NAMESPACE, PLATFORM):
        if namespace := cluster.get("namespace", name):
            is_ours = FOR_TESTS in namespace["metadata"]["labels"]
            assert is_ours, f"{cluster} has a namespace {name} that these tests did not make"
            cluster.kubectl("delete", "namespace", name, "--timeout=5m")
