"""Probes of workloads in virtual time: which services lose their calls, how soon, and at what cost."""

import asyncio
from random import Random

import pytest

from peerd.limits import PROBE_CONNECTIONS, PROBED_PEERS, PROBED_SERVICES, hits
from peerd.model.routing import Health, ProbedLink
from peerd.status.gateway_conditions import Path
from tests.unit.probes.virtual import REFUSE, VANISH, WEST, A, B, path, with_rig

STRANGER = ("spiffe://cluster.local/ns/x/sa/y",)


async def with_services(rig, namespaces, each=1):
    await rig.watch(path())
    names = [f"team-{n}/s{k}" for n in range(namespaces) for k in range(each)]
    rig.add_services(*names)
    await asyncio.sleep(20)
    assert rig.faults == {}
    return names


# -- through a gateway ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("fault", [REFUSE, VANISH, STRANGER])
@with_rig
async def test_a_broken_service_loses_only_its_own_calls_and_gets_them_back(rig, fault):
    broken, *_ = await with_services(rig, 4, 10)
    rig.workloads[broken] = [fault]
    assert await rig.seconds_until(lambda: rig.faults) < 9
    await asyncio.sleep(20)
    assert (rig.ever_faulty, rig.path) == ({broken}, Path.REACHED)
    rig.workloads.clear()
    assert 15 < await rig.seconds_until(lambda: not rig.faults) < 26


@pytest.mark.parametrize(("namespaces", "each"), [(1, 1), (1, 500), (25, 20), (500, 1)])
@with_rig
async def test_if_nothing_behind_a_gateway_answers_all_its_services_lose_their_calls(rig, namespaces, each):
    names = await with_services(rig, namespaces, each)
    rig.workloads = {name: [VANISH] for name in names}
    assert await rig.seconds_until(lambda: len(rig.faults) == len(names)) < 9
    assert rig.path is Path.WORKLOADS_UNREACHABLE
    await asyncio.sleep(20)
    rig.workloads.clear()
    assert await rig.seconds_until(lambda: not rig.faults) < 45


@pytest.mark.parametrize("fault", [REFUSE, VANISH])
@with_rig
async def test_a_tenant_with_most_services_and_namespaces_cannot_drop_the_cluster(rig, fault):
    names = await with_services(rig, 19, 30)
    rig.add_services("other/web", "other/db")
    rig.workloads = {name: [fault] for name in names}
    await asyncio.sleep(60)
    assert rig.ever_faulty
    assert rig.ever_faulty <= set(names)
    rig.workloads["other/db"] = [REFUSE]
    assert await rig.seconds_until(lambda: "other/db" in rig.faults) < 120


@with_rig
async def test_a_new_service_does_not_wait_because_the_only_other_one_is_broken(rig):
    (broken,) = await with_services(rig, 1)
    rig.workloads[broken] = [REFUSE]
    await asyncio.sleep(20)
    rig.add_services("other/web")
    assert await rig.seconds_until(lambda: set(rig.faults) == {broken}) < 6


@pytest.mark.parametrize("fault", [REFUSE, VANISH, STRANGER])
@with_rig
async def test_one_bad_pod_of_two_drops_nothing(rig, fault):
    (name,) = await with_services(rig, 1)
    rig.workloads[name] = [fault, None]
    await asyncio.sleep(300)
    assert rig.ever_faulty == set()


@with_rig
async def test_services_that_come_and_go_are_reported_only_if_they_change_a_result(rig):
    broken, other = await with_services(rig, 2)
    rig.workloads[broken] = [REFUSE]
    await rig.seconds_until(lambda: rig.faults)
    rig.changed.clear()
    rig.add_services("shop/web")
    assert rig.changed == []
    rig.prober.workloads([((str(WEST), broken), None)], ())
    assert rig.faults == {}

    rig.workloads = {other: [REFUSE], "shop/web": [REFUSE]}
    await rig.seconds_until(lambda: rig.path is Path.WORKLOADS_UNREACHABLE)
    rig.add_services("shop/late")
    assert "shop/late" in rig.faults


