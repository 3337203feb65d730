"""Unusual clients and clients that break the protocol, one at a time and without other faults."""

from random import Random

from peerd.limits import ACK_OVERDUE_S, WRITE_DEADLINE_S
from peerd.model.resource import ADDRESS, AUTHORIZATION, FEDERATED_SERVICE, PEER_INFO
from peerd.peering.core.messages import offer
from peerd.peering.core.session import PeerState
from peerd.transport.base import StatusCode
from tests.simulation.bad_clients import BAD_CLIENTS, visit
from tests.simulation.guarantees import LIMITS, LIVENESS, REFUSAL, STATUS
from tests.simulation.lies import LIES, TOGETHER
from tests.simulation.lying import start_lying, stop_lying
from tests.simulation.network import Host
from tests.simulation.probe import Probe
from tests.simulation.scenarios import must, scenario, until
from tests.simulation.truth import GLOBAL

_SOON = 3.0  # seconds; peerd delays a response for at most 1 s to keep the order of types
_LOOKS = 20.0  # the server checks open streams within this time, including a margin


@scenario("policies alone", "who asks for no workloads is told which policies are gone all the same")
async def _(world):
    for name in ("web", "pay"):
        world.put_policy("east", name)
    probe = Probe(world, world.replicas["east"], "policies-alone")
    await probe.ask(AUTHORIZATION)
    await world.pass_time(_SOON)
    must(LIVENESS, len(probe.responses) == 1, "a client of policies alone was not answered")
    for number, name in enumerate(("web", "pay"), 1):
        world.delete_policy("east", name)
        await world.pass_time(_SOON)
        gone = [each for response in probe.responses for each in response.removed]
        must(LIVENESS, len(gone) == number, f"a client of policies alone was told of {gone} only")
    await probe.close()


@scenario("workloads alone", "who asks for no policies is not kept waiting for them for ever")
async def _(world):
    probe = Probe(world, world.replicas["east"], "workloads-alone")
    await probe.ask(ADDRESS)
    await world.pass_time(_SOON)
    must(LIVENESS, probe.responses, "a client of workloads alone was not answered")
    await probe.close()


@scenario("stale answers", "answer nothing: not what is outstanding, and no refusal is made of them")
async def _(world):
    world.put_policy("east", "web")
    probe = Probe(world, world.replicas["east"], "stale-answers", answers=False)
    await probe.ask(AUTHORIZATION)
    await probe.ask(ADDRESS)
    await world.pass_time(_SOON)
    for type_url in (AUTHORIZATION, ADDRESS):
        await probe.ask(type_url, nonce="of-yesterday")
        await probe.ask(type_url, nonce="of-yesterday", error="shop/none: no")
    await world.pass_time(1)
    for type_url in (AUTHORIZATION, ADDRESS):
        status = probe.status(type_url)
        must(STATUS, status.outstanding == 1, f"{status.outstanding} of {type_url} outstanding, unanswered")
        must(STATUS, not status.error, f"a refusal of nothing is shown: {status.error}")
        must(STATUS, not status.acked, f"an ACK of nothing is shown: {status.acked}")
    world.scale("east", "web", 5)
    await world.pass_time(_SOON)
    must(LIMITS, len(probe.of(ADDRESS)) == 1, "workloads were sent though the last ones are not answered")
    await world.pass_time(ACK_OVERDUE_S.value + _LOOKS)
    aborted = probe.ended is not None and probe.ended.code is StatusCode.ABORTED
    must(REFUSAL, aborted, f"the stream of who answers nothing ended with {probe.ended!r}")
    await probe.close()


@scenario("one answer of two", "is for what it names, and for what came before, not for what came after")
async def _(world):
    probe = Probe(world, world.replicas["east"], "one-of-two", answers=False)
    await probe.ask(AUTHORIZATION)
    await probe.ask(ADDRESS)
    for name in ("web", "pay", "cart"):
        await world.pass_time(1)
        world.put_policy("east", name)
    await world.pass_time(1)
    policies = probe.of(AUTHORIZATION)
    assert len(policies) == 4, policies
    must(STATUS, probe.status(AUTHORIZATION).outstanding == 4, "policies do not wait for answers")
    for answered, left in ((1, 2), (3, 0)):
        await probe.ask(AUTHORIZATION, nonce=policies[answered].nonce)
        await world.pass_time(1)
        count = probe.status(AUTHORIZATION).outstanding
        must(STATUS, count == left, f"{count} outstanding after the answer to {answered + 1} of 4")
    await probe.close()


