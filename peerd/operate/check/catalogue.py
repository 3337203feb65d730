"""All checks, in the order of the report. docs/reference/checks.md has a section for each."""

from collections.abc import Callable, Iterable

from msgspec import ValidationError
from msgspec.structs import replace

from peerd.model.diagnostic import Level
from peerd.model.record import Record
from peerd.operate.check import (
    calls,
    certificates,
    components,
    control_planes,
    differences,
    links,
    networks,
    policies,
    services,
)
from peerd.operate.check.facts import ClusterFacts, Mesh, UnknownError
from peerd.operate.check.findings import Line, only, summary
from peerd.operate.check.problems import not_shown, reported


class Check(Record, frozen=True):
    """One check.

    `look` is the function that does the check. It takes a cluster and the Mesh, or only the Mesh if the check
    compares clusters. If `linked` is true, --precheck skips the check. `run` adds the problems that peerd
    reports and problems.py gives to this check. Only checks with `before_join` look at a cluster that
    awaits `peerd join`.
    """

    id: str
    title: str
    look: Callable[..., Iterable[Line]]
    linked: bool = False
    before_join: bool = False

    def fits(self, here: ClusterFacts) -> bool:
        return not here.problem and (self.before_join or not here.awaits_join)

    def run(self, *facts: ClusterFacts | Mesh) -> tuple[Line, ...]:
        lines: list[Line] = []
        clusters = facts[0].clusters if isinstance(facts[0], Mesh) else (facts[0],)
        try:
            try:
                lines.extend(self.look(*facts))  # the lines before an error stay
            except UnknownError as error:
                lines.append(only(Level.UNKNOWN, f"not known: {error}"))
            if more := tuple(not_shown(self.id, clusters, lines)):
                findings = lines[-1].findings + more
                lines[-1] = replace(lines[-1], text=summary(findings, lines[-1].text), findings=findings)
        # Another version of peerd may report problems or states that this one cannot read.
        except (UnknownError, LookupError, TypeError, ValueError, ValidationError) as error:
            text = f"this peerd does not understand the facts: {type(error).__name__} {error}"
            lines.append(only(Level.UNKNOWN, text, fix="use the same peerd version as the cluster"))
        return tuple(lines)


CHECKS = (
    Check("env", "Incompatible Environment Variable Check", control_planes.env),
    Check("licence", "License Check", components.licence, before_join=True),
    Check("dns", "CNI DNS Capture Check", components.dns, before_join=True),
    Check("pods", "Pod Check", components.pods, before_join=True),
    Check("writer", "Writer Check", control_planes.writer),
    Check("rights", "Rights Check", reported("peerd has all the permissions that it has needed so far")),
    Check("ca", "Certificate Authority Check", certificates.ca),
    Check(
        "snapshot", "Snapshot Check", reported("peerd reports no problem with saving imports"), linked=True
    ),
    Check("inventories", "Inventory Check", reported("peerd reports no problem with an inventory")),
    Check("gateway", "Gateway Check", links.gateway),
    Check("peers", "Peers Check", links.peers, linked=True),
    Check("control", "Control Plane Dial Check", links.control, linked=True),
    Check("data", "Data Plane Dial Check", links.data, linked=True),
    Check("mirrors", "Mirror Check", control_planes.mirrors, linked=True),
    Check("calls", "Calls Check", calls.calls, linked=True),
    Check("drift", "Address Drift Check", links.drift, linked=True),
    Check("mesh", "Other Clusters Check", links.other_clusters, linked=True),
    Check("services", "Shared Services Check", services.services, linked=True),
    Check("trust", "Trust Domain Check", networks.trust, linked=True),
    Check("policy", "Policy Check", policies.policy, linked=True),
    Check("versions", "Version Check", components.versions, before_join=True),
    Check("stale", "Stale Workloads Check", control_planes.stale),
    Check("problems", "Other Problems Check", reported("peerd reports no other problem"), linked=True),
)

MESH_CHECKS = (
    Check("join", "Join Check", links.join, before_join=True),
    Check("certs", "Intermediate Certs Compatibility Check", certificates.certs),
    Check("roots", "Root Rotation Check", certificates.roots),
    Check("network", "Network Configuration Check", networks.network),
    Check("differences", "Policy Differences Check", differences.differences, linked=True),
)
"""Checks that compare clusters. Each runs once."""

IDS = tuple(check.id for check in (*CHECKS, *MESH_CHECKS))

DIALS = frozenset({"peers", "control", "data"})
"""The checks that need new test connections between clusters."""
