"""Prometheus reads the metrics of running peerds: dashboards show data, and alerts fire when they should."""

import asyncio
import urllib.request
from copy import deepcopy

import pytest

from tests.support.oracles.prometheus import Recording, board, check_alerts, check_data, check_traffic

GLOBAL = {"solo.io/service-scope": "global"}
PROBED = ("peerd_peer_data_plane{", "peerd_peer_loss_ratio{")

# The queries of istiod's dashboard that also work with peerd's metrics. The dashboard's other panels show
# sidecar metrics, or describe istiod's containers, Go runtime and webhooks.
ISTIOD = (
    'sum by (tag) (istio_build{component="pilot"})',
    "sum by (type) (irate(pilot_xds_pushes[$__rate_interval]))",
    "sum by (type,event) (rate(pilot_k8s_reg_events[$__rate_interval]))",
    "sum by (type,event) (rate(pilot_k8s_cfg_events[$__rate_interval]))",
    "sum by (type) (rate(pilot_push_triggers[$__rate_interval]))",
    "sum (pilot_xds)",
    "sum by (type) (pilot_total_xds_rejects)",
    "pilot_total_xds_internal_errors",
    "sum(rate(pilot_xds_push_time_bucket{}[$__rate_interval])) by (le)",
    "sum(rate(pilot_xds_config_size_bytes_bucket{}[$__rate_interval])) by (le)",
)
ZTUNNEL = (
    "istio_tcp_sent_bytes_total",
    "istio_tcp_received_bytes_total",
    "istio_tcp_connections_opened_total",
    "istio_tcp_connections_closed_total",
)


def scrape(cluster):
    pages = {}
    for replica in cluster.replicas.values():
        url = f"http://127.0.0.1:{replica.ports['http']}/metrics"
        with urllib.request.urlopen(url, timeout=60) as answer:
            pages[f"127.0.0.1:{replica.ports['http']}"] = answer.read().decode()
    return pages


@pytest.fixture
async def clusters(two_api_servers, mesh):
    """Return east and west, linked both ways. East has two replicas, and west's gateway is reachable."""
    east, west = await mesh.pair(two_api_servers)
    await west.start_gateway("peer-west-istio-remote")
    east.link(west)
    west.link(east)
    await asyncio.gather(east.start("east-0"), east.start("east-1"), west.start("west-0"))
    return east, west


async def test_dashboards_have_data_and_alerts_fire(clusters, tmp_path):
    """An alert fires only for a dead peer."""
    east, west = clusters
    client = await east.client(east.replicas["east-0"])

    def probed():
        lines = [line for page in scrape(east).values() for line in page.splitlines()]
        values = [line.split()[-1] for line in lines if line.startswith(PROBED)]
        return len(values) == 4 and "NaN" not in values

    await east.until(probed, 60, "a probe of west's gateway by both replicas")
    recording = Recording()
    for number in range(1, 5):
        name = f"reviews-{number}"
        west.service(name, f"10.{number}", 1, labels=GLOBAL)
        east.service(f"local-{number}", f"20.{number}", 1)
        await client.until(
            lambda each=f"shop/{name}.shop.mesh.internal": len(client.remote(each)) == 1, 60, name
        )
        recording.add(scrape(east))
    healthy = deepcopy(recording)

    await west.replicas["west-0"].kill()

    def lost():
        pages = scrape(east).values()
        return all('gateway="istio-system/peer-west",state="connecting"} 1.0' in page for page in pages)

    await east.until(lost, 30, "the loss in the metrics of both replicas")
    recording.add(scrape(east))

    # promtool comes last. On busy cores, it takes so long that west would turn stale meanwhile.
    check_data(healthy, [each.replace("$__rate_interval", "1m") for each in ISTIOD], tmp_path)
    check_data(healthy, board(), tmp_path)
    check_alerts(healthy, {}, tmp_path)
    check_alerts(recording, {"PeerdPeerDown": 1}, tmp_path)


def test_traffic_between_clusters_is_shown_without_other_traffic(tmp_path):
    """The test imitates ztunnel's metrics for four kinds of traffic.

    Traffic stays in a cluster, goes to another cluster, leaves the mesh, or goes to dead gateways. There are
    two dead gateways, and ztunnel knows the cluster of only one of them.
    """
    recording = Recording()
    for number in range(4):
        lines = [
            f'{name}{{reporter="{reporter}",source_workload="web",source_cluster="east",'
            f'destination_service="{service}",destination_workload="{workload}",'
            f'destination_cluster="{cluster}",response_flags="{flags}"}} {number * 15}'
            for name in ZTUNNEL
            for reporter, service, workload, cluster, flags in (
                ("source", "reviews.shop.mesh.internal", "reviews", "west", "-"),
                ("source", "orders.shop.svc.cluster.local", "orders", "east", "-"),
                ("destination", "orders.shop.svc.cluster.local", "orders", "east", "-"),
                ("source", "unknown", "unknown", "unknown", "-"),
                ("source", "reviews.shop.mesh.internal", "istio-eastwest", "west", "CONNECT"),
                ("source", "reviews.shop.mesh.internal", "unknown", "Kubernetes", "TLS_FAILURE"),
                ("source", "orders.shop.svc.cluster.local", "orders", "east", "CONNECT"),
                ("source", "unknown", "unknown", "unknown", "CONNECT"),
            )
            if flags == "-" or "closed" in name
        ]
        recording.add({"10.0.0.1:15020": "\n".join(lines)})
    failed = [("east", "west", "CONNECT"), ("east", "unknown", "TLS_FAILURE")]
    check_traffic(recording, [("east", "west")], tmp_path, failed=failed)
