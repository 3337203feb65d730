"""500 global Services, with Pods in west and north. East calls them."""

import json
import statistics
import time
from collections import Counter, defaultdict
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from tests.real import faults
from tests.real.clusters import GATEWAYS, NAMESPACE, SYSTEM, at_once, until
from tests.real.joined.streams import NAMES, in_all_ways, listed, streaming
from tests.real.joined.team import REMOTE, generated, istiod
from tests.real.with_istiod import shop

pytestmark = pytest.mark.timeout(1800)
SERVICES = [f"s{number}" for number in range(500)]
AT_THE_DOOR = SERVICES[2::71]  # a route has at most 16 rules


@pytest.fixture(scope="module", params=["off", "on"], ids=["names-off", "names-on"])
def many(team, request):
    """Create the Services while an older one is called, and wait until each name has answered."""
    east, west, north = team.clusters
    names = list(NAMES)[: 2 if request.param == "on" else 1]
    team.configure(request.param, replicas=1)  # the probes of six replicas would fill a small machine
    _limit_imports(team, "=default")
    for cluster in (west, north):
        cluster.kubectl("label", "pod", "one", "two", *(f"{name}=yes" for name in SERVICES))
    east.apply(shop.ingress(*(NAMES[name](one) for name in names for one in AT_THE_DOOR), name="many"))
    try:
        with streaming(in_all_ways(east, [REMOTE], [west], names, rate=2)) as older:
            before, began = at_once(generated, team.clusters), time.monotonic()
            create(team)
            print(f"\nthe API servers had the Services after {time.monotonic() - began:.0f} s")
            for name in names:
                _until_all_answer(east, list(map(NAMES[name], SERVICES)))
                seconds = time.monotonic() - began
                print(f"each {name} had answered after {seconds:.0f} s")
        yield SimpleNamespace(names=names, before=before, began=began, seconds=seconds, older=older)
    finally:
        remove(team)


def _limit_imports(team, change):
    """Only east imports the Services. The clusters may share one machine, and we measure east's work."""
    for cluster in (team.west, team.north):
        links = [
            cluster.link_to(other)["metadata"]["name"] for other in team.clusters if other is not cluster
        ]
        cluster.kubectl(
            "annotate", GATEWAYS, *links, f"peering.peerd.io/import-namespaces{change}", namespace=SYSTEM
        )


def create(team):
    trees = [shop.service(name, shop.EVERYWHERE | {"many": "yes"}) for name in SERVICES]
    parts = ["\n".join(map(json.dumps, trees[first::5])) for first in range(5)]

    def send(cluster):
        at_once(lambda text: cluster.kubectl("create", "--validate=false", "--filename=-", text=text), parts)

    at_once(send, team.clusters)


def remove(team):
    path = f"/api/v1/namespaces/{NAMESPACE}/services?labelSelector=many"
    at_once(lambda cluster: cluster.kubectl("delete", f"--raw={path}"), team.clusters)
    team.east.kubectl("delete", "httproute", "many")
    until(lambda: all(len(generated(one)) < 100 for one in team.clusters), "peerd has tidied up", 600, 10)
    _limit_imports(team, "-")
    team.configure()


def _until_all_answer(cluster, hosts):
    """Ask for the newest first, so that waiting costs the clusters little."""

    def is_done():
        for asked in (hosts[-5:], hosts[:-5]):
            command = "exec", "one", "--", "python3", "/programs/once.py", *(f"{host}." for host in asked)
            answers = json.loads(cluster.kubectl(*command))
            hosts[:] = [host for host in hosts if not answers.get(f"{host}.")]
            if not all(answers.values()):
                return False
        return True

    until(is_done, "all Services answer", 600, pause=2)


def _until_status_is_written(cluster):
    """So each fault meets a cluster at rest."""
    pod = cluster.pods(cluster.peerd())[0]["metadata"]["name"]
    path = f"--raw=/api/v1/namespaces/{SYSTEM}/pods/{pod}:15014/proxy/metrics"
    until(lambda: "\npeerd_writes_pending 0" in cluster.kubectl("get", path), "no write waits", 600, pause=3)


def _failed_probes(cluster, since):
    """Return the lines in which a replica says that a path does not work."""
    options = "--selector=app.kubernetes.io/name=peerd", f"--since={time.monotonic() - since:.0f}s"
    lines = cluster.kubectl("logs", *options, "--tail=-1", namespace=SYSTEM).splitlines()
    return [line for line in lines if "_probed" in line and "failing" in line]


def test_new_services_work_soon_and_cost_few_objects(team, many):
    has_names, counts = len(many.names) == 2, []

    def is_quiet():
        now = at_once(generated, team.clusters)
        news = (after - before for after, before in zip(now, many.before, strict=True))
        counts.append([Counter(name.partition("/")[0] for name in new) for new in news])
        return counts[-2:-1] == counts[-1:]

    until(is_quiet, "peerd has written all objects", 600, pause=10)
    dropped = [line for cluster in team.clusters for line in _failed_probes(cluster, many.began)]
    wrong = many.older.wrong(many.began)
    print(f"\nobjects: {counts[-1]}\nfailed probes: {len(dropped)}\nwrong calls meanwhile: {listed(wrong)}")
    for count in counts[-1]:
        assert count.total() <= (len(SERVICES) * (3 + 2) if has_names else 0)
    assert not dropped
    assert not wrong
    assert has_names or many.seconds <= 60


@pytest.mark.parametrize("has_api", [True, False], ids=["with-api", "api-away"])
def test_calls_leave_a_peer_that_is_cut_off(team, many, has_api):
    """The median of three faults counts. The peers take turns, because a repeated fault heals slowly."""
    east, west, north = team.clusters
    plans = in_all_ways(east, SERVICES, [west, north], many.names, rate=5)
    at_the_door = in_all_ways(east, AT_THE_DOOR, [west, north], many.names, rate=5)
    plans |= {title: plan for title, plan in at_the_door.items() if plan.door}
    readers = [*east.pods(east.peerd()), *east.pods(istiod(east))]
    first, second = (west, north) if has_api else (north, west)
    last = defaultdict(list)
    with streaming(plans) as streams, nullcontext() if has_api else faults.api_server_away(east, readers):
        for lost, other in ((first, second), (second, first), (first, second)):
            streams.at_rest()
            if has_api:
                _until_status_is_written(east)
            with faults.cut_off(lost, faults.VANISH, [east, other]) as fault:
                time.sleep(20)  # a call needs 5 s to fail
                seen = streams.calls(fault.began)
                if has_api and not last:
                    streams.expect_routed(fault.complete + 1)
            for title, calls in seen.items():
                assert not calls.between(fault.complete + 1).answered_by(lost), "the fault did not work"
                assert calls.between(fault.complete).answered_by(other), f"{title}: {calls}"
                last[title].append(
                    round(max((one.began - fault.began for one in calls.failed()), default=0), 1)
                )
            assert _failed_probes(east, fault.began)
            print(f"\n{lost} was cut off; the last failed calls began after (limit: 5 s): {listed(last)}")
    assert max(map(statistics.median, last.values())) <= 5
