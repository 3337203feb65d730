"""The expected answers of peerd to the recorded cases: istiod's answers with the deviations listed here."""

from typing import Any

from peerd.api.istio import security_pb2, workload_pb2
from tests.support.oracles import golden

# Deliberate differences from istiod. Each entry maps (case, resource) to the fields that differ. If istiod
# has no such resource, the entry gives the whole resource.
QUIRKS: dict[tuple[str, str], dict[str, Any]] = {
    # The Gateway is annotated with `gateway.istio.io/trust-domain: other.local`, so peerd expects the
    # gateway's identity in that trust domain. istiod ignores the annotation (decision D29).
    ("networks", "NetworkGateway/net2/198.51.100.2/15008"): {
        "trust_domain": "other.local",
        "cluster_id": "c2",  # for ztunnel's metrics, as below
    },
    # If an endpoint names no network, peerd uses the cluster's network. istiod uses the previous endpoint's
    # network.
    ("service-entry-static", "Kubernetes/networking.istio.io/ServiceEntry/se-static/static/fd00:3::1"): {
        "network": ""
    },
}
# The Gateway has its address only in spec. The directory source copies the address to the status, as a
# controller would (decision D7).
DIRECTORY_QUIRKS: dict[tuple[str, str], dict[str, Any]] = {
    ("networks", "NetworkGateway/net5/198.51.100.5/15008"): {
        "uid": "NetworkGateway/net5/198.51.100.5/15008",
        "name": "NetworkGateway/net5/198.51.100.5/15008",
        "namespace": "istio-system",
        "network": "net5",
        "service_account": "remote-nostatus-istio-remote",
        "addresses": ["xjNkBQ=="],
    }
}


def _only(**match):
    return {"matches": [match]}


# Where istiod writes a clause that never matches, peerd writes one that always does, and it takes CUSTOM for
# DENY. No Envoy could enforce these rules instead (wire-contract §4.7).
POLICY_QUIRKS: dict[tuple[str, str], dict[str, Any]] = {
    ("authorization-l7-and-targets", "authz-l7/deny-l7"): {
        "rules": [
            {"clauses": [_only(destination_ports=[80])]},
            {"clauses": [{}]},
            {"clauses": [_only(namespaces=[{"exact": "q"}])]},
        ]
    },
    ("authorization-l7-and-targets", "authz-l7/when-l7-deny"): {
        "rules": [{"clauses": [_only(namespaces=[{"exact": "z"}]), {}]}]
    },
    ("authorization-l7-and-targets", "authz-l7/custom"): {
        "name": "custom",
        "namespace": "authz-l7",
        "scope": "NAMESPACE",
        "action": "DENY",
        "rules": [{"clauses": [_only(namespaces=[{"exact": "x"}])]}],
    },
}


def expected_addresses(case, *, from_directory=True):
    """Return (addresses, versions).

    The addresses are istiod's, with the deviations applied. Only unchanged addresses have a version.
    """
    addresses = {}
    versions = {}
    for name, recorded in golden.expected_of(case)["addresses"].items():
        versions[name] = recorded.pop("version")
        addresses[name] = recorded
    quirks = QUIRKS | DIRECTORY_QUIRKS if from_directory else QUIRKS
    for (quirk_case, name), fields in quirks.items():
        if quirk_case == case:
            addresses.setdefault(name, {"workload": {}})["workload"].update(fields)
            versions.pop(name, None)
    for name, address in addresses.items():
        if name.startswith(
            "NetworkGateway/"
        ):  # ztunnel's metrics of failed connections need a workload name (wire-contract §5.9)
            address["workload"]["workload_name"] = address["workload"]["service_account"]
            versions.pop(name, None)
    return {
        name: golden.normalised(workload_pb2.Address, address) for name, address in addresses.items()
    }, versions


def expected_policies(case):
    policies = golden.expected_of(case)["policies"]
    for (quirk_case, name), fields in POLICY_QUIRKS.items():
        if quirk_case == case:
            policies = policies | {name: policies.get(name, {}) | fields}
    return {name: golden.normalised(security_pb2.Authorization, tree) for name, tree in policies.items()}
