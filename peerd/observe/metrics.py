"""`/metrics`: metrics that istiod also has (istiod_metrics.py), and our own."""

from collections import Counter
from collections.abc import Callable, Iterator

from prometheus_client import CollectorRegistry, ProcessCollector, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from peerd import limits
from peerd.identity.rotation import stages
from peerd.model.generated import IstiodFlags
from peerd.model.routing import Affected
from peerd.observe.debug import PublishingView, Snapshot
from peerd.observe.istiod_metrics import istiod_metrics, short
from peerd.observe.mesh import linked_clusters
from peerd.publish.gateway_conditions import Path


class Metrics(Collector):
    """The metrics of one peerd. Each scrape uses one snapshot, so that the metrics are consistent."""

    def __init__(self, take: Callable[[], Snapshot]) -> None:
        self._take = take
        self._registry = CollectorRegistry()
        self._registry.register(self)
        ProcessCollector(registry=self._registry)

    def collect(self) -> Iterator[Metric]:
        snapshot = self._take()
        yield from istiod_metrics(snapshot)
        yield from _own(snapshot)
        yield from _peers(snapshot)
        if snapshot.publishing is not None:
            yield from _publishing(snapshot.publishing)
        if snapshot.istiod is not None:
            yield from _istiod(snapshot.istiod)
        if snapshot.inventories:
            yield from _inventories(snapshot)
        yield from _limits()

    def describe(self) -> list[Metric]:
        return []  # the list of metrics is not known until a snapshot is taken

    def render(self) -> bytes:
        return generate_latest(self._registry)


def _own(snapshot: Snapshot) -> Iterator[Metric]:
    served = GaugeMetricFamily("peerd_resources", "Resources served.", labels=["type"])
    for url, count in sorted(snapshot.resources.items()):
        served.add_metric([short(url)], count)
    yield served
    yield GaugeMetricFamily("peerd_ready", "1 if peerd is ready.", int(not snapshot.not_ready))
    problems = GaugeMetricFamily("peerd_diagnostics", "Present problems in objects.", labels=["severity"])
    for severity in sorted({"error", "warning"}):
        count = sum(problem.severity.value == severity for problem in snapshot.diagnostics)
        problems.add_metric([severity], count)
    yield problems
    by_code = GaugeMetricFamily("peerd_problems", "Present problems, by code.", labels=["code", "severity"])
    for labels, count in Counter((each.code, each.severity.value) for each in snapshot.diagnostics).items():
        by_code.add_metric(labels, count)
    yield by_code
    missing = GaugeMetricFamily(
        "peerd_root_missing", "1 while a cluster does not trust a root that is in use.", labels=["member"]
    )
    roots = stages(linked_clusters(snapshot), snapshot.taken_at)
    for member in sorted({each.cluster for stage in roots for each in stage.broken}):
        missing.add_metric([member], 1)
    yield missing


