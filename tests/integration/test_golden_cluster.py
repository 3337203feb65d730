"""Recorded objects keep their order, relative ages, uid references and status in a real API server."""

from datetime import datetime

import yaml

from tests.support.rigs import golden_cluster

EARLY, LATE = "2026-01-01T00:00:00Z", "2026-01-01T00:05:00Z"
_POD_SPEC = {"nodeName": "node", "containers": [{"name": "c", "image": "c"}]}


def recorded(kind, name, created, version="v1", **more):
    meta = {"name": name, "uid": f"0000-{kind}-{name}", "creationTimestamp": created}
    if kind != "Namespace":
        meta["namespace"] = "shop"
    return {"apiVersion": version, "kind": kind, "metadata": meta, **more}


def test_objects_are_made_oldest_first_with_new_uids(api_server, tmp_path):
    """Creation times that differ in the file also differ on the server, and equal times stay equal."""
    endpoint = {
        "addresses": ["10.0.0.1"],
        "targetRef": {"kind": "Pod", "namespace": "shop", "name": "old", "uid": "0000-Pod-old"},
    }
    trees = [
        recorded("Pod", "young", LATE, spec=_POD_SPEC),
        recorded(
            "EndpointSlice",
            "web",
            EARLY,
            "discovery.k8s.io/v1",
            addressType="IPv4",
            endpoints=[endpoint],
            ports=[],
        ),
        recorded("Pod", "twin", EARLY, spec=_POD_SPEC),
        recorded("Pod", "old", EARLY, spec=_POD_SPEC, status={"podIP": "10.0.0.1", "phase": "Running"}),
        recorded("Namespace", "shop", EARLY),
    ]
    file = tmp_path / "input.yaml"
    file.write_text(yaml.safe_dump_all(trees))
    golden_cluster.load(api_server, file)

    pods = {tree["metadata"]["name"]: api_server.admin.get(tree) for tree in trees if tree["kind"] == "Pod"}
    old, twin, young = (pods[name] or {} for name in ("old", "twin", "young"))

    def created_at(tree):
        return datetime.fromisoformat(tree["metadata"]["creationTimestamp"])

    assert created_at(old) == created_at(twin)
    assert (created_at(young) - created_at(old)).total_seconds() >= 1
    # The API server sets the status of a new Pod, so the recorded status needs a separate write.
    assert old["status"]["podIP"] == "10.0.0.1"
    assert old["metadata"]["uid"] != "0000-Pod-old"
    (piece,) = api_server.admin.items("discovery.k8s.io/v1", "EndpointSlice", "shop")
    assert piece["endpoints"][0]["targetRef"]["uid"] == old["metadata"]["uid"]
