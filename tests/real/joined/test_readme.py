"""A new user follows README.md, meets three obstacles, and gets past each with what peerd prints."""

import json
import re
from contextlib import ExitStack

import pytest

from tests.real.clusters import NAMESPACE, SYSTEM, until
from tests.real.joined.team import REMOTE, istiod
from tests.real.operators import NEW_IMAGE
from tests.real.pods import named
from tests.real.with_istiod import shop
from tests.support.rigs.newcomer import again, fixes, next_command, readme

pytestmark = pytest.mark.timeout(1200)


def _forbid_load_balancers(cluster, undo):
    """A quota does that in every cluster. Admission reads its status, which needs no controller this way."""
    none = {"services.loadbalancers": "0"}
    quota = named("v1", "ResourceQuota", "no-balancers", None, SYSTEM) | {"spec": {"hard": none}}
    undo.enter_context(cluster.applied(quota))
    status = json.dumps({"status": {"hard": none, "used": none}})
    words = "resourcequota/no-balancers", "--subresource=status", "--type=merge", f"--patch={status}"
    cluster.kubectl("patch", *words, namespace=SYSTEM)


@pytest.fixture
def newcomer(apart):
    """East's istiod lacks a flag. West has no load balancers, and the only Pods of `reviews`."""
    east, west = apart.east, apart.west
    east.kubectl("set", "env", "deployment/istiod", "AMBIENT_ENABLE_MULTI_NETWORK-", namespace=SYSTEM)
    reviews = shop.service("reviews", {}, {REMOTE: "yes"})
    with ExitStack() as undo:
        _forbid_load_balancers(west, undo)
        undo.enter_context(east.applied(reviews, shop.pod(shop.CLIENT, "client")))
        undo.enter_context(west.applied(reviews))
        undo.callback(apart.part)  # the next scenario joins with load balancers
        east.settle(istiod(east))
        shop.ready(east, shop.CLIENT)
        yield apart


def test_the_readme_and_what_peerd_prints_lead_to_a_call_across_clusters(newcomer):
    def run(command, code=0):
        command = re.sub(r"--image \S+", f"--image {NEW_IMAGE} --values small.yaml", command)
        return newcomer.run(command.replace("--namespace shop", f"--namespace {NAMESPACE}"), code=code)

    def problems():
        """Earlier scenarios may have left more warnings than one screen holds."""
        screen = run(f"{status} || true")
        rest = re.search(r"\nand \d+ more\n.*Details: ([^\n]+)", screen, re.DOTALL)
        return run(f"{rest[1]} || true") if rest else screen

    (check,), (join,) = readme("peerd check"), readme("peerd join")
    label_west, _forgotten, call = readme("kubectl")
    assert "AMBIENT_ENABLE_MULTI_NETWORK" in run(check)

    join = again(join, run(f"{join} <<< y", code=1))
    assert join.endswith(" --node-ports west")
    status = next_command(run(f"{join} <<< y"))
    assert [service["spec"]["type"] for service in newcomer.west.gateways("service")] == ["NodePort"]

    run(label_west)
    (fix,) = until(lambda: fixes(problems(), "/reviews"), "status names the label", pause=3)
    assert shop.ask(newcomer.east, [("reviews", "/", {})])[0][0] != 200
    run(fix)
    assert newcomer.west.context in run(call).splitlines()
    until(lambda: "/reviews" not in problems(), "status agrees with the call", 60, pause=3)
    run(status)