def _peers(snapshot: Snapshot) -> Iterator[Metric]:
    state = GaugeMetricFamily("peer_connection_state", "1 while connected.", labels=["gateway", "cluster"])
    phase = GaugeMetricFamily("peerd_peer_state", "1 for the present state.", labels=["gateway", "state"])
    since = GaugeMetricFamily(
        "peerd_peer_state_since", "When the state began, in Unix time.", labels=["gateway"]
    )
    heartbeat = GaugeMetricFamily(
        "peerd_peer_last_heartbeat", "When the last heartbeat arrived, in Unix time.", labels=["gateway"]
    )
    services = GaugeMetricFamily("peerd_peer_services", "Imported services.", labels=["gateway"])
    received = GaugeMetricFamily(
        "peerd_peer_received_bytes",
        "Bytes of gRPC messages received on the current connection.",
        labels=["gateway"],
    )
    drift = GaugeMetricFamily(
        "peerd_peer_address_drift", "1 while the Gateway has an outdated address.", labels=["gateway"]
    )
    data_plane = GaugeMetricFamily(
        "peerd_peer_data_plane", "1 while the peer's gateway answers.", labels=["gateway"]
    )
    moved = GaugeMetricFamily(
        "peerd_peer_moved_names", "Names whose calls avoid the peer because of a fault.", labels=["gateway"]
    )
    failing = GaugeMetricFamily(
        "peerd_peer_failing_names", "Names that have no better path than the broken peer.", labels=["gateway"]
    )
    for peer in snapshot.peers:
        gateway = str(peer.key)
        drift.add_metric([gateway], int(bool(peer.remote.outdated)))
        path = snapshot.paths.get(peer.key)
        if path not in {None, Path.UNKNOWN, Path.PROBING, Path.SAME_NETWORK, Path.RENEWING}:
            data_plane.add_metric([gateway], int(path in {Path.REACHED, Path.RECOVERING}))
        affected = snapshot.affected.get(peer.key, Affected())
        moved.add_metric([gateway], affected.moved)
        failing.add_metric([gateway], affected.failing)
        state.add_metric([gateway, peer.cluster], int(peer.connected))
        phase.add_metric([gateway, peer.status.state.value], 1)
        since.add_metric([gateway], peer.status.since)
        if peer.counts.last_heartbeat:
            heartbeat.add_metric([gateway], peer.counts.last_heartbeat)
        services.add_metric([gateway], peer.counts.services)
        received.add_metric([gateway], peer.traffic.received_bytes)
    yield from (state, phase, since, heartbeat, services, received, drift, data_plane, moved, failing)
    yield GaugeMetricFamily("peerd_withheld_names", "Names withheld from ztunnels.", snapshot.withheld)
    waits = GaugeMetricFamily(
        "peerd_withheld_for_peer", "1 while withheld names wait for this peer's answer.", labels=["gateway"]
    )
    for gateway in snapshot.withheld_for:
        waits.add_metric([gateway], 1)
    yield waits


def _publishing(view: PublishingView) -> Iterator[Metric]:
    yield GaugeMetricFamily("peerd_writes", "1 on the replica that writes.", int(view.writes))
    yield GaugeMetricFamily("peerd_writes_pending", "Objects that wait for a write.", view.pending)
    requests = CounterMetricFamily(
        "peerd_api_requests", "Requests to the API server.", labels=["kind", "verb", "outcome"]
    )
    for kind, verb, outcome, count in view.requests:
        requests.add_metric([kind, verb, outcome], count)
    yield requests
    events = CounterMetricFamily("peerd_events", "Kubernetes Events by outcome.", labels=["outcome"])
    for outcome, count in view.events:
        events.add_metric([outcome], count)
    yield events
    yield GaugeMetricFamily(
        "peerd_leftover_secrets", "Remote Secrets that are no longer needed.", len(view.leftovers)
    )


def _istiod(flags: IstiodFlags) -> Iterator[Metric]:
    wrong = GaugeMetricFamily(
        "peerd_istiod_flags_wrong",
        "1 while a flag of this cluster's istiod has a value that peerd cannot work with.",
        labels=["flag"],
    )
    wrong.add_metric(["" if flags.safe else flags.flag or "unknown"], int(not flags.safe))
    yield wrong


def _inventories(snapshot: Snapshot) -> Iterator[Metric]:
    current = GaugeMetricFamily(
        "peerd_inventory_current",
        "1 while the answers are complete and can be written.",
        labels=["inventory"],
    )
    entries = GaugeMetricFamily("peerd_inventory_entries", "Stored entries.", labels=["inventory"])
    for view in snapshot.inventories:
        current.add_metric([view.name], int(view.current))
        entries.add_metric([view.name], view.entries)
    yield from (current, entries)


def _limits() -> Iterator[Metric]:
    hits = CounterMetricFamily("peerd_limit_hits", "How often a limit stopped something.", labels=["limit"])
    values = GaugeMetricFamily("peerd_limit", "The value of each limit.", labels=["limit", "unit"])
    for limit in limits.LIMITS:
        hits.add_metric([limit.name], limits.hits(limit))
        values.add_metric([limit.name, limit.unit], limit.value)
    yield hits
    yield values