@with_rig
async def test_a_port_without_pods_drops_nothing(rig):
    await rig.watch(path())
    rig.add_services("shop/web", ports=(79, 80))
    await asyncio.sleep(60)
    assert rig.ever_faulty == set()
    assert rig.tunnels.count("shop/web:79") == 1


@pytest.mark.parametrize("dead", ["shop/plain", "shop/guarded"])
@with_rig
async def test_waypoints_and_pods_do_not_speak_for_each_other(rig, dead):
    await rig.watch(path())
    for name in ("shop/plain", "shop/guarded"):
        rig.add_services(*(f"{name}{n}" for n in range(500)), has_waypoint=name == "shop/guarded")
    await asyncio.sleep(10)
    rig.workloads = {f"{dead}{n}": [REFUSE] for n in range(500)}
    await asyncio.sleep(9)
    assert rig.ever_faulty == set(rig.workloads)


@with_rig
async def test_no_tunnel_is_opened_to_a_peer_that_no_other_cluster_can_replace(rig):
    await rig.watch(path())
    rig.add_services("shop/web", is_shared=False)
    await asyncio.sleep(20)
    assert rig.tunnels == []
    rig.add_services("shop/web")
    await rig.seconds_until(lambda: rig.tunnels)
    rig.prober.workloads([((str(WEST), "shop/web"), None)], ())
    rig.tunnels.clear()
    await asyncio.sleep(20)
    assert (rig.tunnels, rig.results.targets, rig.results.groups) == ([], {}, {})


@pytest.mark.parametrize("fault", [REFUSE, VANISH])
@with_rig
async def test_a_fault_of_the_gateway_does_not_count_against_workloads(rig, fault):
    await with_services(rig, 3)
    rig.answers[A] = fault
    await asyncio.sleep(30)
    assert (rig.ever_faulty, rig.path) == (set(), Path.UNREACHABLE)


@with_rig
async def test_a_gateway_that_greets_but_ends_every_tunnel_loses_its_calls_until_it_takes_one(rig):
    await with_services(rig, 3)
    rig.tunnel_fault = REFUSE
    assert await rig.seconds_until(lambda: len(rig.faults) == 3) < 14
    await asyncio.sleep(60)
    assert rig.path is Path.WORKLOADS_UNREACHABLE
    rig.tunnel_fault = ()
    assert await rig.seconds_until(lambda: not rig.faults) < 25


@pytest.mark.parametrize("fault", [(), VANISH])
@with_rig
async def test_a_new_peerd_starts_from_the_status_but_does_not_keep_it(rig, fault):
    rig.tunnel_fault = fault
    rig.prober.links([(str(WEST), ProbedLink(was_silent=True))])
    rig.prober.gateways([path()])
    rig.add_services("shop/web")
    assert rig.faults == {"shop/web": Health.FAILING}
    assert await rig.seconds_until(lambda: not rig.faults) < (15 if fault else 1)


@with_rig
async def test_delay_and_loss_drop_nothing(rig):
    """A round trip takes 400 ms. A lost packet costs a second, and a handshake has six packets."""
    await with_services(rig, 5)
    random = Random(1)
    rig.delay = lambda: 0.8 + sum(random.random() < 0.01 for _ in range(6))
    rig.changed.clear()
    await asyncio.sleep(600)
    assert rig.changed == []


@with_rig
async def test_an_overloaded_gateway_or_peerd_does_not_count_against_workloads(rig):
    await with_services(rig, 5)
    rig.delay = lambda: 2.4
    rig.keeps_connections = False
    await asyncio.sleep(60)
    assert rig.ever_faulty == set()


