"""`/metrics`: metrics that istiod also has (istiod_metrics.py), and our own."""

from collections import Counter
from collections.abc import Generator, Iterator, Mapping
from copy import copy
from functools import partial
from heapq import nsmallest

from prometheus_client import ProcessCollector, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from peerd import limits
from peerd.identity.ca_checks import expiry_problem
from peerd.identity.rotation import stages
from peerd.model.call_status import TROUBLES, CallState, CallStatus
from peerd.model.diagnostic import Level
from peerd.model.generated import IstiodFlags
from peerd.model.routing import Affected
from peerd.observe.debug import PublishingView, Snapshot
from peerd.observe.istiod_metrics import family, istiod_metrics, short
from peerd.observe.memory import memory_limit
from peerd.observe.mesh import linked_clusters
from peerd.status.gateway_conditions import Path

_counter = partial(family, kind=CounterMetricFamily)
_SAMPLES_PER_STEP = 250  # about 2 ms
_PROCESS = ProcessCollector(registry=None)
_NOT_MEASURED = frozenset({Path.UNKNOWN, Path.PROBING, Path.SAME_NETWORK, Path.RENEWING})


def render_metrics(snapshot: Snapshot) -> Generator[None, None, bytes]:
    """Return the page. It is made in steps, because 2,000 peers have 20,000 samples."""
    texts = []
    for metric in collect_metrics(snapshot):
        for start in range(0, len(metric.samples) or 1, _SAMPLES_PER_STEP):
            text = generate_latest(_Part(metric, start))
            texts.append(text.split(b"\n", 2)[2] if start else text)  # HELP and TYPE must not repeat
            yield
    return b"".join(texts)


class _Part(Collector):
    """The samples of *metric* for the step that begins at *start*."""

    def __init__(self, metric: Metric, start: int) -> None:
        self._metric = copy(metric)
        self._metric.samples = metric.samples[start : start + _SAMPLES_PER_STEP]

    def collect(self) -> list[Metric]:
        return [self._metric]


def collect_metrics(snapshot: Snapshot) -> Iterator[Metric]:
    yield from istiod_metrics(snapshot)
    yield from _own(snapshot)
    yield from _certificates(snapshot)
    yield from _peers(snapshot)
    yield from _calls(snapshot.troubles)
    if snapshot.publishing is not None:
        yield from _publishing(snapshot.publishing)
    if snapshot.istiod is not None:
        yield from _istiod(snapshot.istiod)
    if snapshot.inventories:
        yield from _inventories(snapshot)
    if snapshot.mirrors.mirrors:
        yield from _mirrors(snapshot)
    yield from _limits()
    yield GaugeMetricFamily("peerd_memory_limit_bytes", "Memory limit, or 0 without one.", memory_limit())
    yield from _PROCESS.collect()


def _own(snapshot: Snapshot) -> Iterator[Metric]:
    served = ((short(url), count) for url, count in sorted(snapshot.resources.items()))
    yield family("peerd_resources", "Resources served.", "type", served)
    yield GaugeMetricFamily("peerd_ready", "1 if peerd is ready.", int(not snapshot.not_ready))
    severities = Counter(each.severity.value for each in snapshot.diagnostics)
    counts = ((each, severities[each]) for each in ("error", "warning"))
    yield family("peerd_diagnostics", "Present problems in objects.", "severity", counts)
    codes = Counter((each.code, each.severity.value) for each in snapshot.diagnostics)
    yield family("peerd_problems", "Present problems, by code.", "code severity", codes.items())


