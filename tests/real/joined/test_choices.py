"""Calls work with each choice of `join`. A later run keeps it, and a flag undoes it."""

import time

import pytest

from peerd.model import balancers
from tests.real.clusters import SYSTEM, at_once
from tests.real.joined.streams import streaming
from tests.real.operators import NEW_IMAGE, ROLES

JOIN = f"peerd join --contexts {','.join(ROLES)}"


def _choices(cluster):
    (gateway,) = cluster.gateways()
    service = cluster.get("service", gateway["metadata"]["name"], SYSTEM)
    ports = gateway["spec"]["template"]["spec"]["containers"][0]["ports"]
    kind, annotations = service["spec"]["type"], service["metadata"].get("annotations", {})
    for scheme, marks in (("internal", balancers.INTERNAL), ("public", balancers.PUBLIC)):
        if kind == "LoadBalancer" and marks.items() <= annotations.items():
            kind = scheme
    return {kind} | {port["name"] for port in ports if port["name"] == "hop"}


@pytest.mark.timeout(1800)
def test_choices_are_made_kept_and_undone(apart):
    first = f"--image {NEW_IMAGE} --values small.yaml"
    private = {"internal", "hop"}
    for flags, expected in (
        (f"{first} --local-hop", [private] * 3),
        ("--node-ports west", [private, {"NodePort", "hop"}, private]),
        ("--no-node-ports west --no-local-hop --no-internal-load-balancer", [{"public"}] * 3),
    ):
        apart.run(f"{JOIN} {flags} <<< y")
        at_once(lambda cluster: cluster.settle_on(NEW_IMAGE), apart.clusters)
        assert at_once(_choices, apart.clusters) == expected
        with streaming(apart.usual_calls()) as streams, streams.step(f"after {flags}"):
            time.sleep(5)
