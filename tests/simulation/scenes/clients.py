"""Unusual clients and clients that break the protocol, one at a time and without other faults."""

from random import Random

from peerd.limits import ACK_OVERDUE_S, WRITE_DEADLINE_S
from peerd.model.federation import PeerState
from peerd.model.resource import ADDRESS, AUTHORIZATION, FEDERATED_SERVICE, PEER_INFO
from peerd.peering.core.messages import offer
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
_LOOKS = 20.0  # seconds; longer than the interval at which the server checks its open streams


@scenario(
    "subscribes only to policies", "a client that subscribes only to policies still receives their removals"
)
async def _(world):
    for name in ("web", "pay"):
        world.put_policy("east", name)
    probe = Probe(world, world.replicas["east"], "policies-alone")
    await probe.ask(AUTHORIZATION)
    await world.pass_time(_SOON)
    must(LIVENESS, len(probe.responses) == 1, "a client that subscribes only to policies got no response")
    for number, name in enumerate(("web", "pay"), 1):
        world.delete_policy("east", name)
        await world.pass_time(_SOON)
        gone = [each for response in probe.responses for each in response.removed]
        must(LIVENESS, len(gone) == number, f"expected {number} policy removals, but the client got {gone}")
    await probe.close()


@scenario(
    "subscribes only to workloads", "a client that subscribes only to workloads does not wait for policies"
)
async def _(world):
    probe = Probe(world, world.replicas["east"], "workloads-alone")
    await probe.ask(ADDRESS)
    await world.pass_time(_SOON)
    must(LIVENESS, probe.responses, "a client that subscribes only to workloads got no response")
    await probe.close()


@scenario("stale ACK", "peerd ignores an ACK or NACK with an unknown nonce")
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
        status, due = probe.status(type_url), probe.outstanding(type_url)
        must(STATUS, due == 1, f"{due} ACKs are due for {type_url}, not 1")
        must(STATUS, not status.error, f"a NACK with an unknown nonce was recorded: {status.error}")
        must(STATUS, not status.acked, f"an ACK with an unknown nonce was recorded: {status.acked}")
    world.scale("east", "web", 5)
    await world.pass_time(_SOON)
    must(LIMITS, len(probe.of(ADDRESS)) == 1, "more workloads were sent before the client sent an ACK")
    await world.pass_time(ACK_OVERDUE_S.value + _LOOKS)
    aborted = probe.ended is not None and probe.ended.code is StatusCode.ABORTED
    must(REFUSAL, aborted, f"a stream without ACKs must end with ABORTED, but got {probe.ended!r}")
    await probe.close()


@scenario("one ACK for two responses", "an ACK covers its own response and earlier ones, but not later ones")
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
    must(STATUS, probe.outstanding(AUTHORIZATION) == 4, "all 4 responses must await an ACK")
    for answered, left in ((1, 2), (3, 0)):
        await probe.ask(AUTHORIZATION, nonce=policies[answered].nonce)
        await world.pass_time(1)
        count = probe.outstanding(AUTHORIZATION)
        must(STATUS, count == left, f"{count} responses await an ACK after the ACK of number {answered + 1}")
    await probe.close()


@scenario(
    "client sends a NACK", "the status shows a NACK's resource and reason until a new version is accepted"
)
async def _(world):
    world.put_policy("east", "web")
    probe = Probe(world, world.replicas["east"], "refuses", answers=False)
    await probe.ask(AUTHORIZATION)
    await world.pass_time(_SOON)
    (first,) = probe.of(AUTHORIZATION)
    name = first.resources[0].name
    await probe.ask(AUTHORIZATION, nonce=first.nonce, error=f"{name}: too strict; really")
    await world.pass_time(1)
    shown = probe.status(AUTHORIZATION).rejected
    must(STATUS, shown == ((name, "too strict; really"),), f"the NACK of {name} is shown as {shown}")
    world.put_policy("east", "pay")
    await world.pass_time(1)
    await probe.ask(AUTHORIZATION, nonce=probe.of(AUTHORIZATION)[-1].nonce)
    await world.pass_time(1)
    shown = probe.status(AUTHORIZATION).rejected
    must(STATUS, shown, "a NACK was forgotten although the rejected resource did not change")
    await probe.close()


@scenario(
    "client does not read", "a client that does not read is dropped after a minute and delays no others"
)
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
    must(LIMITS, not kept, f"a client is still connected after {WRITE_DEADLINE_S.value} s without reading")
    await probe.close()


@scenario("asked for versions", "a peer that is asked for its versions gets nothing more until it sends them")
async def _(world):
    world.admit_everybody("east")
    await world.pass_time(_SOON)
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
    must(REFUSAL, not more, "a peer got another response before it sent its versions")
    await probe.close()


@scenario("unknown type", "repeated requests for an unknown type get only one empty response")
async def _(world):
    probe = Probe(world, world.replicas["east"], "of-tomorrow")
    for _ in range(3):
        await probe.ask("type.googleapis.com/of.tomorrow")
        await world.pass_time(1)
    count = len(probe.responses)
    must(REFUSAL, count == 1, f"requests for an unknown type got {count} responses instead of 1")
    await probe.close()


@scenario("bad clients", "each bad client gets the expected status, and other clients are not affected")
async def _(world):
    world.admit_everybody("east")
    await world.pass_time(_SOON)
    for number, client in enumerate(BAD_CLIENTS):
        host = Host(world.fabric, f"stranger-{number}")
        judged = await visit(client, world.replicas["east"], Random(number), host)
        must(REFUSAL, judged, f"{client.name} could not be checked: the replica was disturbed")
        await world.pass_time(1)


@scenario("lies", "peerd notices each lie of a peer, and recovers when the lies stop")
async def _(world):
    east, west = world.replicas["east"], world.replicas["west"]
    for number, lies in enumerate((*TOGETHER, *((lie,) for lie in LIES if not lie.reason))):
        liar, title, began = (
            start_lying(world, lies, west, east, Random(number)),
            lies[0].title,
            world.loop.time(),
        )
        await until(world, lambda liar=liar: liar.arrived_once, 90, f"this lie arrives: {title}", step=0.1)
        await world.pass_time(3.0)
        judged = world.validators.peers.noticed(east, "west", liar)
        must(REFUSAL, judged, f"the lie from {began:.0f} s could not be checked: {title}")
        stop_lying(world, liar, west, east)
        live = lambda: east.peer_state("west") is PeerState.LIVE  # noqa: E731
        await until(world, live, 120, f"west is live again after this lie: {title}")
        await world.pass_time(5)


@scenario("policies", "ztunnels receive the policy changes that happened while they were disconnected")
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
