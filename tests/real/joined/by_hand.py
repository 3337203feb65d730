"""The steps that docs/start/join-from-git.md leaves to the owner of a mesh."""

import json
from base64 import b64decode, b64encode

from tests.real.clusters import SYSTEM, at_once, until
from tests.real.pods import named


def add_root(cluster, root, undo):
    """Append a root to the Secret `cacerts`. istiod must then restart."""
    secret = cluster.get("secret", "cacerts", SYSTEM)
    data = (secret or cluster.get("secret", "istio-ca-secret", SYSTEM))["data"]
    if not secret:
        data = {key: data[key] for key in ("ca-cert.pem", "ca-key.pem")}
        data |= {"cert-chain.pem": "", "root-cert.pem": data["ca-cert.pem"]}
        cluster.apply(named("v1", "Secret", "cacerts", None, SYSTEM) | {"data": data})

    def trust(more):
        roots = b64encode(b64decode(data["root-cert.pem"]) + more.encode()).decode()
        cluster.kubectl(
            "patch", "secret/cacerts", "-p", json.dumps({"data": {"root-cert.pem": roots}}), namespace=SYSTEM
        )

    trust(root)
    undo.callback(trust, "")


def roots_of(cluster):
    return cluster.get("configmap", "istio-ca-root-cert", SYSTEM)["data"]["root-cert.pem"]


def restart_proxies(cluster, root):
    until(lambda: root.strip() in roots_of(cluster), "istiod has the root")
    at_once(
        cluster.roll_out,
        [cluster.ztunnel(), *cluster.items("deployments", "--selector=gateway.istio.io/managed")],
    )