def _certificates(snapshot: Snapshot) -> Iterator[Metric]:
    roots = stages(linked_clusters(snapshot), snapshot.taken_at)
    missing = sorted({(each.cluster, 1) for stage in roots for each in stage.broken})
    text = "1 while a cluster does not trust a root that is in use."
    yield family("peerd_root_missing", text, "member", missing)
    own = snapshot.certificates
    # A root that only a peer trusts may be that of a cluster which we do not know.
    trusted = {root.key_sha256 for root in own.roots}
    idle = [stage for stage in roots if not stage.in_use and stage.root.key_sha256 in trusted]
    obstacles = (obstacle for stage in idle if stage.is_next for obstacle in stage.obstacles)
    lacking = sorted({(obstacle.cluster, 1) for obstacle in obstacles if obstacle.level is Level.WARNING})
    yield family("peerd_next_root_missing", "1 while a cluster lacks a next root.", "member", lacking)
    unused = sum(not stage.is_next and not stage.obstacles for stage in idle)
    yield GaugeMetricFamily("peerd_roots_unused", "Old roots that no known cluster needs.", unused)
    above = *own.chain, *(root for root in own.roots if root.key_sha256 == own.root)
    if above:
        left = min(ca.not_after for ca in above) - snapshot.taken_at
        yield GaugeMetricFamily("peerd_ca_expiry_seconds", "Time until this cluster's CA or root ends.", left)
    ending = any(
        expiry_problem(ca.not_after - snapshot.taken_at, ca.not_after - ca.not_before) for ca in above
    )
    yield GaugeMetricFamily(
        "peerd_ca_ends_soon", "1 while a CA of this cluster is overdue for renewal.", ending
    )


def _peers(snapshot: Snapshot) -> Iterator[Metric]:
    """Each metric is made only when the one before it has been written, which keeps the steps short."""
    peers = {str(peer.key): peer for peer in snapshot.peers}.items()
    connected = (((gateway, peer.cluster), peer.connected) for gateway, peer in peers)
    yield family("peer_connection_state", "1 while connected.", "gateway cluster", connected)
    states = (((gateway, peer.status.state.value), 1) for gateway, peer in peers)
    yield family("peerd_peer_state", "1 for the peer's state.", "gateway state", states)
    since = ((gateway, peer.status.since) for gateway, peer in peers)
    yield family("peerd_peer_state_since", "When the state began, in Unix time.", "gateway", since)
    beats = ((gateway, peer.counts.last_heartbeat) for gateway, peer in peers if peer.counts.last_heartbeat)
    text = "When the last heartbeat arrived, in Unix time."
    yield family("peerd_peer_last_heartbeat", text, "gateway", beats)
    services = ((gateway, peer.counts.services) for gateway, peer in peers)
    yield family("peerd_peer_services", "Imported services.", "gateway", services)
    received = ((gateway, peer.traffic.received_bytes) for gateway, peer in peers)
    text = "Bytes of gRPC messages received on the current connection."
    yield family("peerd_peer_received_bytes", text, "gateway", received)
    drift = ((gateway, bool(peer.remote.outdated)) for gateway, peer in peers)
    yield family("peerd_peer_address_drift", "1 while the Gateway has an outdated address.", "gateway", drift)
    drains = ((gateway, peer.remote.draining) for gateway, peer in peers)
    yield family("peerd_peer_draining", "The percentage by which the peer is drained.", "gateway", drains)
    answers = (
        (gateway, path in {Path.REACHED, Path.RECOVERING, Path.LOSSY})
        for gateway, peer in peers
        if (path := snapshot.paths.get(peer.key, Path.UNKNOWN)) not in _NOT_MEASURED
    )
    yield family("peerd_peer_data_plane", "1 while the peer's gateway answers.", "gateway", answers)
    lossy = ((gateway, snapshot.paths.get(peer.key) is Path.LOSSY) for gateway, peer in peers)
    yield family("peerd_peer_lossy", "1 while the path to the peer's gateway is lossy.", "gateway", lossy)
    trips = ((str(key), quality.round_trip) for key, quality in snapshot.qualities.items())
    yield family("peerd_peer_round_trip_seconds", "The round trip to the peer's gateway.", "gateway", trips)
    losses = ((str(key), quality.loss) for key, quality in snapshot.qualities.items())
    yield family("peerd_peer_loss_ratio", "The share of round trips that lose a packet.", "gateway", losses)
    affected = {gateway: snapshot.affected.get(peer.key, Affected()) for gateway, peer in peers}.items()
    moved = ((gateway, names.moved) for gateway, names in affected)
    text = "Names whose calls avoid the peer because of a fault."
    yield family("peerd_peer_moved_names", text, "gateway", moved)
    failing = ((gateway, names.failing) for gateway, names in affected)
    text = "Names that have no better path than the broken peer."
    yield family("peerd_peer_failing_names", text, "gateway", failing)
    yield GaugeMetricFamily("peerd_withheld_names", "Names withheld from ztunnels.", snapshot.withheld)
    text = "1 while withheld names wait for this peer's answer."
    yield family("peerd_withheld_for_peer", text, "gateway", ((each, 1) for each in snapshot.withheld_for))


