"""Debug views and metrics show the content of one snapshot."""

import msgspec

from peerd import __version__, limits
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import DataPlaneAddress, PeerInfo, PeerState, RemotePeer
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.resource import ADDRESS, AUTHORIZATION, CLUSTER, ENDPOINT
from peerd.model.steps import run_to_end
from peerd.observe import debug
from peerd.observe.debug import (
    CertificatesView,
    CertificateView,
    PublishingView,
    Snapshot,
    StreamView,
    WorkView,
)
from peerd.observe.metrics import render_metrics
from peerd.peering.core.importer import ImportCounts
from peerd.peering.core.session import PeerStatus
from peerd.peering.peers import PeerSnapshot, PeerTraffic
from peerd.status.gateway_conditions import Path
from peerd.xds.connections import HistogramView, TypeView

PEER = PeerSnapshot(
    ObjectKey("istio-system", "peer-west"),
    RemotePeer(
        ObjectKey("istio-system", "peer-west"),
        "west",
        "west-net",
        ("10.0.0.1",),
        15012,
        "cluster.local",
        "istio-system",
        "peerd",
    ),
    PeerStatus(PeerState.CONNECTING, 100.0, "connection refused"),
    ImportCounts(services=3, refused=(("shop/a", "not a host of this peer"),), last_heartbeat=90.0),
    PeerTraffic(received_bytes=512, sent_bytes=64),
    attempts=2,
    next_attempt=130.5,
)
STREAM = StreamView(
    "c-1",
    "ztunnel-1.istio-system",
    "workload",
    "spiffe://cluster.local/ns/istio-system/sa/ztunnel",
    "10.0.0.9:4000",
    50.0,
    "east",
    "1.30",
    (
        TypeView(ADDRESS, "n2", 60.0, "n1"),
        TypeView(AUTHORIZATION, "n3", 61.0, "n3"),
    ),
)
SNAPSHOT = Snapshot(
    "east",
    "east-net",
    "cluster.local",
    "lineage",
    "i1",
    7,
    40.0,
    160.0,
    streams=(STREAM, STREAM),
    peers=(PEER,),
    diagnostics=(Diagnostic("Pod/a/b", "status", "is wrong", "mend it", Level.WARNING, "f.yaml"),),
    resources={ADDRESS: 10},
    pushes={ADDRESS: 5},
    rejects={AUTHORIZATION: 1},
    certificates_issued=4,
)


def test_peer_view_has_address_state_time_and_reason():
    (peer,) = debug.peers(SNAPSHOT)
    assert peer["gateway"] == "istio-system/peer-west"
    assert (peer["state"], peer["connected"]) == ("connecting", False)
    assert (peer["since"], peer["reason"]) == ("1970-01-01T00:01:40.000+00:00", "connection refused")
    assert (peer["address"], peer["nextAttempt"]) == ("10.0.0.1:15012", "1970-01-01T00:02:10.500+00:00")
    assert (peer["services"], peer["receivedBytes"]) == (3, 512)
    assert peer["refused"] == {"shop/a": "not a host of this peer"}


def test_a_peers_path_and_drift_are_shown_and_measured():
    addresses = (DataPlaneAddress("IPAddress", "fd00::7", 15008), DataPlaneAddress("Hostname", "gw", 443))
    info = PeerInfo("west", "west-net", "cluster.local", "lineage", addresses=addresses)
    moved = msgspec.structs.replace(
        PEER,
        remote=msgspec.structs.replace(PEER.remote, outdated="10.0.0.1 is no longer there"),
        counts=msgspec.structs.replace(PEER.counts, info=info),
    )
    gauge, label = "peerd_peer_data_plane", '{gateway="istio-system/peer-west"}'
    for path, word, value in (
        (Path.REACHED, "reachable", "1.0"),
        (Path.LOSSY, "lossy", "1.0"),
        (Path.UNREACHABLE, "unreachable", "0.0"),
        (Path.PROBING, "unknown", None),
        (Path.UNKNOWN, "unknown", None),
        (Path.SAME_NETWORK, "not needed", None),
    ):
        snapshot = msgspec.structs.replace(SNAPSHOT, peers=(moved,), paths={moved.key: path})
        (peer,) = debug.peers(snapshot)
        assert (peer["dataPlane"], peer["drift"]) == (word, "10.0.0.1 is no longer there")
        assert peer["toldAddresses"] == ["[fd00::7]:15008", "gw:443"]
        text = run_to_end(render_metrics(snapshot)).decode()
        assert f"peerd_peer_address_drift{label} 1.0" in text
        assert (f"{gauge}{label} {value}" in text) if value else (f"{gauge}{label}" not in text)
    (peer,) = debug.peers(SNAPSHOT)
    assert (peer["dataPlane"], peer["drift"], peer["toldAddresses"]) == ("unknown", "", [])
    assert peer["draining"] == 0
    assert f"peerd_peer_address_drift{label} 0.0" in run_to_end(render_metrics(SNAPSHOT)).decode()


