"""What peerd remembers of a generated object in the cluster, and how urgent a change of it is."""

from collections.abc import Hashable, Mapping, Sequence
from typing import Any

from peerd.kube.priorities import Urgency, WritePriority
from peerd.model.generated import LOCAL_WEIGHT_PREFIX, SYNTHETIC_PREFIX, GeneratedServiceEntry
from peerd.model.keys import (
    AUTO_ALLOCATE,
    ENTRY_CLUSTER,
    ENTRY_CLUSTERS,
    ENTRY_GATEWAY,
    ENTRY_SERVICE,
    GENERATED_LABEL,
    TLS_MODE,
    USE_WAYPOINT,
)
from peerd.model.record import Record

_SELECT_NOTHING = frozenset({GENERATED_LABEL, TLS_MODE, USE_WAYPOINT})  # every entry has these labels


class Facts(Record, frozen=True):
    """The fields of a generated object that decide whether and when it may change."""

    gateway: str  # the link to the object's peer; empty if the object comes from several peers
    service: str  # of a ServiceEntry
    cluster: str
    clusters: str
    hosts: tuple[str, ...]
    ports: tuple[dict[str, Any], ...]
    identities: tuple[str, ...]
    address: str
    network: str
    waypoint: str
    labels: tuple[tuple[str, str], ...]  # those by which it may be selected
    selector: tuple[tuple[str, str], ...]
    created: str

    @property
    def topics(self) -> tuple[Hashable, ...]:
        """What a ServiceEntry and its endpoints have in common."""
        return self.selector or self.labels

    @property
    def defines_no_name(self) -> bool:
        """Whether a ServiceEntry only adds endpoints to a name that another object defines."""
        return (AUTO_ALLOCATE, "false") in self.labels

    def is_harmful(self, wanted: Facts) -> bool:
        """Whether the object leads calls where the *wanted* one would not."""
        return (
            (self.waypoint, self.selector, self.address) != (wanted.waypoint, wanted.selector, wanted.address)
            or self.network != wanted.network
            or not set(self.hosts) <= set(wanted.hosts)
            or not _numbers(self) <= _numbers(wanted)
            or not set(self.topics) <= set(wanted.topics)
        )

    def has_targets_of(self, wanted: GeneratedServiceEntry) -> bool:
        """Whether a ServiceEntry has each port of the *wanted* one, with the same target port."""
        targets = {port.get("number"): port.get("targetPort") or port.get("number") for port in self.ports}
        return all(targets.get(port.number) == (port.target or port.number) for port in wanted.ports)

    def is_left_open(self, wanted: Sequence[GeneratedServiceEntry]) -> bool:
        """Whether a ServiceEntry takes calls that the *wanted* entries of its service refuse or guard."""
        successors = [entry for entry in wanted if not set(entry.hosts).isdisjoint(self.hosts)]
        return bool(self.ports) and (not successors or any(map(self._is_wider, successors)))

    def _is_wider(self, entry: GeneratedServiceEntry) -> bool:
        waypoint = dict(entry.labels).get(USE_WAYPOINT, "none")
        has_synthetic_waypoint = any(name.startswith(SYNTHETIC_PREFIX) for name in (waypoint, self.waypoint))
        return not entry.ports or (waypoint not in {"none", self.waypoint} and not has_synthetic_waypoint)


def facts_of(tree: Mapping[str, Any]) -> Facts:
    spec, labels = tree.get("spec") or {}, tree["metadata"].get("labels") or {}
    annotations, ports = tree["metadata"].get("annotations") or {}, spec.get("ports")
    selector = spec.get("selector") or (spec.get("workloadSelector") or {}).get("labels") or {}
    return Facts(
        gateway=annotations.get(ENTRY_GATEWAY, ""),
        service=annotations.get(ENTRY_SERVICE, ""),
        cluster=annotations.get(ENTRY_CLUSTER, ""),
        clusters=annotations.get(ENTRY_CLUSTERS, ""),
        hosts=tuple(spec.get("hosts") or ()),
        ports=tuple(ports) if isinstance(ports, list) else (),
        identities=tuple(spec.get("subjectAltNames") or ()),
        address=spec.get("address", ""),
        network=spec.get("network", ""),
        waypoint=labels.get(USE_WAYPOINT, ""),
        labels=tuple(sorted(label for label in labels.items() if label[0] not in _SELECT_NOTHING)),
        selector=tuple(sorted(selector.items())),
        created=tree["metadata"].get("creationTimestamp") or "",
    )


def priority_of(key: str, live: Facts | None, wanted: Facts | None, peer: str) -> WritePriority:
    """Return the place of a write among those that wait."""
    is_endpoint, is_local = key.startswith("WorkloadEntry/"), f"/{LOCAL_WEIGHT_PREFIX}" in key
    if is_local and wanted is None:
        return WritePriority(Urgency.IMMEDIATE, topics=(), removes=True)
    topics = () if wanted is None else wanted.topics
    if live is None or not (is_endpoint or key.startswith("ServiceEntry/")):
        return WritePriority(Urgency.USUAL, peer, topics)
    is_harmful = wanted is None or live.is_harmful(wanted)
    removes = is_endpoint and (wanted is None or set(wanted.labels) < set(live.labels))
    if is_local or (is_endpoint and not is_harmful and topics == live.topics):
        topics = ()  # no deletion needs to wait for the new weight of another endpoint
    elif topics != live.topics:
        topics += live.topics
    return WritePriority(
        Urgency.HARMFUL if is_harmful else Urgency.USUAL, peer or live.cluster, topics, removes
    )


def keep(spec: dict[str, Any], live: Facts) -> None:
    """Add to the *spec* of a ServiceEntry the values that only *live* has."""
    spec["hosts"] = [*spec["hosts"], *(host for host in live.hosts if host not in spec["hosts"])]
    ports = spec.get("ports", [])
    used = {port["number"] for port in ports} | {port["name"] for port in ports}
    kept = [port for port in live.ports if not {port.get("number"), port.get("name")} & used]
    if ports or kept:
        spec["ports"] = [*ports, *kept]
    identities = sorted({*spec.get("subjectAltNames", ()), *live.identities})
    if identities:
        spec["subjectAltNames"] = identities


def _numbers(facts: Facts) -> set[object]:
    return {port.get("number") for port in facts.ports}
