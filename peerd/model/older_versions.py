"""Reads facts from the sentences of peerds that had no codes yet (commit 31d59e47 and earlier).

No other module may look at the wording of a message. The patterns never change. Two facts exist only in
words in today's peerd too: see `bars_importer` and `renewal_takes_hours`.
"""

import re
from collections.abc import Mapping

import msgspec

from peerd.model.diagnostic import UNLISTED, Diagnostic
from peerd.model.problems.catalogue import PROBLEMS

# Only the problems that a command selects by code. The first match counts.
_PROBLEMS = {
    "PermissionMissing": r": rules \(",
    "SnapshotTooLarge": r"\(snapshot of imports\): the imports of all",
    "SnapshotNotSaved": r"\(snapshot of imports\)",
    "CaDoesNotSign": r"^Namespace/.*\(certificate\)",
    "XdsCertificateRefused": r"\(certificate for ztunnels\).*cannot connect",
    "XdsCertificateAtRisk": r"\(certificate for ztunnels\)",
    "WrongCaAsked": r"\(address of the CA\)",
    "ZtunnelLacksFeature": "--assume-ztunnel-features",
    "IstiodFlagsWrong": "on istiod; until then",
    "NamespaceNotTrusted": "--trusted-gateway-namespaces",
    "GatewayNetworkDiffers": "but this cluster's network is",
    "LinkOutdated": r"spec\.addresses: .*, or run `peerd multicluster link`$",
    "TrustIsRenewing": "gets no calls.*(calls work from|are being replaced)",
    "PodsDistrustUs": "gets no calls",
    "UnreadableRestriction": "no other cluster gets the service;",
    "ClusterNotImporter": "left out, because .* does not list them",
    "ClusterNotLinked": "left out, because no link",
    "ClusterNotPinned": "left out, because you have not pinned",
    "ClusterSharesCa": "left out, because a cluster",
    "NameBypassesWaypoint": "not made, because .* waypoint",
    "HostnameNoDnsLabel": "not made, because the Pod's hostname",
    "ClusterIdNoDnsLabel": "not made, because the id",
    "NameTooLong": "not made, because it would",
    "TooManyPodNames": "not made, because at most",
    "NameNeedsPortNumbers": "not made, because istiod",
    "NamespaceOutsideMesh": "outside ambient.*label the namespace",
    "PodsOptedOut": "outside ambient.*remove their label",
    "PodsNotCaptured": "outside ambient",
    "HostNetwork": "use the host's network",
    "Sidecars": "have a sidecar: ",
}
# The values of `Cause` in peerd/transport/dial.py.
_DIALS = {
    "refused": "^tcp: .*refused",
    "timeout": "no answer",
    "expired": "certificate is refused.*(has expired|not yet valid)",
    "wrong-server": "^tls: .*(no spiffe id|failed: .*(alert|wrong version|record))|^answer: .*http/2",
    "unknown-root": "trusted here",
    "bad-certificate": "certificate is refused",
    "our-root-unknown": "unknown ca",
    "ours-expired": "expired",
    "ours-revoked": "revoked",
}


def with_code(problem: Diagnostic) -> Diagnostic:
    code = _first(_PROBLEMS, str(problem)) if problem.code == UNLISTED else ""
    if not code:
        return problem
    left_out = problem.message.rpartition(": ")[2] if problem.message.startswith("left out") else ""
    severity = PROBLEMS[code].severity
    return msgspec.structs.replace(problem, code=code, severity=severity, clusters=_clusters(left_out))


def dial_cause(step: str, reason: str) -> str:
    return _first(_DIALS, f"{step}: {reason}".lower())


def awaits_link_back(refusal: str) -> bool:
    """Whether a peer refuses us only because it has no link to us. That too is said only in words."""
    return "peering.peerd.io/linked-from" in refusal


def bars_importer(refusal: str) -> bool:
    """Whether a peer does not let our cluster import. The peering protocol says that only in words."""
    return "peering.peerd.io/importers" in refusal


def renewal_takes_hours(message: str) -> bool:
    """Return whether a link's message says that it waits for new certificates.

    The reason `Renewing` of a link stands for new certificates, and also for new Pods of a gateway.
    """
    return re.search("(is False:|;) calls work from", message) is not None


def _first(patterns: Mapping[str, str], text: str) -> str:
    return next((name for name, pattern in patterns.items() if re.search(pattern, text)), "")


def _clusters(text: str) -> tuple[str, ...]:
    """Return the clusters of a list, without their marks and without the closing "3 more"."""
    names = (each.partition(" (")[0].strip() for each in re.split(",| and ", text))
    return tuple(each for each in names if each and not each.endswith(" more"))
