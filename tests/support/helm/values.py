"""Values for the chart peerd."""

from copy import deepcopy
from typing import Any

import yaml

from tests.support.helm import CHARTS

PEERD = yaml.safe_load((CHARTS / "peerd" / "values.yaml").read_text())
# Sets every value of the chart peerd to something other than its default.
OTHER: dict[str, Any] = {
    "clusterId": "east",
    "mode": "addon",
    "network": "east-net",
    "trustDomain": "east.local",
    "caAddress": "istio-csr.cert-manager.svc:443",
    "xdsSecret": "peerd-tls",
    "trustedDomains": ["west.local"],
    "clusterDomain": "east.example",
    "revision": "canary",
    "fixedUser": False,
    "image.repository": "mirror/peerd",
    "image.tag": "1.2.3",
    "image.digest": "sha256:" + "0f" * 32,
    "image.pullPolicy": "Always",
    "imagePullSecrets": [{"name": "one"}, {"name": "two"}],
    "replicas": 1,
    "size": "large",
    "resources": {"limits": {"memory": "5Gi"}},
    "meshConfig": {"trustDomain": "east.local", "discoverySelectors": [{"matchLabels": {"mesh": "on"}}]},
    "settings": {"log-level": "debug", "peering": False, "peer-trust-domains": ["a", "b"]},
    "gateways.create": False,
    "gateways.namespaces": ["istio-eastwest"],
    "gateways.trustedNamespaces": [],
    "gatewayClasses.create": False,
    "imports.existingClaim": "peerd-snapshot",
    "inventories": {"vms": {"source": "plugin:consul", "namespaces": {"istio-eastwest": ["legacy"]}}},
    "aws.existingSecret": "peerd-aws",
    "rights.createCaSecret": "never",
    "rights.listSecrets": True,
    "serviceAccount.annotations": {"a": "b"},
    "podSecurityContext": {"runAsUser": 1000, "supplementalGroups": [7]},
    "securityContext": {"appArmorProfile": {"type": "RuntimeDefault"}},
    "extraEnv": [{"name": "HTTPS_PROXY", "value": "http://proxy.example.com:3128"}],
    "commonLabels": {"team": "mesh"},
    "podAnnotations": {"a": "b"},
    "podLabels": {"a": "b"},
    "nodeSelector": {"a": "b"},
    "tolerations": [{"key": "control-plane", "operator": "Exists"}],
    "affinity": {"nodeAffinity": {}},
    "topologySpreadConstraints": [
        {"maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "ScheduleAnyway"}
    ],
    "priorityClassName": "",
    "podDisruptionBudget.create": False,
    "podDisruptionBudget.maxUnavailable": "50%",
    "networkPolicy.create": False,
    "networkPolicy.istiodRanges": ["10.0.0.0/16"],
    "podMonitor.create": True,
    "podMonitor.interval": "30s",
    "podMonitor.labels": {"release": "prometheus"},
    "prometheusRule.create": True,
    "prometheusRule.labels": {"release": "prometheus"},
    "prometheusRule.docsUrl": "https://example.com/peerd/",
    "dashboard.create": True,
    "dashboard.annotations": {"grafana_folder": "Mesh"},
    "uninstall.hook": False,
    "uninstall.purge": True,
}


def with_values(changes):
    values = deepcopy(PEERD)
    for name, value in changes.items():
        *path, last = name.split(".")
        place = values
        for key in path:
            place = place[key]
        place[last] = value
    return values
