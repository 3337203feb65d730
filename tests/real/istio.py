"""Istio ambient without peerd, installed from Istio's own charts as its documentation says."""

import base64
import json
import os
import shlex
import subprocess

from peerd.operate.install.install_file import read_install_file
from peerd.operate.install.releases import with_defaults
from peerd.operate.install.script import chart
from peerd.operate.plan.steps import Release
from tests.real.clusters import GATEWAYS, SYSTEM, until
from tests.real.operators import PLACES
from tests.real.pods import named

HELMS = (os.environ.get("PEERD_TEST_HELMS") or "helm").split(",")
SOURCES, _ = read_install_file(f"cluster: any\nnetwork: any\n{PLACES}".encode())
"""Where Istio's charts and images are."""
MULTI_NETWORK = {"AMBIENT_ENABLE_MULTI_NETWORK": "true", "AMBIENT_ENABLE_MULTI_NETWORK_INGRESS": "true"}
_GATEWAY = "istio-eastwestgateway"
GATEWAY_PODS = f"gateway.networking.k8s.io/gateway-name={_GATEWAY}"


def _cpu(amount):
    """A node with two CPUs must also have room for the additional Pods of a rollout."""
    return {"resources": {"requests": {"cpu": amount, "memory": "100Mi"}}}


def source(name):
    """Return helm's arguments that find one of Istio's charts."""
    return shlex.split(chart(SOURCES, Release(name, "", SOURCES.istio_charts, name, SOURCES.version, "", {})))


def install(
    cluster, name="", network="", *, ca=None, env=None, revision="", proxy_env=None, helm=HELMS[0], only=""
):
    """Install Istio into an empty cluster, and wait until it is ready.

    By default the cluster is called Kubernetes, has no network, and gets a self-signed root. *ca* is a folder
    of `peerd certs cluster`, *env* has flags for istiod, and *proxy_env* variables for all proxies.
    With *only*, that chart alone is added to a mesh.
    """
    if not cluster.get("crd", GATEWAYS):
        cluster.kubectl("apply", "--server-side", "--filename", SOURCES.gateway_api)
    labels = {"topology.istio.io/network": network} if network else {}
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SYSTEM, "labels": labels}})
    if ca:
        cluster.kubectl("create", "secret", "generic", "cacerts", f"--from-file={ca}", namespace=SYSTEM)
    shared = {"hub": SOURCES.hub or "docker.io/istio", "tag": SOURCES.version, "istioNamespace": SYSTEM}
    names = {"multiCluster": {"clusterName": name}} if name else {}
    names |= {"network": network} if network else {}
    ambient = {"profile": "ambient", "revision": revision, "global": shared, **_cpu("100m")}
    istiod = {"autoscaleEnabled": False, "env": env or {}, "global": {"waypoint": _cpu("200m"), **names}}
    istiod["gateways"] = {"seccompProfile": {"type": "RuntimeDefault"}}  # for Pod Security `restricted`
    ztunnel = {"revision": revision, **_cpu("200m"), **shared, **names}
    mesh = {"meshConfig": {"defaultConfig": {"proxyMetadata": proxy_env or {}}}}
    for release, chart_name, values in (
        ("istio-base", "base", {"defaultRevision": revision or "default", "global": shared}),
        (f"istiod-{revision}".rstrip("-"), "istiod", with_defaults(istiod | mesh, ambient)),
        ("istio-cni", "cni", ambient | _cpu("20m")),
        ("ztunnel", "ztunnel", ztunnel | mesh),
    ):
        if only and chart_name != only:
            continue
        command = [helm, "--kube-context", cluster.context, "install", release, *source(chart_name)]
        command += ["--namespace", SYSTEM, "--values=-"]
        subprocess.run(command, input=json.dumps(values), text=True, stdout=subprocess.DEVNULL, check=True)
    for workload in cluster.items("deployments,daemonsets", namespace=SYSTEM):
        cluster.settle(workload)


def add_gateway(cluster, network):
    """Add Istio's own east-west gateway."""
    tls = {"mode": "Terminate", "options": {"gateway.istio.io/tls-terminate-mode": "ISTIO_MUTUAL"}}
    listener = {"name": "mesh", "port": 15008, "protocol": "HBONE", "tls": tls}
    labels = {"topology.istio.io/network": network}
    gateway = named("gateway.networking.k8s.io/v1", "Gateway", _GATEWAY, labels, SYSTEM)
    cluster.apply(gateway | {"spec": {"gatewayClassName": "istio-east-west", "listeners": [listener]}})
    cluster.settle(until(lambda: cluster.get("deployment", _GATEWAY, SYSTEM), "istiod makes its gateway"))


def remove_gateway(cluster):
    cluster.kubectl("delete", GATEWAYS, _GATEWAY, "--cascade=foreground", namespace=SYSTEM)


def api_server(cluster):
    config = json.loads(cluster.kubectl("config", "view", "--minify", "--flatten", "--output=json"))
    return config["clusters"][0]["cluster"]


def add_remote_secret(cluster, other, name):
    """Let istiod read the cluster *other*, which Istio calls *name*. Pods must reach that API server."""
    token = other.kubectl(
        "create", "token", "istio-reader-service-account", "--duration=3h", namespace=SYSTEM
    )
    config = {
        "clusters": [{"name": name, "cluster": api_server(other)}],
        "users": [{"name": name, "user": {"token": token.strip()}}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
        "current-context": name,
    }
    secret = named("v1", "Secret", f"istio-remote-secret-{name}", {"istio/multiCluster": "true"}, SYSTEM)
    cluster.apply(secret | {"data": {name: base64.b64encode(json.dumps(config).encode()).decode()}})
