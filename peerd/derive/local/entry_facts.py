"""What a WorkloadEntry says about its machine: its labels, its proxy and its health."""

from peerd.derive import labels
from peerd.derive.addresses import parse_address
from peerd.model.keys import HEALTH_CHECKS, REDIRECTION, REGISTRATION_GROUP, TLS_MODE
from peerd.model.kube.istio import WorkloadEntry


def merged_labels(entry: WorkloadEntry) -> dict[str, str]:
    """Return the labels of spec and metadata; the labels of metadata win (golden: workload-entries)."""
    return {**entry.spec.labels, **entry.metadata.labels}


def runs_sidecar(entry: WorkloadEntry, *, has_istiod: bool) -> bool:
    """Return whether the machine runs Istio's sidecar.

    istiod writes no `tlsMode` label when it registers a machine. It assumes a sidecar if the entry has an
    account, and it gives sidecars and ztunnels the same tunnel label. So only the redirection annotation
    marks a ztunnel. An account is not enough for a host name, which gateways do not resolve.
    """
    own = merged_labels(entry)
    if TLS_MODE in own or not has_istiod:
        return labels.has_sidecar(own)
    if REDIRECTION.read(entry.metadata) == "enabled":
        return False
    if labels.speaks_hbone_itself(own):
        return bool(entry.spec.service_account or REGISTRATION_GROUP.read(entry.metadata))
    return bool(entry.spec.service_account) and parse_address(entry.spec.address) is not None


def is_healthy(entry: WorkloadEntry, *, has_istiod: bool) -> bool:
    """Return the condition `Healthy`. A machine that istiod expects to report it is unhealthy until then."""
    for condition in entry.status.conditions:
        if condition.type == "Healthy" and condition.status in {"True", "False"}:
            return condition.status == "True"
    return not (has_istiod and HEALTH_CHECKS.read(entry.metadata).lower() in {"true", "t", "1"})