def test_syncz_has_the_format_of_istiod():
    """See wire-contract §5.6 and §5.8."""
    first, _ = debug.syncz(SNAPSHOT)
    assert (first["cluster_id"], first["proxy"], first["istio_version"]) == (
        "east",
        "ztunnel-1.istio-system",
        "1.30",
    )
    assert {url: view["status"] for url, view in first["resources"].items()} == {
        ADDRESS: "STALE",
        AUTHORIZATION: "SYNCED",
    }


def test_syncz_has_older_fields_for_envoys():
    """Kiali reads only these fields."""
    types = (TypeView(CLUSTER, "n2", acked="n1"), TypeView(ENDPOINT, "n3"), TypeView(ADDRESS, "n4"))
    stream = msgspec.structs.replace(SNAPSHOT.streams[0], types=types)
    (row,) = debug.syncz(msgspec.structs.replace(SNAPSHOT, streams=(stream,)))
    older = {name: value for name, value in row.items() if name.endswith(("_sent", "_acked"))}
    assert older == {"cluster_sent": "n2", "cluster_acked": "n1", "endpoint_sent": "n3"}


def test_sync_status_without_responses_and_with_an_error():
    assert TypeView(ADDRESS, "n", acked="n", error="bad").status == "ERROR"
    assert TypeView(ADDRESS).status == "NOT_SENT"


def test_connections_diagnostics_and_overview():
    assert debug.connections(SNAPSHOT)["totalClients"] == 2
    (problem,) = debug.diagnostics(SNAPSHOT)
    shown = msgspec.to_builtins(problem)
    assert (shown["severity"], shown["where"], shown["fix"]) == ("warning", "f.yaml", "mend it")
    overview = debug.overview(SNAPSHOT)
    accepting = msgspec.structs.replace(SNAPSHOT, accepted_peers=("spiffe://td/ns/istio-system/sa/peerd",))
    assert debug.overview(accepting)["acceptedPeers"] == ["spiffe://td/ns/istio-system/sa/peerd"]
    assert overview["writer"] is None
    writing = msgspec.structs.replace(SNAPSHOT, publishing=PublishingView(False, "peerd-0_1", 3))
    assert debug.overview(writing)["writer"] == {
        "listsSecrets": True,
        "holder": "peerd-0_1",
        "here": False,
        "pending": 3,
        "leftoverSecrets": (),
    }
    assert (overview["ready"], overview["resources"], overview["revision"]) == (True, {"WDS": 10}, 7)


def test_overview_names_version_mode_and_certificates():
    """The overview shows the hash of the issuer's key, so that other clusters can pin it (decision D14)."""
    certificates = CertificatesView(
        (CertificateView("CN=east", "ab12", 100.0, not_before=40.0),),
        (CertificateView("CN=root", "cd34", 200.0, "td"),),
        "cd34",
    )
    snapshot = msgspec.structs.replace(
        SNAPSHOT, certificates=certificates, mode=RunMode.STANDALONE, system_namespace="istio-system"
    )
    overview = debug.overview(snapshot)
    assert overview["version"] == __version__
    assert (overview["mode"], overview["systemNamespace"]) == ("standalone", "istio-system")
    (issuer,), (root,) = overview["certificates"]["chain"], overview["certificates"]["roots"]
    assert issuer == {
        "subject": "CN=east",
        "keySha256": "ab12",
        "notBefore": "1970-01-01T00:00:40.000+00:00",
        "notAfter": "1970-01-01T00:01:40.000+00:00",
    }
    assert (root["keySha256"], root["trustDomain"]) == ("cd34", "td")
    assert overview["certificates"]["root"] == "cd34"


