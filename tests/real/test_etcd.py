"""The etcd of examples/etcd: one member in each cluster, which find each other by the names of their Pods."""

import json
import os
import re
import subprocess
import time
from pathlib import Path

import pytest
import yaml

from tests.real import faults
from tests.real.clusters import NAMESPACE, at_once, until
from tests.real.pods import named

EXAMPLE = Path(__file__).parents[2] / "examples/etcd/etcd.yaml"
DOMAIN = f"etcd.{NAMESPACE}.mesh.internal"


def example(mesh, cluster):
    """Return the example's objects for one cluster. The data is in an emptyDir, so no storage is needed."""
    ids = {role: each.id for role, each in mesh._asdict().items()}
    text = re.sub(r"\b(east|west|north)\b", lambda role: ids[role[0]], EXAMPLE.read_text())
    objects = list(yaml.safe_load_all(text))
    for each in objects:
        each["metadata"]["namespace"] = NAMESPACE
    (members,) = (each["spec"] for each in objects if each["kind"] == "StatefulSet")
    pod = members["template"]["spec"]
    pod["volumes"] = [
        {"name": claim["metadata"]["name"], "emptyDir": {}} for claim in members.pop("volumeClaimTemplates")
    ]
    if image := os.environ.get("PEERD_TEST_ETCD_IMAGE"):
        pod["containers"][0]["image"] = image
    return [named("v1", "ConfigMap", "etcd") | {"data": {"cluster": cluster.id}}, *objects]


@pytest.fixture
def etcd(mesh):
    kinds = "statefulset,service,authorizationpolicy,configmap,serviceaccount"
    try:
        at_once(lambda cluster: cluster.apply(*example(mesh, cluster)), mesh)
        yield
    finally:
        at_once(lambda cluster: cluster.kubectl("delete", kinds, "etcd", "--ignore-not-found"), mesh)


def etcdctl(cluster, host, *words):
    """Call *host* from the member of *cluster*. Return the answer, or None if there is none."""
    options = [f"--endpoints={host}:2379", "--write-out=json", "--dial-timeout=5s", "--command-timeout=8s"]
    command = cluster.command("exec", "etcd-0", "--", "etcdctl", *options, *words)
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return json.loads(done.stdout) if done.returncode == 0 else None


def member(cluster):
    return f"etcd-0.{cluster.id}.{DOMAIN}"


def stored(cluster, key):
    """Return whether the cluster's own member has *key*. It asks no other member."""
    answer = etcdctl(cluster, "127.0.0.1", "get", key, "--consistency=s")
    return answer is not None and "kvs" in answer


def address(cluster, host):
    """Return the address of *host* for a Pod of the sample application; empty if it has none."""
    program = (
        f"import socket, contextlib\nwith contextlib.suppress(OSError): print(socket.gethostbyname({host!r}))"
    )
    return cluster.kubectl("exec", "deployment/server", "--", "python3", "-c", program).strip()


@pytest.mark.usefixtures("etcd")
def test_etcd_forms_a_quorum_and_outlives_a_cluster(mesh):
    east, west, north = mesh
    began = time.monotonic()
    at_once(lambda cluster: cluster.kubectl("rollout", "status", "statefulset/etcd", "--timeout=2m"), mesh)
    print(f"\nall members were ready after {time.monotonic() - began:.0f} s")

    members = until(lambda: etcdctl(east, "127.0.0.1", "member", "list"), "etcd lists its members", 30)
    ids = {each["name"]: each["ID"] for each in members["members"]}
    for cluster in mesh:
        for host in (member(cluster), f"{cluster.id}.{DOMAIN}"):
            answer = until(
                lambda host=host: etcdctl(east, host, "put", host, "yes"), f"{host} takes a write", 30
            )
            assert answer["header"]["member_id"] == ids[cluster.id], f"{host} leads to another member"

    with faults.cut_off(north, faults.VANISH, [east, west], [north.get("pod", "etcd-0")]) as fault:
        until(lambda: etcdctl(east, member(west), "put", "cut", "yes"), "two members take a write", 60)
        print(f"a write had succeeded {time.monotonic() - fault.complete:.0f} s after north was cut off")
        assert etcdctl(north, "127.0.0.1", "put", "alone", "yes") is None, "the fault did not work"
        assert stored(east, "cut")
        assert not stored(north, "cut"), "the fault did not work"
    until(lambda: stored(north, "cut"), "north's member catches up", 90)
    print(f"north's member had caught up {time.monotonic() - fault.repaired:.0f} s after the repair")
    until(lambda: etcdctl(west, member(north), "put", "back", "yes"), "north's member takes a write", 60)

    before = address(west, member(north))
    assert before
    north.kubectl("delete", "pod", "etcd-0")
    north.kubectl("wait", "pod/etcd-0", "--for=jsonpath={.status.podIP}", "--timeout=1m")
    assert until(lambda: address(west, member(north)), "the new Pod has the name", 30) == before
