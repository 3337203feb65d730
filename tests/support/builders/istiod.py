"""istiod's Deployment, and the flags that peerd reads from it."""

import msgspec

from peerd.derive.istiod_flags import istiod_flags
from peerd.model.kube.core import Deployment

MULTI_NETWORK = "AMBIENT_ENABLE_MULTI_NETWORK"


def deployment(*env, name="istiod", labels=None, env_from=(), container="discovery"):
    tree = {
        "metadata": {
            "namespace": "istio-system", "name": name, "generation": 1,
            "labels": {"app": "istiod", **(labels or {})},
        },
        "spec": {"template": {"spec": {"containers": [
            {"name": "istio-proxy", "env": [{"name": MULTI_NETWORK, "value": "true"}]},
            {"name": container, "env": list(env), "envFrom": list(env_from)},
        ]}}},
    }  # fmt: skip
    return msgspec.convert(tree, Deployment)


def read(*deployments, before=None):
    return istiod_flags(deployments, namespace="istio-system", before=before)
