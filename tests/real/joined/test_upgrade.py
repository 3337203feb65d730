"""From the last release to this checkout, and back."""

import re
import time
from contextlib import ExitStack

import pytest

from tests.real import sample
from tests.real.clusters import SYSTEM, at_once, until
from tests.real.empty import helm
from tests.real.joined import many
from tests.real.joined.later import expect_new_service
from tests.real.joined.streams import DENIED, Stream, contexts, streaming
from tests.real.joined.subsets import VERSIONED, expect_v1_of, routed_to_v1
from tests.real.joined.team import REMOTE, SERVERS, generated
from tests.real.joined.waypoints import applied_in, guarded, waypoints
from tests.real.operators import LAST, LAST_IMAGE, NEW_IMAGE, ROLES
from tests.real.with_istiod import shop

PAGE = "docs/platform/upgrade.md"
JOIN = f"peerd join --contexts {','.join(ROLES)}"


def _join_with(team, commit, image, folder):
    """Join with the command and the charts of an earlier release."""
    team.operator.unpack(commit, folder)
    team.run(f"{JOIN} --image {image} --set-istiod-flags --values small.yaml <<< y", folder)
    at_once(lambda cluster: cluster.settle_on(image), team.clusters)


def _roll_back(cluster):
    helm(cluster, "rollback", "peerd", f"--namespace={SYSTEM}")
    cluster.settle_on(LAST_IMAGE)


@pytest.mark.skipif(not LAST_IMAGE, reason=f"needs LAST_IMAGE, the image of commit {LAST}")
def test_from_the_last_release_and_back(apart, tmp_path):
    """West goes back first, so the two releases also meet as peers."""
    east, west, north = apart.clusters
    _join_with(apart, LAST, LAST_IMAGE, tmp_path)
    allowed = Stream(east, [shop.ordinary("kept")], {f"{west} passed"}, rate=2)
    plans = apart.usual_calls(rate=1.5) | {
        "a global name that nobody asked for": Stream(east, [sample.host(REMOTE)], contexts(west), rate=2),
        "a waypoint": allowed,
        "its DENY": allowed._replace(path="/admin", answers={DENIED}),
        "weights": Stream(east, [shop.ordinary("weighted")], contexts(east, west), rate=2),
        "a subset": Stream(east, [shop.ordinary(VERSIONED)], {f"{east} v1", f"{west} v1"}, rate=3),
    }
    weighted = shop.service("weighted", shop.EVERYWHERE, SERVERS)
    weighted["metadata"]["annotations"] = {"peering.peerd.io/weights": "east=60,west=40"}
    with (
        waypoints([east, west]),
        routed_to_v1(east, west),
        applied_in([east, west], weighted),
        west.applied(*guarded("kept")),
        east.applied(shop.service("kept", shop.EVERYWHERE)),
        streaming(plans) as streams,
    ):
        with streams.step("the upgrade"):
            apart.run(f"{JOIN} --image {NEW_IMAGE} --no-link-joined <<< y")
            at_once(lambda cluster: cluster.settle_on(NEW_IMAGE), apart.clusters)
            expect_new_service(apart)
            expect_new_service(apart, sample.host)  # istiod must still tell ztunnels of new ServiceEntries
            expect_v1_of(east, east, west)
            assert _has_entries(east, "autogenlocal")
        for clusters in ([west], [east, north]):
            with streams.step(f"the way back in {clusters}"):
                at_once(_roll_back, clusters)
                expect_new_service(apart)
                expect_v1_of(east, east, west)


@pytest.mark.skipif(not LAST_IMAGE, reason=f"needs LAST_IMAGE, the image of commit {LAST}")
def test_with_500_services_behind_waypoints(apart, tmp_path):
    """Here the known races of ztunnel count too."""
    east, west, north = apart.clusters
    _join_with(apart, LAST, LAST_IMAGE, tmp_path)
    hosts = list(map(shop.ordinary, many.SERVICES))
    with many.own_accounts(apart), waypoints(apart.clusters), ExitStack() as undo:
        undo.callback(many.delete, apart)
        many.create(apart, shop.EVERYWHERE | shop.BEHIND_WAYPOINT)
        many.until_all_answer(east, hosts)
        at_once(many.until_at_rest, apart.clusters)
        with streaming({"all": Stream(east, hosts, contexts(west, north), rate=15)}) as streams:
            began = time.monotonic()
            apart.run(f"{JOIN} --image {NEW_IMAGE} --no-link-joined <<< y")
            at_once(lambda cluster: cluster.settle_on(NEW_IMAGE), apart.clusters)
            print(f"\nthe upgrade took {time.monotonic() - began:.0f} s")
            at_once(many.until_at_rest, apart.clusters)
            until(lambda: len(streams.calls(began)["all"]) >= 3_000, "3,000 calls were made", 300, pause=5)
            calls = streams.calls(began)["all"]
        evicted = [
            event["involvedObject"]["name"]
            for cluster in apart.clusters
            for event in cluster.items("event", "--all-namespaces", "--field-selector=reason=Preempted")
        ]
    print(f"{len(calls)} calls; failed: {calls.failed()}; evicted Pods: {evicted}")
    assert calls.answering() == contexts(west, north)
    assert len(calls.failed()) <= len(calls) * 5 / 3_000


def _has_entries(cluster, prefix):
    return any(f"/{prefix}." in name for name in generated(cluster, "workloadentries"))


def test_a_new_image_changes_only_the_image(team):
    plan = team.run(f"{JOIN} --image registry.example.com/peerd:next --dry-run")
    assert re.findall(r"^ +\d+\. .*?: (\w+)", plan, re.MULTILINE) == ["Upgrade", "Wait"]
    assert set(re.findall(r"(\S+)\.\w+: .* -> ", plan)) == {"peerd.image"}