def _calls(troubles: Mapping[str, CallStatus]) -> Iterator[Metric]:
    """List the oldest names of each state. Their series stay, so that an alert's delay can pass."""
    by_state: dict[CallState, list[tuple[float, str]]] = {state: [] for state in TROUBLES}
    for key, trouble in troubles.items():
        by_state[trouble.state].append((trouble.since, key))
    counts = ((state.value, len(names)) for state, names in by_state.items())
    yield family("peerd_troubled_names", "Names whose calls fail or have moved.", "state", counts)
    listed = (
        ((*key.split("/", 1), state.value), since)
        for state, names in by_state.items()
        for since, key in nsmallest(limits.METRIC_NAMES.value, names)
    )
    text = "When the calls of a name began to fail or moved, in Unix time."
    yield family("peerd_name_trouble_since", text, "service_namespace host state", listed)


def _publishing(view: PublishingView) -> Iterator[Metric]:
    yield GaugeMetricFamily("peerd_writes", "1 on the replica that holds the Lease.", int(view.writes))
    yield GaugeMetricFamily("peerd_writes_pending", "Objects that wait for a write.", view.pending)
    requests = ((each[:3], each[3]) for each in view.requests)
    yield _counter("peerd_api_requests", "Requests to the API server.", "kind verb outcome", requests)
    yield _counter("peerd_events", "Kubernetes Events by outcome.", "outcome", view.events)
    yield GaugeMetricFamily(
        "peerd_leftover_secrets", "Remote Secrets that are no longer needed.", len(view.leftovers)
    )


def _istiod(flags: IstiodFlags) -> Iterator[Metric]:
    text = "1 while a flag of this cluster's istiod has a value that peerd cannot work with."
    row = ("", 0) if flags.safe else (flags.flag or "unknown", 1)
    yield family("peerd_istiod_flags_wrong", text, "flag", [row])


def _inventories(snapshot: Snapshot) -> Iterator[Metric]:
    views, text = snapshot.inventories, "1 while an inventory's answers are complete and can be written."
    current = ((each.name, int(each.current)) for each in views)
    yield family("peerd_inventory_current", text, "inventory", current)
    entries = ((each.name, each.entries) for each in views)
    yield family("peerd_inventory_entries", "Stored entries of the inventory.", "inventory", entries)


def _mirrors(snapshot: Snapshot) -> Iterator[Metric]:
    views = snapshot.mirrors.mirrors
    readers = ((view.cluster, max(view.ids.values(), default=0)) for view in views)
    yield family("peerd_mirror_readers", "istiods that read the mirror, at any replica.", "peer", readers)
    taken = ((view.cluster, int(view.taken)) for view in views)
    yield family("peerd_mirror_taken", "1 while all istiods read the mirror.", "peer", taken)
    objects = ((view.cluster, view.objects) for view in views)
    yield family("peerd_mirror_objects", "Objects in the mirror.", "peer", objects)


def _limits() -> Iterator[Metric]:
    hits = ((each.name, limits.hits(each)) for each in limits.LIMITS)
    yield _counter("peerd_limit_hits", "How often a limit stopped something.", "limit", hits)
    values = (((each.name, each.unit), each.value) for each in limits.LIMITS)
    yield family("peerd_limit", "The value of each limit.", "limit unit", values)
