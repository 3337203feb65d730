"""peerd and istiod stop and start in each order. Each fault hits both calling clusters."""

import json
import time
from base64 import b64decode
from contextlib import ExitStack, contextmanager

import pytest

from peerd.addon.mirror_server.kubeconfigs import IDENTITY_MIRROR
from tests.real import faults, istio
from tests.real.clusters import SYSTEM, at_once, until
from tests.real.empty import helm
from tests.real.joined.streams import listed, streaming
from tests.real.joined.team import LOCAL, REMOTE, istiod
from tests.real.with_istiod import shop
from tests.support.rigs.documented import commands

pytestmark = pytest.mark.timeout(900)
MIRROR_PORT = 15019


@contextmanager
def _in_all(clusters, fault):
    """Begin a fault in several clusters at once, and end it at once."""
    stacks = {cluster: ExitStack() for cluster in clusters}
    try:
        at_once(lambda cluster: stacks[cluster].enter_context(fault(cluster)), clusters)
        yield
    finally:
        at_once(ExitStack.close, stacks.values())


def _expect_news(team, seconds=150):
    """Calls that go on do not show that istiod still reads the mirrors. A new Service does."""
    name, began = f"new-{time.time():.0f}", time.monotonic()

    def wait(cluster):
        request = shop.ordinary(name), "/", {}
        until(lambda: shop.ask(cluster, [request], "one")[0][0] == 200, f"{cluster} calls {name}", seconds, 2)
        print(f"\n{cluster} reached a new Service after {time.monotonic() - began:.0f} s", end="")

    with _in_all(
        team.clusters, lambda one: one.applied(shop.service(name, shop.EVERYWHERE, {REMOTE: "yes"}))
    ):
        at_once(wait, team.callers)


def test_no_call_fails_in_a_rollout_or_while_all_peerds_are_away(team):
    with streaming(team.usual_calls()) as streams:
        with streams.step("peerd rolls"):
            at_once(lambda cluster: cluster.roll_out(cluster.peerd()), team.clusters)
            _expect_news(team)
        with streams.step("istiod rolls"):
            at_once(lambda cluster: cluster.roll_out(istiod(cluster)), team.callers)
            _expect_news(team)
        with streams.step("all peerds are away for a minute"):
            with _in_all(team.clusters, faults.peerd_stopped):
                time.sleep(60)
            _expect_news(team)


def test_no_call_fails_beside_an_idle_revision_without_our_flags(team):
    @contextmanager
    def idle_revision(cluster):
        istio.install(cluster, cluster.id, f"{cluster.id}-net", revision="idle", only="istiod")
        try:
            yield
        finally:
            helm(cluster, "uninstall", "istiod-idle", "--namespace", SYSTEM)

    with (
        streaming(team.usual_calls()) as streams,
        streams.step("an idle istiod comes and goes"),
        _in_all(team.callers, idle_revision),
    ):
        began = time.monotonic()
        _expect_news(team)
        streams.at_rest()
        streams.expect_routed(began)


def test_istiod_leaves_a_silent_replica(team):
    def silence(cluster):
        def readers(pod):
            command = "exec", pod["metadata"]["name"], "--", "sh", "-c", "cat /proc/net/tcp*"
            rows = map(str.split, cluster.kubectl(*command, namespace=SYSTEM).splitlines())
            return sum(row[1].endswith(f":{MIRROR_PORT:X}") and row[3] == "01" for row in rows)

        busiest = max(cluster.pods(cluster.peerd()), key=readers)
        assert readers(busiest)
        return faults.silent(cluster, [busiest])

    with streaming(team.usual_calls()) as streams, streams.step("the replica that istiod reads is silent"):
        with _in_all(team.callers, silence):
            _expect_news(team, 240)
        at_once(lambda cluster: cluster.settle(cluster.peerd()), team.callers)


def test_a_peerd_without_snapshot_and_peer_erases_nothing(team):
    with streaming(team.usual_calls()) as streams, streams.step("peerd starts and knows nothing of west"):
        with faults.peerd_stopped(team.west):
            with _in_all(team.callers, faults.peerd_stopped):
                for cluster in team.callers:
                    patch = '--patch={"data": null, "binaryData": null}'
                    cluster.kubectl("patch", "configmap", "peerd-imports", patch, namespace=SYSTEM)
            time.sleep(45)  # until istiod has asked again
        _expect_news(team)


@pytest.mark.parametrize("lead", [120, 0], ids=["two-minutes", "both-at-once"])
def test_istiod_starts_before_peerd(team, lead):
    with streaming(team.usual_calls()) as streams:
        began = time.monotonic()
        with _in_all(team.callers, faults.peerd_stopped):
            for cluster in team.callers:
                cluster.kubectl("delete", "pod", "--selector=app=istiod", "--wait=false", namespace=SYSTEM)
            time.sleep(lead)
            started = time.monotonic()
        streams.at_rest(150)
        _expect_news(team)
        streams.at_rest()
    wrong = streams.wrong(began)
    last = {title: round(calls[-1].began - started) for title, calls in wrong.items()}
    print(f"\nwrong: {listed(wrong)}\nthe last ones, in s after peerd's start (limit: 90): {listed(last)}")
    assert not [title for title in wrong if title.endswith(LOCAL)]
    assert max(last.values(), default=0) <= 90
    streams.expect_routed(started)


def test_no_call_fails_when_token_and_key_are_replaced(team):
    def credentials(cluster):
        """Return hashes of the token and the CA by cluster id. A failure must not print a token."""
        data = cluster.get("secret", "peerd-mirrors", SYSTEM)["data"]
        configs = {key: json.loads(b64decode(text)) for key, text in data.items() if "peerd-wake" not in key}
        return {
            key: {
                hash(config["users"][0]["user"]["token"]),
                hash(config["clusters"][0]["cluster"]["certificate-authority-data"]),
            }
            for key, config in configs.items()
        }

    def replace(cluster):
        old, peers = (
            set().union(*credentials(cluster).values()),
            {one.id for one in team.clusters} - {cluster.id}
            | credentials(cluster).keys() & {IDENTITY_MIRROR},
        )
        wish = f"peerd.io/replace-credentials={time.time()}"
        cluster.kubectl("annotate", "secret", "peerd-mirrors", wish, "--overwrite", namespace=SYSTEM)
        until(
            lambda: (now := credentials(cluster)).keys() == peers and all(map(old.isdisjoint, now.values())),
            f"{cluster} has only new credentials",
            pause=2,
        )

    with streaming(team.usual_calls()) as streams, streams.step("token and key are replaced"):
        at_once(replace, team.callers)
        (restart,) = commands("docs/platform/istio-releases.md", "Restart istiod after a cluster is removed")
        for role in ("east", "north"):
            team.run(restart.replace("kubectl", f"kubectl --context {role}"))
        at_once(lambda cluster: cluster.settle(istiod(cluster)), team.callers)
        _expect_news(team)
