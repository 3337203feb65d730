"""East's istiod moves to a later version by a canary revision, and back. peerd follows by itself."""

import json
import os
import shlex

import pytest

from peerd.operate.install.script import chart
from peerd.operate.plan.steps import Release
from tests.real.clusters import SYSTEM, until
from tests.real.empty import helm
from tests.real.istio import MULTI_NETWORK, SOURCES
from tests.real.joined.later import expect_new_service, ten_and_ten
from tests.real.joined.streams import streaming

NEXT = shlex.split(os.environ.get("PEERD_TEST_NEXT_ISTIOD", ""))
FLAGS = [f"--set-string=env.{name}={value}" for name, value in MULTI_NETWORK.items()]


def _present(name):
    return shlex.split(chart(SOURCES, Release(name, "", SOURCES.istio_charts, name, SOURCES.version, "", {})))


def _helm(cluster, *words):
    return helm(cluster, *words, f"--namespace={SYSTEM}")


def _install(cluster, name, *words):
    _helm(cluster, "upgrade", "--install", name, *words)
    cluster.settle(cluster.get("deployment", name, SYSTEM))


def _move(cluster, old, new):
    """Move the ztunnels and the validation from one release of istiod to another, and remove the first."""
    revision = f"--set=revision={new.partition('-')[2]}"
    _helm(cluster, "upgrade", "ztunnel", *_present("ztunnel"), "--reuse-values", revision)
    cluster.settle(cluster.ztunnel())
    patch = json.dumps([{"op": "replace", "path": "/webhooks/0/clientConfig/service/name", "value": new}])
    cluster.kubectl(
        "patch", "validatingwebhookconfiguration/istiod-default-validator", "--type=json", "-p", patch
    )
    _helm(cluster, "uninstall", old)


def _expect_certificates(cluster, istiod):
    """A new Pod of the gateway is ready only with a certificate."""
    address = f"{istiod}.{SYSTEM}.svc:15012"

    def is_certified(pod):
        lines = cluster.kubectl("logs", pod["metadata"]["name"], namespace=SYSTEM).splitlines()
        return address in [line for line in lines if "certified" in line and "not_certified" not in line][-1]

    until(lambda: all(map(is_certified, cluster.pods(cluster.peerd()))), f"{istiod} signs for peerd", pause=3)
    until(lambda: address in str(cluster.gateways()), f"the gateway asks {istiod}")
    cluster.settle(*cluster.gateways())


@pytest.mark.timeout(1200)
@pytest.mark.skipif(not NEXT, reason="needs NEXT_ISTIOD, helm's arguments for the chart of a later istiod")
def test_peerd_and_its_gateway_follow_a_canary_upgrade(team, tmp_path):
    east, values = team.east, tmp_path / "values.json"
    values.write_text(json.dumps(json.loads(_helm(east, "get", "values", "istiod", "-o=json")) | {"env": {}}))
    canary = "istiod-canary", f"--values={values}", "--set=revision=canary", *NEXT
    with streaming(ten_and_ten(team)) as streams:
        with streams.step("the canary lacks the flags, and then gets them"):
            _helm(east, "install", *canary)
            report = team.run("peerd multicluster check --context east --verbose || true")
            _install(east, *canary, *FLAGS)
        try:
            with streams.step("the ztunnels move, and the old revision is removed"):
                _move(east, "istiod", "istiod-canary")
                _expect_certificates(east, "istiod-canary")
                expect_new_service(team)
        finally:
            with streams.step("the way back"):
                _install(east, "istiod", *_present("istiod"), f"--values={values}", *FLAGS)
                _move(east, "istiod-canary", "istiod")
                _expect_certificates(east, "istiod")
    assert "AMBIENT_ENABLE_MULTI_NETWORK is not set" in " ".join(report.split())