@with_rig
async def test_probes_slow_down_if_cpu_time_is_short(rig):
    """There is time for ten handshakes a second. Retries on top of a growing queue would drop the cluster."""
    await with_services(rig, 10, 50)
    free_at = 0.0

    def queued():
        nonlocal free_at
        free_at = max(free_at, rig.now()) + 0.1
        return free_at - rig.now()

    rig.delay = queued
    rig.changed.clear()
    await asyncio.sleep(60)
    assert rig.changed == []


@with_rig
async def test_the_cost_of_many_peers_with_broken_services_has_a_limit(rig):
    limits = PROBED_PEERS, PROBED_SERVICES, PROBE_CONNECTIONS
    before = list(map(hits, limits))
    await rig.watch(*(path(B, name=f"g{number}") for number in range(40)))
    names = [f"team-{n}/web" for n in range(40)]
    for number in range(40):
        rig.add_services(*names, link=f"istio-eastwest/g{number}")
    await asyncio.sleep(20)
    rig.tunnels.clear()
    await asyncio.sleep(10)
    assert len(rig.tunnels) <= 11 * (PROBED_PEERS.value + PROBED_SERVICES.value)
    rig.workloads = {name: [REFUSE] for name in names}
    rig.tunnels.clear()
    await asyncio.sleep(60)
    steady = PROBED_SERVICES.value + 3 * PROBED_PEERS.value + 2 * PROBE_CONNECTIONS.value
    assert len(rig.tunnels) < 1_000 + 60 * steady
    assert all(hits(limit) > count for limit, count in zip(limits, before, strict=True))


@pytest.mark.parametrize("older", [0, 1])
@with_rig
async def test_services_that_the_peers_proxies_do_not_know_yet_count_against_nobody(rig, older):
    await with_services(rig, older)
    names = [f"new-{n % 5}/s{n}" for n in range(500)]
    rig.workloads = {name: [REFUSE] for name in names}
    rig.add_services(*names)
    await asyncio.sleep(25)
    assert rig.ever_faulty == set()
    rig.workloads = {names[0]: [REFUSE]}
    await asyncio.sleep(70)
    assert rig.ever_faulty == {names[0]}


@with_rig
async def test_new_services_neither_hide_dead_workloads_nor_hasten_their_return(rig):
    names, new = await with_services(rig, 3), [f"new-{n}/web" for n in range(100)]
    rig.add_services(*new)
    rig.workloads = {name: [VANISH] for name in (*names, *new, "shop/late")}
    assert await rig.seconds_until(lambda: rig.path is Path.WORKLOADS_UNREACHABLE) < 9
    await asyncio.sleep(10)
    rig.add_services("shop/late")
    rig.workloads = {name: [VANISH] for name in (*new, "shop/late")}
    assert await rig.seconds_until(lambda: rig.path is Path.REACHED) > 15


@with_rig
async def test_a_new_peerd_finds_dead_workloads_at_once(rig):
    rig.workloads["shop/web"] = [VANISH]
    await rig.watch(path())
    rig.add_services("shop/web")
    assert await rig.seconds_until(lambda: rig.faults) < 9


# -- if the peer names suspects ------------------------------------------------------------------------------


async def with_reports(rig, namespaces, size):
    rig.prober.links([(str(WEST), ProbedLink(names_suspects=True))])
    return await with_services(rig, namespaces, size)


@with_rig
async def test_among_thousands_at_rest_a_suspect_is_probed_at_once_and_until_it_works(rig):
    *_, innocent, broken = await with_reports(rig, 50, 100)
    rig.tunnels.clear()
    await asyncio.sleep(60)
    assert len(rig.tunnels) <= 32
    rig.workloads[broken] = [VANISH]
    rig.add_services(innocent, broken, is_suspect=True)
    assert await rig.seconds_until(lambda: rig.faults) < 5
    rig.add_services(innocent, broken)  # the calls have left, so no tunnel fails
    await asyncio.sleep(60)
    assert rig.ever_faulty == set(rig.faults) == {broken}
    rig.workloads.clear()
    assert await rig.seconds_until(lambda: not rig.faults) < 26


