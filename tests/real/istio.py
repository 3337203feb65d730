"""Istio ambient without peerd, installed from Istio's own charts as its documentation says."""

import json
import os
import shlex
import subprocess

from peerd.operate.install.install_file import read_install_file
from peerd.operate.install.releases import Release, with_defaults
from peerd.operate.install.script import chart
from tests.real.clusters import GATEWAYS, SYSTEM
from tests.real.operators import PLACES

HELMS = (os.environ.get("PEERD_TEST_HELMS") or "helm").split(",")
SOURCES, _ = read_install_file(f"cluster: any\nnetwork: any\nversion: 1.30.3\n{PLACES}".encode())
"""Where Istio's charts and images are."""
MULTI_NETWORK = {"AMBIENT_ENABLE_MULTI_NETWORK": "true", "AMBIENT_ENABLE_MULTI_NETWORK_INGRESS": "true"}
_LITTLE = {"resources": {"requests": {"cpu": "50m", "memory": "100Mi"}}}


def install(cluster, name="", network="", *, ca=None, env=None, revision="", helm=HELMS[0]):
    """Install Istio into an empty cluster, and wait until it is ready.

    By default the cluster is called Kubernetes, has no network, and gets a self-signed root. *ca* is a folder
    of `peerd certs cluster`, and *env* has flags for istiod.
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
    ambient = {"profile": "ambient", "revision": revision, "global": shared, **_LITTLE}
    istiod = {"autoscaleEnabled": False, "env": env or {}, "global": {"waypoint": _LITTLE, **names}}
    ztunnel = {"revision": revision, "resources": {"requests": {"cpu": "500m"}}, **shared, **names}
    for release, chart_name, values in (
        ("istio-base", "base", {"defaultRevision": revision or "default", "global": shared}),
        (f"istiod-{revision}".rstrip("-"), "istiod", with_defaults(istiod, ambient)),
        ("istio-cni", "cni", ambient),
        ("ztunnel", "ztunnel", ztunnel),
    ):
        source = chart(
            SOURCES, Release(release, "", SOURCES.istio_charts, chart_name, SOURCES.version, "", {})
        )
        command = [helm, "--kube-context", cluster.context, "install", release, *shlex.split(source)]
        command += ["--namespace", SYSTEM, "--values=-"]
        subprocess.run(command, input=json.dumps(values), text=True, stdout=subprocess.DEVNULL, check=True)
    for workload in cluster.items("deployments,daemonsets", namespace=SYSTEM):
        cluster.settle(workload)
