"""Runs a real, central Argo CD on this computer, with its objects in a management cluster.

`PEERD_TEST_ARGO_CD` names a checkout that has the program `dist/argocd`. It also needs `redis-server`.
"""

import json
import os
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.real.clusters import until
from tests.real.empty import helm
from tests.real.joined.team import ROOT
from tests.real.pods import named
from tests.support.rigs.ports import unused_ports

ARGOCD = "argocd"
_CHECKOUT = os.environ.get("PEERD_TEST_ARGO_CD", "")
needs_argo_cd = pytest.mark.skipif(not _CHECKOUT, reason="needs a checkout with dist/argocd: ARGO_CD=…")


@contextmanager
def central_argo_cd(management, destinations, folder):
    """Let Argo CD manage *destinations*, which has clusters by name. Yield the URL of peerd's charts."""
    redis, repositories, charts = unused_ports(3)
    program, cache = Path(_CHECKOUT, "dist/argocd"), f"--redis=127.0.0.1:{redis}"
    kubeconfig = folder / "kubeconfig"
    kubeconfig.touch(0o600)
    kubeconfig.write_text(json.dumps(_kubeconfig(management)))
    environment = os.environ | {
        "KUBECONFIG": str(kubeconfig),
        "TMPDIR": str(folder),
        "PATH": f"{os.environ['PATH']}:{_CHECKOUT}/hack",  # for its scripts around git
        "ARGOCD_FAKE_IN_CLUSTER": "true",
        "ARGOCD_GPG_ENABLED": "false",
        "ARGOCD_ASK_PASS_SOCK": str(folder / "socket"),
    }
    helm(management, "package", *ROOT.glob("manifests/charts/*"), f"--destination={folder}/charts")
    helm(management, "repo", "index", folder / "charts")

    with ExitStack() as stack:

        def start(name, *command):
            log = stack.enter_context((folder / f"{name}.log").open("w"))
            variables = environment | {"ARGOCD_BINARY_NAME": name}
            process = subprocess.Popen(command, cwd=folder, env=variables, stdout=log, stderr=log)
            stack.enter_context(process)
            stack.callback(process.kill)

        _configure(management, destinations)
        stack.callback(management.kubectl, "delete", "namespace", ARGOCD)
        start("charts", sys.executable, "-m", "http.server", "-b", "127.0.0.1", "-d", "charts", str(charts))
        start("redis", "redis-server", "--bind", "127.0.0.1", "--port", str(redis))
        flags = "--address=127.0.0.1", f"--port={repositories}", "--metrics-address=127.0.0.1"
        start("argocd-repo-server", program, cache, "--metrics-port=0", *flags)
        flags = f"--namespace={ARGOCD}", f"--repo-server=127.0.0.1:{repositories}", "--app-resync=60"
        start("argocd-application-controller", program, cache, "--metrics-port=0", *flags)
        stack.callback(management.kubectl, "delete", "applications", "--all", namespace=ARGOCD)
        yield f"http://127.0.0.1:{charts}"


def _kubeconfig(cluster):
    return json.loads(cluster.kubectl("config", "view", "--minify", "--flatten", "--output=json"))


def _configure(management, destinations):
    management.kubectl("apply", "--server-side", f"--kustomize={_CHECKOUT}/manifests/crds")
    until(
        lambda: "Established" in str(management.get("crd", "appprojects.argoproj.io")["status"]),
        "Argo CD's kinds exist",
    )
    management.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": ARGOCD}})
    management.kubectl("apply", f"--kustomize={_CHECKOUT}/manifests/base/config", namespace=ARGOCD)
    key = {"server.secretkey": os.urandom(16).hex()}
    allows_all = {
        "sourceRepos": ["*"],
        "destinations": [{"server": "*", "namespace": "*"}],
        "clusterResourceWhitelist": [{"group": "*", "kind": "*"}],
    }
    management.apply(
        named("v1", "Secret", "argocd-secret", None, ARGOCD) | {"stringData": key},
        named("argoproj.io/v1alpha1", "AppProject", "default", None, ARGOCD) | {"spec": allows_all},
        *(_cluster_secret(name, cluster) for name, cluster in destinations.items()),
    )


def _cluster_secret(name, cluster):
    """Return the Secret that registers a cluster. Its context must use a client certificate, as kind's do."""
    config = _kubeconfig(cluster)
    server, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
    tls = {
        "caData": server["certificate-authority-data"],
        "certData": user["client-certificate-data"],
        "keyData": user["client-key-data"],
    }
    data = {"name": name, "server": server["server"], "config": json.dumps({"tlsClientConfig": tls})}
    labels = {"argocd.argoproj.io/secret-type": "cluster"}
    return named("v1", "Secret", name, labels, ARGOCD) | {"stringData": data}


def applications(management):
    """Return each Application's sync status, its health, and when its last sync began."""
    statuses = {
        tree["metadata"]["name"]: tree.get("status", {})
        for tree in management.items("applications", namespace=ARGOCD)
    }
    fields = ("sync", "status"), ("health", "status"), ("operationState", "startedAt")
    return {
        name: [status.get(part, {}).get(key) for part, key in fields] for name, status in statuses.items()
    }
