"""Rows of `peerd proxy-status` from `/debug/syncz`."""

import datetime as dt

from peerd.observe.mesh import mesh_page
from peerd.operate.pages import MESH, SYNCZ
from peerd.operate.proxy_status import Client, client, details, documents, mesh_rows, rows
from tests.support.builders.page_facts import SHARED

NOW = 1_000_000.0
URLS = {
    "WDS": "type.googleapis.com/istio.workload.Address",
    "WADS": "type.googleapis.com/istio.security.Authorization",
}


def proxy(name, replica="peerd-0", **types):
    """Return a proxy's row. *types* maps short type names to (status, seconds since the last response)."""
    resources = {
        URLS.get(kind, kind): {
            "status": status,
            "sentTime": ""
            if status == "NOT_SENT"
            else dt.datetime.fromtimestamp(NOW - seconds, dt.UTC).isoformat(),
            "lastError": "no such field" if status == "ERROR" else "",
            "sent": "b",
            "acked": "a" if status != "SYNCED" else "b",
        }
        for kind, (status, seconds) in types.items()
    }
    row = {"proxy": name, "cluster_id": "east", "istio_version": "1.32", "resources": resources}
    return client(SYNCZ.decode([row | {"proxy_type": "workload"}])[0], replica, NOW)


FINE = proxy("a.mesh", WDS=("SYNCED", 3), WADS=("SYNCED", 3))
BUSY = proxy("b.mesh", WDS=("STALE", 1))
LATE = proxy("c.mesh", WDS=("STALE", 240), WADS=("SYNCED", 300))
LATER = proxy("d.mesh", WDS=("STALE", 7200))
FAILED = proxy("e.mesh", WDS=("ERROR", 5))
GONE = Client("f.mesh", "east")
PEER = proxy("peerd-1.mesh", WDS=("SYNCED", 1), SGDS=("SYNCED", 1), FSDS=("SYNCED", 1))


def test_what_is_wrong_comes_first_with_its_age():
    table = rows([FINE, BUSY, LATE, LATER, FAILED, GONE, PEER], verbose=False)
    assert table == [
        ["NAME", "CLUSTER", "ISTIOD", "VERSION", "SUBSCRIBED TYPES"],
        ["e.mesh", "east", "peerd-0", "1.32", "1 (WDS) WDS ERROR (5s)"],
        ["f.mesh", "east", "-", "-", "NOT CONNECTED"],
        ["d.mesh", "east", "peerd-0", "1.32", "1 (WDS) WDS STALE (2h)"],
        ["c.mesh", "east", "peerd-0", "1.32", "2 (WADS,WDS) WDS STALE (4m)"],
        ["a.mesh", "east", "peerd-0", "1.32", "2 (WADS,WDS)"],
        ["b.mesh", "east", "peerd-0", "1.32", "1 (WDS)"],
        ["peerd-1.mesh", "east", "peerd-0", "1.32", "3 (FSDS,SGDS,WDS)"],
    ]


def test_verbose_table_has_a_column_for_each_type_in_istioctls_order():
    gateway = proxy("g.mesh", RDS=("NOT_SENT", 0), LDS=("SYNCED", 1), CDS=("SYNCED", 1))
    head, first, second, third = rows([FINE, gateway, GONE], verbose=True)
    assert head == ["NAME", "CLUSTER", "CDS", "LDS", "RDS", "WADS", "WDS", "ISTIOD", "VERSION"]
    assert first[2:] == ["NOT CONNECTED"] * 5 + ["-", "-"]
    assert second[2:7] == ["IGNORED"] * 3 + ["SYNCED (3s)"] * 2
    assert third[2:7] == ["SYNCED (1s)", "SYNCED (1s)", "NOT SENT", "IGNORED", "IGNORED"]


def test_json_is_one_answer_for_each_replica():
    first, second = documents([FINE, proxy("z.mesh", "peerd-1", WDS=("ERROR", 1)), GONE])
    assert [each["node"]["id"] for each in first["resources"]] == ["a.mesh"]
    assert first["notConnected"] == [{"name": "f.mesh", "cluster": "east"}]
    (config,) = second["resources"][0]["genericXdsConfigs"]
    assert (config["configStatus"], config["errorState"]) == ("ERROR", {"details": "no such field"})
    assert documents([GONE]) == [{"notConnected": first["notConnected"]}]


def test_one_client_shows_what_it_was_sent_and_what_it_accepted():
    assert details(FAILED)[1] == ["WDS", "ERROR (5s)", "b", "a", "no such field"]


def test_the_mesh_table_shows_the_shared_view_of_each_cluster():
    assert mesh_rows(MESH.decode(mesh_page(SHARED))) == [
        ["CLUSTER", "STATE", "PEERS", "GLOBAL NAMES", "PROBLEMS"],
        ["east", "LIVE", "2 of 2", "2", "0"],
        ["far", "NOT LINKED (known by north)", "?", "?", "?"],
        ["north", "LIVE", "2 of 2", "3", "1"],
        ["west", "LIVE", "1 of 2", "5", "0"],
    ]
