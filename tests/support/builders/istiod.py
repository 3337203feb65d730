"""istiod's Deployment, and the flags that peerd reads from it."""

import msgspec

from peerd.derive.objects.istiod_flags import istiod_flags
from peerd.model.kube.core import Deployment
from peerd.model.mode import RunMode

SELECT = "PILOT_ENABLE_K8S_SELECT_WORKLOAD_ENTRIES"


def deployment(*env, name="istiod", labels=None, updated=2, env_from=(), container="discovery", observed=1):
    tree = {
        "metadata": {
            "namespace": "istio-system", "name": name, "generation": 1,
            "labels": {"app": "istiod", **(labels or {})},
        },
        "spec": {"template": {"spec": {"containers": [
            {"name": "istio-proxy", "env": [{"name": SELECT, "value": "true"}]},
            {"name": container, "env": list(env), "envFrom": list(env_from)},
        ]}}},
        "status": {"observedGeneration": observed, "replicas": 2, "updatedReplicas": updated},
    }  # fmt: skip
    return msgspec.convert(tree, Deployment)


def read(*deployments, revision="", before=None, mode=RunMode.BESIDE):
    return istiod_flags(deployments, namespace="istio-system", before=before)
