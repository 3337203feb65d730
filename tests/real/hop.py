"""Turns a local hop on and off, and watches open connections."""

import json
from contextlib import contextmanager

from peerd.model.keys import LOCAL_HOP
from tests.real.clusters import GATEWAYS, SYSTEM, until
from tests.real.pods import pod_spec, running


def set_hop(cluster, value):
    """Annotate the gateway, and wait until its Pods are replaced. An empty *value* removes the annotation."""

    def has_port():
        ports = cluster.gateways()[0]["spec"]["template"]["spec"]["containers"][0]["ports"]
        return any(port["name"] == "hop" for port in ports)

    (gateway,) = cluster.gateways()
    meta, change = gateway["metadata"], f"{LOCAL_HOP}={value}" if value else f"{LOCAL_HOP}-"
    cluster.kubectl("annotate", "--overwrite", GATEWAYS, meta["name"], change, namespace=meta["namespace"])
    until(lambda: has_port() == bool(value), "peerd has changed the gateway's Deployment")
    cluster.settle(gateway)


@contextmanager
def hop_in_use(cluster):
    def is_used():
        gateways = cluster.items(GATEWAYS, namespace=SYSTEM)
        return "calls go directly" not in json.dumps(gateways)

    try:
        set_hop(cluster, "true")
        until(is_used, "the hop gets calls")
        yield
    finally:
        set_hop(cluster, "")


@contextmanager
def holding(cluster, requests):
    """Send pairs of host and text that get no answer. Yield a function that says when all of them ended."""
    with running(cluster, pod_spec("hold")) as program:
        program.order(300, requests=requests)
        program.first_line()

        def ends():
            ended = [program.our_time(line["ended"]) for line in program.lines[1:]]
            return ended if len(ended) == len(requests) else []

        yield ends
