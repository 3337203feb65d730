"""With a local hop in east, the loss of a cluster costs no new connection, and hangs no open one."""

import time
from contextlib import contextmanager

import pytest

from peerd.model.keys import LOCAL_HOP
from tests.real import faults, sample, test_rollouts
from tests.real.calls import calling
from tests.real.clusters import GATEWAYS, conditions, until
from tests.real.pods import pod_spec, running


def _set_hop(cluster, value):
    """Annotate the gateway, and wait until its Pods are replaced. An empty *value* removes the annotation."""

    def has_port():
        ports = cluster.gateways()[0]["spec"]["template"]["spec"]["containers"][0]["ports"]
        return any(port["name"] == "hop" for port in ports)

    (gateway,) = cluster.gateways()
    meta, change = gateway["metadata"], f"{LOCAL_HOP}={value}" if value else f"{LOCAL_HOP}-"
    cluster.kubectl("annotate", "--overwrite", GATEWAYS, meta["name"], change, namespace=meta["namespace"])
    until(lambda: has_port() == bool(value), "peerd has changed the gateway's Deployment")
    cluster.settle(gateway)


def _switch(mesh, value):
    with calling(mesh.east, sample.SHARED, [mesh.west, mesh.north]) as caller:
        _set_hop(mesh.east, value)
    print(f"\nwhile the hop was turned {'on' if value else 'off'}: {caller.calls()}")
    return caller.calls().failed()


@pytest.fixture(scope="module")
def with_hop(mesh):
    """No call may fail while the hop is turned on or off."""
    try:
        failed = _switch(mesh, "true")
        yield mesh
        assert not failed + _switch(mesh, "")
    finally:
        _set_hop(mesh.east, "")


@contextmanager
def _holding(cluster):
    """Keep ten connections to west open. Yield a function that returns when they ended, once all have."""
    with running(cluster, pod_spec("hold")) as program:
        program.order(300, host=sample.host(sample.ONLY_WEST))
        program.first_line()
        yield lambda: len(program.lines) > 10 and [program.our_time(e["ended"]) for e in program.lines[1:]]


def _lose_west(mesh, verdict):
    """Return the new calls, and how long the last open connection hung."""
    east, west, north = mesh
    with (
        calling(east, sample.SHARED, [west, north]) as caller,
        _holding(east) as ends,
        faults.cut_off(west, verdict, [east, north]) as fault,
    ):
        time.sleep(10)
        ended = until(ends, "the open connections have ended", 60)
    calls, hung = caller.calls(), max(ended) - fault.began
    print(f"\n{calls}\nthe slowest took {max(call.seconds for call in calls):.2f} s")
    print(f"open connections ended {min(ended) - fault.began:.2f} to {hung:.2f} s after the fault")
    assert min(ended) > fault.began
    assert not calls.between(fault.complete + 0.5, fault.repaired).answered_by(west), "the fault did not work"
    return calls, hung


def test_without_the_hop_open_connections_hang_for_up_to_30_seconds(mesh):
    assert 19 < _lose_west(mesh, faults.VANISH)[1] < 31


@pytest.mark.parametrize("verdict", [faults.VANISH, faults.REFUSE], ids=["vanish", "refused"])
def test_no_call_fails_when_west_is_cut_off(with_hop, verdict):
    calls, hung = _lose_west(with_hop, verdict)
    assert not calls.failed()
    assert max(call.seconds for call in calls) <= 4
    assert hung <= 4


def test_calls_links_and_probes_work_if_only_gateways_may_leave_the_cluster(with_hop):
    east, west, north = with_hop
    with calling(east, sample.SHARED, [west, north]) as caller:
        pods = [*east.pods(east.peerd()), *east.items("pod", "--field-selector=status.phase=Running")]
        with faults.kept_in(east, pods, [west, north]):
            time.sleep(20)
            states = [each for other in (west, north) for each in conditions(east.link_to(other)).values()]
    print(f"\n{caller.calls()}")
    assert not caller.calls().failed()
    assert {each["status"] for each in states if "Peer" in each["type"]} == {"True"}, states


@pytest.mark.parametrize("part", test_rollouts.WORKLOADS)
def test_no_call_fails_during_a_rollout_with_the_hop(with_hop, part):
    test_rollouts.test_no_call_fails_during_a_rollout(with_hop, part)
