"""What a real Prometheus and a real ztunnel answered."""

from pathlib import Path

from tests.support.fakes.http_server import serving

RECORDED = Path(__file__).with_name("prometheus-traffic.json").read_bytes()


def server(answer, tls=None):
    return serving({"/api/v1/query": answer, "/base/api/v1/query": answer}, tls)


COUNTERS = Path(__file__).with_name("ztunnel-metrics.txt").read_text()
"""The answer of west's ztunnel 1.30.3 after tests/real/test_flows.py. Each call got 20,115 bytes."""


def line(number, metric="connections_opened", **changes):
    labels = {
        "reporter": "source",
        "source_cluster": "east",
        "destination_service": "reviews.shop.mesh.internal",
        "destination_workload": "reviews",
        "destination_cluster": "west",
        "response_flags": "-",
        "connection_security_policy": "mutual_tls",
    }
    text = ",".join(f'{name}="{value}"' for name, value in (labels | changes).items())
    return f"istio_tcp_{metric}_total{{{text}}} {number}\n"