@scenario("a refusal", "is shown by name and reason, until its resource changed and that was taken")
async def _(world):
    world.put_policy("east", "web")
    probe = Probe(world, world.replicas["east"], "refuses", answers=False)
    await probe.ask(AUTHORIZATION)
    await world.pass_time(_SOON)
    (first,) = probe.of(AUTHORIZATION)
    name = first.resources[0].name
    await probe.ask(AUTHORIZATION, nonce=first.nonce, error=f"{name}: too strict; really")
    await world.pass_time(1)
    shown = probe.status(AUTHORIZATION).rejections
    must(STATUS, shown == ((name, "too strict; really"),), f"of a refusal of {name} is shown {shown}")
    world.put_policy("east", "pay")
    await world.pass_time(1)
    await probe.ask(AUTHORIZATION, nonce=probe.of(AUTHORIZATION)[-1].nonce)
    await world.pass_time(1)
    shown = probe.status(AUTHORIZATION).rejections
    must(STATUS, shown, "a refusal is forgotten before anything changed")
    await probe.close()


@scenario("who does not read", "is given up after a minute, and nobody else waits for it")
async def _(world):
    east = world.replicas["east"]
    probe = Probe(world, east, "reads-nothing", reads=False)
    world.fabric.link("east", "reads-nothing").window = 0
    await probe.ask(AUTHORIZATION)
    await probe.ask(ADDRESS)  # this response waits until the client has read the first one
    await world.pass_time(_SOON)
    machine = probe.machine
    await world.pass_time(WRITE_DEADLINE_S.value + _LOOKS)
    kept = any(each.machine is machine for each in east.peerd.ads._streams)
    must(LIMITS, not kept, f"a client that has read nothing for {WRITE_DEADLINE_S.value} s is kept")
    await probe.close()


@scenario("asked for versions", "a peer is sent nothing more until it has named them")
async def _(world):
    probe = Probe(world, world.replicas["east"], "owes-versions", peer=True)
    await probe.ask(PEER_INFO, subscribe=("*",))
    await probe.ask(FEDERATED_SERVICE, subscribe=("*",), versions=offer("another", "digest"))
    await world.pass_time(_SOON)
    asked = probe.of(FEDERATED_SERVICE)
    must(LIVENESS, len(asked) == 1, f"a peer that offers another digest got {len(asked)} answers")
    world.put_service("east", "cart", GLOBAL)
    world.scale("east", "cart", 1)
    await world.pass_time(_SOON)
    more = probe.of(FEDERATED_SERVICE) != asked
    must(REFUSAL, not more, "a peer that was asked for its versions was sent more")
    await probe.close()


@scenario("a type of tomorrow", "is answered once, with nothing, however often it is asked for")
async def _(world):
    probe = Probe(world, world.replicas["east"], "of-tomorrow")
    for _ in range(3):
        await probe.ask("type.googleapis.com/of.tomorrow")
        await world.pass_time(1)
    count = len(probe.responses)
    must(REFUSAL, count == 1, f"a type nobody knows was answered {count} times")
    await probe.close()


@scenario("bad clients", "each must be told what it did wrong, and nobody else may notice")
async def _(world):
    for number, client in enumerate(BAD_CLIENTS):
        host = Host(world.fabric, f"stranger-{number}")
        judged = await visit(client, world.replicas["east"], Random(number), host)
        must(REFUSAL, judged, f"{client.name} could not be judged")
        await world.pass_time(1)


@scenario("lies", "each must be noticed, and all is well once they are over")
async def _(world):
    east, west = world.replicas["east"], world.replicas["west"]
    for number, lies in enumerate((*TOGETHER, *((lie,) for lie in LIES if not lie.reason))):
        liar, title, began = (
            start_lying(world, lies, west, east, Random(number)),
            lies[0].title,
            world.loop.time(),
        )
        await until(world, lambda liar=liar: liar.arrived_once, 90, f"{title} arrives", step=0.1)
        await world.pass_time(3.0)
        judged = world.validators.peers.noticed(east, "west", liar)
        must(REFUSAL, judged, f"{title} could not be judged, from {began:.0f} on")
        stop_lying(world, liar, west, east)
        live = lambda: east.peer_state("west") is PeerState.LIVE  # noqa: E731
        await until(world, live, 120, f"well after {title}")
        await world.pass_time(5)


@scenario("policies", "that come, change and go while ztunnels are away are neither lost nor kept")
async def _(world):
    east = world.replicas["east"]
    for name in ("web", "pay"):
        world.put_policy("east", name)
    await world.quiesce()
    await east.stop()
    world.delete_policy("east", "web")
    world.put_policy("east", "cart")
    world.scale("east", "pay", 3)
    await east.start()
    await world.quiesce()
    connections = world.fabric.of("zt-east")
    assert connections
    for connection in connections:
        connection.drop()
    world.delete_policy("east", "pay")
