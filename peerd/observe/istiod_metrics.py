"""Metrics that istiod also has, under exactly the same names (wire-contract §5.9).

istiod's counters have no suffix `_total`. peerd exports each counter with and without the suffix. The metric
without the suffix is untyped, because programs that strip the suffix from counters would otherwise count each
event twice.
"""

from collections import Counter
from collections.abc import Iterable, Iterator

from prometheus_client.core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    Metric,
    UnknownMetricFamily,
)

from peerd import __version__
from peerd.model.resource import SHORT_NAMES
from peerd.observe.debug import CaView, Snapshot, WorkView
from peerd.xds.connections import HistogramView

_Rows = Iterable[tuple[str | tuple[str, ...], float]]
_Kind = type[GaugeMetricFamily | CounterMetricFamily | UnknownMetricFamily]

# istiod's names for the object kinds in its service registry. All other kinds count as configuration.
_REGISTRY = {
    "Pod": "Pods",
    "Service": "Services",
    "EndpointSlice": "EndpointSlice",
    "Node": "Nodes",
    "Namespace": "Namespaces",
}


def istiod_metrics(snapshot: Snapshot) -> Iterator[Metric]:
    yield from _streams(snapshot)
    yield from _work(snapshot.work)
    builds = (((each, __version__), 1) for each in ("peerd", "pilot"))
    yield family("istio_build", "The version of peerd.", "component tag", builds)
    yield GaugeMetricFamily(
        "istiod_uptime_seconds", "Seconds since the start.", value=snapshot.taken_at - snapshot.started_at
    )
    yield from _counter(
        "citadel_server_success_cert_issuance_count", "Certificates issued.", snapshot.certificates_issued
    )
    if snapshot.ca is not None:
        yield from _ca(snapshot.ca, snapshot.taken_at)


def family(name: str, help_text: str, labels: str, rows: _Rows, kind: _Kind = GaugeMetricFamily) -> Metric:
    """*labels* are separated by blanks. Each of the *rows* has their values, and then a number."""
    made = kind(name, help_text, labels=labels.split())
    for values, number in rows:
        made.add_metric([values] if isinstance(values, str) else values, number)
    return made


def short(type_url: str) -> str:
    return SHORT_NAMES.get(type_url, type_url).lower()


def _streams(snapshot: Snapshot) -> Iterator[Metric]:
    by_version = Counter(stream.version for stream in snapshot.streams)
    yield family("pilot_xds", "Open streams.", "version", sorted(by_version.items()))
    # Start each counter at 0, so that its first event is seen as an increase.
    none = dict.fromkeys(snapshot.resources, 0)
    for name, help_text, counts in (
        ("pilot_xds_pushes", "Responses sent.", snapshot.pushes),
        ("pilot_total_xds_rejects", "Rejected responses.", snapshot.rejects),
    ):
        by_type = [(short(url), count) for url, count in {**none, **counts}.items()]
        yield from _counters(name, help_text, "type", by_type)
    yield HistogramMetricFamily(
        "pilot_proxy_convergence_time",
        "Seconds from the first change in a merge window until that change was sent to a stream.",
        _buckets(snapshot.convergence),
        sum_value=snapshot.convergence.sum,
    )


def _work(work: WorkView) -> Iterator[Metric]:
    for name, help_text, views in (
        ("pilot_xds_push_time", "Seconds to write a response.", work.push_times),
        ("pilot_xds_config_size_bytes", "Size of a response.", work.push_sizes),
    ):
        histogram = HistogramMetricFamily(name, help_text, labels=["type"])
        for url, view in sorted(views.items()):
            histogram.add_metric([short(url)], _buckets(view), view.sum)
        yield histogram
    yield from _counter(
        "pilot_total_xds_internal_errors", "Streams ended by an error in peerd.", work.internal_errors
    )
    triggers = work.triggers.items()
    yield from _counters("pilot_push_triggers", "Changes of resources, by reason.", "type", triggers)
    events = [(kind, *each) for kind, counts in work.events.items() for each in counts.items()]
    registry = (((_REGISTRY[kind], event), count) for kind, event, count in events if kind in _REGISTRY)
    config = (((kind, event), count) for kind, event, count in events if kind not in _REGISTRY)
    labels = "type event"
    yield from _counters("pilot_k8s_reg_events", "Changes of Pods, Services and Nodes.", labels, registry)
    yield from _counters("pilot_k8s_cfg_events", "Changes of other objects.", labels, config)


def _ca(ca: CaView, now: float) -> Iterator[Metric]:
    for name, help_text, value in (
        ("csr_count", "Certificate requests.", ca.requests),
        ("authentication_failure_count", "Refused callers.", ca.authentication_failures),
        ("csr_sign_err_count", "Requests that could not be signed.", ca.signing_errors),
    ):
        yield from _counter(f"citadel_server_{name}", help_text, value)
    for name, help_text, end in (
        ("root_cert", "root", ca.root_expiry),
        ("cert_chain", "signing certificate", ca.chain_expiry),
    ):
        yield GaugeMetricFamily(
            f"citadel_server_{name}_expiry_timestamp", f"When the {help_text} expires, in Unix time.", end
        )
        yield GaugeMetricFamily(
            f"citadel_server_{name}_expiry_seconds", f"Seconds until the {help_text} expires.", end - now
        )


def _counter(name: str, help_text: str, value: int) -> Iterator[Metric]:
    return _counters(name, help_text, "", [((), value)])


def _counters(name: str, help_text: str, labels: str, counts: _Rows) -> Iterator[Metric]:
    """Yield a counter twice: without and with the suffix `_total`."""
    ordered = sorted(counts)
    for kind in (UnknownMetricFamily, CounterMetricFamily):
        yield family(name, help_text, labels, ordered, kind)


def _buckets(view: HistogramView) -> list[tuple[str, float]]:
    return [*((str(bound), count) for bound, count in view.buckets), ("+Inf", view.count)]
