"""East's page shows the traffic between all clusters, also that between west and north."""

import json
import subprocess
import sys
import time
from itertools import permutations
from pathlib import Path

import pytest

from tests.real import sample
from tests.real.clusters import SYSTEM, at_once, until
from tests.real.pods import named, pod_spec
from tests.support.oracles.html_page import read_page

POD = "flows"
_OURS = {"scenario": "flows"}
_ANSWER = 20_000  # bytes
_HEADERS = 300  # bytes, at most
_CLOSED = 81  # a port on which nothing listens


def service(mesh, cluster):
    return f"flows-{mesh.index(cluster)}"


def call(mesh, source, destination, number, port=80):
    """Return how many calls were answered."""
    words = (
        "python3",
        "/programs/count.py",
        f"{sample.host(service(mesh, destination))}:{port}",
        str(number),
    )
    return json.loads(source.kubectl("exec", POD, "--", *words)).get("x" * _ANSWER, 0)


@pytest.fixture
def pairs(mesh):
    """Each cluster has one Pod with a global name, and can call the other two."""
    views = (json.loads(cluster.page("/debug/mesh"))[1:] for cluster in (mesh.east, mesh.west))
    if {each.id for each in mesh} - {each["cluster"] for view in views for each in view if each["shown"]}:
        pytest.skip("needs the setting share-view: on in all three clusters")

    def start(cluster):
        spec = pod_spec("server", "x" * _ANSWER, resources={}) | {"terminationGracePeriodSeconds": 0}
        ports = [{"name": "http", "port": 80, "targetPort": 8080}, {"name": "closed", "port": _CLOSED}]
        labels = _OURS | {"solo.io/service-scope": "global"}
        cluster.apply(
            named("v1", "Pod", POD, _OURS) | {"spec": spec},
            named("v1", "Service", service(mesh, cluster), labels)
            | {"spec": {"selector": _OURS, "ports": ports}},
        )
        cluster.kubectl("wait", "--for=condition=Ready", f"pod/{POD}", "--timeout=3m")

    try:
        at_once(start, mesh)
        all_pairs = list(permutations(mesh, 2))
        at_once(lambda pair: until(lambda: call(mesh, *pair, 1), f"{pair[0]} reaches {pair[1]}"), all_pairs)
        yield all_pairs
    finally:
        at_once(lambda cluster: cluster.kubectl("delete", "pod,service", "--selector=scenario=flows"), mesh)


def flows_from_now_on(mesh):
    """Return east's flows, once every cluster has counted all calls that were made until now."""
    since = time.monotonic()

    def look():
        waited = time.monotonic() - since
        traffic = json.loads(mesh.east.page("/debug/traffic"))
        ages = {each["cluster"]: each["ageSeconds"] for each in traffic["clusters"]}
        return all(ages[each.id] is not None and ages[each.id] + 2 < waited for each in mesh) and traffic

    flows = until(look, "all clusters have counted again", pause=3)["flows"]
    print(f"\nnew totals of all clusters after {time.monotonic() - since:.0f} s")
    return {(each["source"], each["destination"]): each for each in flows}


def test_each_flow_is_shown_once_and_with_its_size(mesh, pairs):
    """Earlier calls leave the five minutes meanwhile. So a total is between our calls and all calls."""
    numbers = {pair: 30 * place for place, pair in enumerate(pairs, 1)}
    before = flows_from_now_on(mesh)
    assert at_once(lambda pair: call(mesh, *pair, numbers[pair]), pairs) == list(numbers.values())
    failures = {(mesh.west, mesh.north): 20}
    assert call(mesh, mesh.west, mesh.north, 20, _CLOSED) == 0
    after = flows_from_now_on(mesh)

    command = ["proxy-status", "--all", f"--contexts={mesh.east}", f"--system-namespace={SYSTEM}"]
    table = subprocess.check_output([Path(sys.executable).with_name("peerd"), *command], text=True)
    print(table)
    text = read_page(mesh.east.page("/")).find(id="traffic").text
    for (source, destination), number in numbers.items():
        ends = source.id, destination.id
        flow, earlier = after[ends], before.get(ends, {"opened": 0, "failed": 0, "answered": 0})
        failed = failures.get((source, destination), 0)
        print(f"{source} to {destination}: {earlier['opened']} earlier calls and {number} new ones: {flow}")
        assert number + failed <= flow["opened"] <= earlier["opened"] + number + failed
        assert failed <= flow["failed"] <= earlier["failed"] + failed
        assert number * _ANSWER <= flow["answered"] <= earlier["answered"] + number * (_ANSWER + _HEADERS)
        assert flow["state"] == "current"
        assert text.count(" to ".join(ends) + " counted") == 1
        assert [line.split()[:2] for line in table.splitlines()].count(list(ends)) == 1