@with_rig
async def test_a_tenants_suspects_do_not_delay_those_of_another(rig):
    names = await with_reports(rig, 2, 500)
    rig.add_services(*names[:500], is_suspect=True)
    rig.workloads[names[-1]] = [VANISH]
    rig.add_services(names[-1], is_suspect=True)
    assert await rig.seconds_until(lambda: rig.faults) < 6


@pytest.mark.parametrize("namespaces", [20, 35, 500])
@with_rig
async def test_dead_workloads_are_found_without_any_report(rig, namespaces):
    names = await with_reports(rig, namespaces, 1)
    rig.workloads = {name: [VANISH] for name in names}
    assert await rig.seconds_until(lambda: len(rig.faults) == len(names)) < 9


@pytest.mark.parametrize(("goes_on", "seconds"), [(True, 170), (False, 9)])
@with_rig
async def test_an_unreported_fault_is_found_in_the_end_and_soon_if_reports_end(rig, goes_on, seconds):
    *_, broken = await with_reports(rig, 1, 40)
    rig.workloads[broken] = [STRANGER]
    rig.prober.links([(str(WEST), ProbedLink(names_suspects=goes_on))])
    assert await rig.seconds_until(lambda: rig.faults) < seconds


# -- on our own network --------------------------------------------------------------------------------------


@pytest.mark.parametrize("service", ["legacy/vm", "shop/vm", "shop/web"])
@with_rig
async def test_a_machine_does_not_answer_for_dead_pods(rig, service):
    rig.add_pod(1, service, kind="WorkloadEntry")
    await asyncio.sleep(5)
    pod = rig.add_pod(2, "shop/web")
    await asyncio.sleep(5)
    rig.answers[pod] = REFUSE
    await asyncio.sleep(4)
    assert rig.faults == {"shop/web": Health.FAILING}


@pytest.mark.parametrize("closed", [3, 100])
@with_rig
async def test_closed_namespaces_do_not_drop_a_healthy_cluster(rig, closed):
    for number in range(closed):
        rig.add_pod(number, f"closed-{number}/web", VANISH)
    first, second = rig.add_pod(200, "open/web"), rig.add_pod(201, "open/web")
    await asyncio.sleep(40)
    assert second not in rig.asked, "probes stay with a Pod that answers"
    rig.answers[first] = VANISH
    await asyncio.sleep(40)
    assert "open/web" not in rig.ever_faulty
    assert rig.results.flat_facts("flat").path is Path.SAME_NETWORK


@pytest.mark.parametrize(("namespaces", "others"), [(1, Health.GOOD), (2, Health.FAILING)])
@with_rig
async def test_endpoints_that_cannot_be_probed_follow_only_several_namespaces(rig, namespaces, others):
    pods = [rig.add_pod(number, f"team-{number}/web") for number in range(namespaces)]
    await asyncio.sleep(10)
    rig.answers = dict.fromkeys(pods, VANISH)
    assert await rig.seconds_until(lambda: rig.results.flat_facts("flat").path is Path.UNREACHABLE) < 8
    assert rig.results.probed().pods is others
    rig.prober.workloads((), [((str(WEST), uid), None) for uid in rig.results.endpoints])
    assert rig.results.probed() is None


@with_rig
async def test_on_our_network_the_gateway_counts_while_endpoints_lead_through_it(rig):
    rig.answers[A] = REFUSE
    await rig.watch(path())
    assert rig.results.flat_facts("flat").path is Path.SAME_NETWORK
    rig.prober.links([(str(WEST), ProbedLink(needs_gateway=True))])
    assert rig.results.flat_facts("flat").path is Path.GATEWAY_NEEDED
    del rig.answers[A]
    await rig.seconds_until(lambda: rig.results.flat_facts("flat").path is Path.REACHED)
