"""Describe dropped connections, and write the NetworkPolicy that allows just them."""

import hashlib
import json
from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from peerd.derive.network.rules import GATEWAY, NAMESPACE_NAME, Direction, Drop, End
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import GATEWAY_NAME
from peerd.model.printable import some
from peerd.model.problems.base import Problem
from peerd.model.record import Record
from peerd.model.subset_addresses import SUBSET_PORTS

_NAMING = ("app", "k8s-app", *(f"app.kubernetes.io/{key}" for key in ("name", "instance", "component")))
_CHANGING = ("-hash", "-uid", "-index", "pod-name", "job-name", "version", "revision", "generation")
"""The endings of labels whose values change when a Pod is replaced."""


class Opening(Record, frozen=True):
    """Connections that the same policies drop. `manifest` is the YAML of a policy that allows them."""

    policies: str
    sources: str
    port: int
    destinations: str
    manifest: str

    def as_problem(self, problem: Problem[str, str, int, str], obj: str = "", field: str = "") -> Diagnostic:
        found = problem(obj, field, self.policies, self.sources, self.port, self.destinations)
        return msgspec.structs.replace(found, manifest=self.manifest)


def find_openings(drops: Iterable[Drop]) -> list[Opening]:
    """Group *drops* so that one new policy serves each group."""
    groups: dict[tuple[object, ...], list[Drop]] = defaultdict(list)
    for drop in drops:
        keys = tuple(each.key for each in drop.policies)
        groups[drop.direction, _ports(drop), keys, *_lasting_labels(drop.ends[0]).items()].append(drop)
    return [
        Opening(
            some(sorted(str(each.key) for each in group[0].policies)),
            some(sorted({each.source.name for each in group})),
            group[0].port,
            some(sorted({each.destination.name for each in group})),
            _manifest(group),
        )
        for group in groups.values()
    ]


def _ports(drop: Drop) -> str:
    """Return the `ports` of the rule that allows a connection, or "" for all.

    Each new version takes another port of our gateway. EKS judges egress by the Service's port, which differs
    from the Pod's, and then ignores `endPort`.
    """
    if drop.destination.name != GATEWAY or drop.port not in SUBSET_PORTS or not drop.source.namespace:
        return f"[{{port: {drop.port}, protocol: TCP}}]"
    if drop.direction is Direction.EGRESS:
        return ""
    return f"[{{port: {SUBSET_PORTS[0]}, endPort: {SUBSET_PORTS[-1]}, protocol: TCP}}]"


def _manifest(drops: Sequence[Drop]) -> str:
    """Write all values as JSON, which is YAML too, so that no label can change the document's structure."""
    first = drops[0]
    own, direction = first.ends[0], first.direction
    # A policy denies all that it does not list. So it must select no Pod that was free until now.
    isolated = min(first.policies, key=lambda each: each.key).spec.pod_selector
    selector: dict[str, Any] = {"matchLabels": _lasting_labels(own) | isolated.match_labels}
    if isolated.match_expressions:
        selector["matchExpressions"] = msgspec.to_builtins(isolated.match_expressions)
    others = [each.ends[1] for each in drops]
    spec = [
        f"  podSelector: {json.dumps(selector)}",
        f"  policyTypes: [{direction}]",
        f"  {direction.lower()}:",
    ]
    if ports := _ports(first):
        spec.append(f"    - ports: {ports}")
    field = "to" if direction is Direction.EGRESS else "from"
    if all(each.namespace or (each.ranges and each.has_lasting_ranges) for each in others):
        peers = sorted({json.dumps(peer) for each in others for peer in _peers(each)})
        spec += [f"      {field}:" if ports else f"    - {field}:", *(f"        - {peer}" for peer in peers)]
    else:
        spec.append(
            f"      # The addresses are not known. If you know their ranges, list them under `{field}`."
        )
    # Each opening has its own name, so that applying one never replaces another.
    name = f"allow-{direction.lower()}-{first.port}-{hashlib.sha256(str(spec).encode()).hexdigest()[:8]}"
    metadata = json.dumps({"name": name, "namespace": own.namespace})
    head = "apiVersion: networking.k8s.io/v1", "kind: NetworkPolicy", f"metadata: {metadata}", "spec:"
    return "\n".join((*head, *spec))


def _peers(end: End) -> list[dict[str, Any]]:
    if not end.namespace:
        return [{"ipBlock": {"cidr": each}} for each in end.ranges]
    namespace = {"matchLabels": {NAMESPACE_NAME: end.namespace}}
    return [{"namespaceSelector": namespace, "podSelector": {"matchLabels": _lasting_labels(end)}}]


def _lasting_labels(pods: End) -> dict[str, str]:
    """Return labels that select *pods* also after a rollout."""
    for keys in ((GATEWAY_NAME,), _NAMING):
        if labels := {key: value for key, value in pods.labels if key in keys}:
            return labels
    return {key: value for key, value in pods.labels if not key.endswith(_CHANGING)} or dict(pods.labels)