def test_metrics_show_the_snapshot():
    """Names and labels are istiod's. Each counter also has a name with `_total`."""
    before = limits.hits(limits.HTTP_CONNECTIONS)
    limits.hit(limits.HTTP_CONNECTIONS)
    convergence = HistogramView(((0.1, 3), (1.0, 3)), 4, 7.5)
    snapshot = msgspec.structs.replace(SNAPSHOT, convergence=convergence)
    lines = set(run_to_end(render_metrics(snapshot)).decode().splitlines())
    assert {
        'pilot_xds{version="1.30"} 2.0',
        'pilot_xds_pushes{type="wds"} 5.0',
        'pilot_xds_pushes_total{type="wds"} 5.0',
        'pilot_total_xds_rejects{type="wads"} 1.0',
        'pilot_total_xds_rejects_total{type="wads"} 1.0',
        'pilot_total_xds_rejects{type="wds"} 0.0',
        f'istio_build{{component="pilot",tag="{__version__}"}} 1.0',
        f'istio_build{{component="peerd",tag="{__version__}"}} 1.0',
        'peer_connection_state{cluster="west",gateway="istio-system/peer-west"} 0.0',
        'peerd_peer_state{gateway="istio-system/peer-west",state="connecting"} 1.0',
        'peerd_peer_services{gateway="istio-system/peer-west"} 3.0',
        'peerd_diagnostics{severity="warning"} 1.0',
        "peerd_ready 1.0",
        "istiod_uptime_seconds 120.0",
        'pilot_proxy_convergence_time_bucket{le="0.1"} 3.0',
        'pilot_proxy_convergence_time_bucket{le="+Inf"} 4.0',
        "pilot_proxy_convergence_time_sum 7.5",
        "citadel_server_success_cert_issuance_count 4.0",
        "citadel_server_success_cert_issuance_count_total 4.0",
        f'peerd_limit_hits_total{{limit="http_connections"}} {before + 1}.0',
    } <= lines


def test_metrics_show_what_was_done():
    """As in istiod, `reg_events` has the kinds of the service registry, and `cfg_events` all others."""
    sizes, times = HistogramView(((1000.0, 2),), 3, 5000.0), HistogramView(((0.1, 3),), 3, 0.2)
    work = WorkView(
        {ADDRESS: sizes},
        {ADDRESS: times},
        {"endpoint": 2},
        1,
        {"Pod": {"add": 3}, "Gateway": {"delete": 1}},
    )
    snapshot = msgspec.structs.replace(SNAPSHOT, work=work)
    assert {
        'pilot_xds_config_size_bytes_bucket{le="1000.0",type="wds"} 2.0',
        'pilot_xds_config_size_bytes_sum{type="wds"} 5000.0',
        'pilot_xds_push_time_count{type="wds"} 3.0',
        'pilot_push_triggers{type="endpoint"} 2.0',
        "pilot_total_xds_internal_errors 1.0",
        'pilot_k8s_reg_events{event="add",type="Pods"} 3.0',
        'pilot_k8s_cfg_events{event="delete",type="Gateway"} 1.0',
    } <= set(run_to_end(render_metrics(snapshot)).decode().splitlines())


def test_metrics_show_withheld_names_and_their_peers():
    """The metrics show how many names are withheld, and the Gateway of each silent peer (decision D13)."""
    snapshot = msgspec.structs.replace(SNAPSHOT, withheld=5, withheld_for=("istio-system/peer-west",))
    text = run_to_end(render_metrics(snapshot)).decode()
    assert "peerd_withheld_names 5.0" in text
    assert 'peerd_withheld_for_peer{gateway="istio-system/peer-west"} 1.0' in text
    assert "peerd_withheld_for_peer{" not in run_to_end(render_metrics(SNAPSHOT)).decode()


def test_metrics_count_writes_of_this_replica():
    requests = (("Service", "apply", "ok", 7), ("Service", "apply", "error", 1))
    view = PublishingView(True, "peerd-0_1", 3, requests, (("written", 4),), leftovers=("a", "b"))
    text = run_to_end(render_metrics(msgspec.structs.replace(SNAPSHOT, publishing=view))).decode()
    assert "peerd_writes 1.0" in text
    assert "peerd_writes_pending 3.0" in text
    assert 'peerd_api_requests_total{kind="Service",outcome="ok",verb="apply"} 7.0' in text
    assert 'peerd_events_total{outcome="written"} 4.0' in text
    assert "peerd_leftover_secrets 2.0" in text
    assert "peerd_writes" not in run_to_end(render_metrics(SNAPSHOT)).decode()
