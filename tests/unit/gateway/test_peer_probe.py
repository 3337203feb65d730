"""Probes of peers' gateways: the identity that answers, the rate of probes, and their results."""

import asyncio
import random
from collections import defaultdict

import pytest

from peerd.gateway.peer_probe import GatewayProbes, ProbeError, tls_probe
from peerd.limits import PROBES, hits
from peerd.model.address import GatewayAddress, NetworkAddress, parse_ip
from peerd.model.federation import Answers, NetworkGateway
from peerd.model.kube.meta import ObjectKey
from peerd.peering.targets import resolver_of_announced
from peerd.publish.gateway_conditions import Path
from peerd.transport.tls import FixedTls, server_context
from tests.support.mesh_certs import Authority
from tests.support.stepping import SteppedTime

WEST = ObjectKey("istio-eastwest", "west")
OWN = defaultdict(str, {b"\x0a\x00\x00\x01": "a Pod", parse_ip("::ffff:127.0.0.1"): "a Pod"})
IDENTITY = "spiffe://cluster.local/ns/istio-eastwest/sa/eastwest"


def way(
    value="192.0.2.1", *, account="eastwest", name="west", domain="", port=15008, announced=False, spare=False
):
    gateway = NetworkGateway(
        network="west-net",
        address=GatewayAddress(NetworkAddress("west-net", b"\xc0\x00\x02\x01"), port),
        namespace="istio-eastwest",
        service_account=account,
        trust_domain=domain,
        gateway=ObjectKey("istio-eastwest", name),
        value=value,
        address_from_peer=announced,
        spare=spare,
    )
    return ("istio-eastwest", name, f"{value}:{port}"), gateway


class Rig:
    def __init__(self):
        self.clock = SteppedTime()
        self.asked = []
        self.changed = []
        self.answers = {}  # for each address: the URIs in its certificate, or the reason why it fails
        self.names = {}  # DNS answers for the host names that the peer sends
        self.probes = GatewayProbes(
            self._probe,
            clock=self.clock,
            source=random.Random(1),
            resolve_announced=resolver_of_announced(self._resolve, OWN.__getitem__),
            changed=self.changed.append,
        )

    async def _resolve(self, host):
        return self.names.get(host, [host])

    async def _probe(self, host, port):
        self.asked.append((host, port))
        answer = self.answers.get(host, (IDENTITY,))
        if isinstance(answer, str):
            raise ProbeError(answer)
        return answer

    async def run(self, seconds):
        for _ in range(seconds):
            self.probes.start_due()
            await self.clock.settle()
            await self.clock.advance(1)

    async def until(self, condition, seconds):
        for _ in range(seconds):
            if condition():
                return
            await self.run(1)
        assert condition()

    @property
    def path(self):
        return self.probes.facts(WEST).path


@pytest.fixture
def rig():
    return Rig()


async def test_a_gateway_with_the_expected_identity_counts_as_reached(rig):
    assert rig.path is Path.UNKNOWN
    rig.probes.ways([way()])
    assert rig.path is Path.PROBING
    await rig.run(1)
    assert rig.path is Path.REACHED
    assert rig.probes.facts(WEST).message == f"192.0.2.1:15008 answers as {IDENTITY}"
    rig.changed.clear()
    await rig.run(100)
    assert 4 <= len(rig.asked) <= 5
    assert rig.changed == []


async def test_another_identity_is_not_reached(rig):
    """ztunnels would refuse the gateway, too."""
    rig.answers["192.0.2.1"] = ("spiffe://cluster.local/ns/x/sa/y",)
    rig.probes.ways([way()])
    await rig.run(1)
    assert rig.path is Path.UNREACHABLE
    text = rig.probes.facts(WEST).message
    assert text == f"192.0.2.1:15008: its certificate names spiffe://cluster.local/ns/x/sa/y, not {IDENTITY}"


async def test_the_trust_domain_of_the_annotation_is_demanded(rig):
    rig.probes.ways([way(domain="west.local", account="gw")])
    await rig.run(1)
    assert "not spiffe://west.local/ns/istio-eastwest/sa/gw" in rig.probes.facts(WEST).message
    rig.probes.ways([way()])
    assert rig.path is Path.PROBING
    await rig.run(1)
    assert rig.path is Path.REACHED


async def test_two_lost_probes_in_a_row_count_and_one_does_not(rig):
    rig.probes.ways([way()])
    await rig.run(1)
    rig.answers["192.0.2.1"] = "no answer within 5 s"
    seen = []
    for _ in range(60):
        await rig.run(1)
        seen.append((len(rig.asked), rig.path))
    assert (2, Path.REACHED) in seen
    assert (2, Path.UNREACHABLE) not in seen
    assert rig.path is Path.UNREACHABLE
    assert rig.probes.facts(WEST).message == "192.0.2.1:15008: no answer within 5 s"
    del rig.answers["192.0.2.1"]
    await rig.run(35)
    assert rig.path is Path.REACHED


async def test_one_address_of_several_is_enough(rig):
    rig.answers["192.0.2.2"] = "connection refused"
    rig.probes.ways([way(), way("192.0.2.2")])
    await rig.run(1)
    assert rig.path is Path.REACHED
    assert rig.probes.facts(WEST).message.endswith("; 192.0.2.2:15008: connection refused")
    rig.probes.ways([(way()[0], None)])
    assert rig.path is Path.UNREACHABLE
    rig.probes.ways([(way("192.0.2.2")[0], None)])
    assert rig.path is Path.UNKNOWN
    await rig.run(60)
    assert len(rig.asked) == 2


async def test_an_address_is_silent_if_another_one_answers_between_its_failures(rig):
    """Within seconds, ztunnels can use the address that answers. Later the silent address is tried again."""
    rig.probes.ways([way(), way("192.0.2.9", announced=True, spare=True)])
    await rig.run(1)
    old, new = ("192.0.2.1", 15008), ("192.0.2.9", 15008)
    assert rig.probes.answers(WEST) == Answers((old, new), ())
    rig.answers["192.0.2.1"] = "connection refused"
    await rig.until(lambda: rig.probes.answers(WEST) == Answers((new,), (old,)), 45)
    assert rig.path is Path.UNREACHABLE, "a spare address does not count as a path"
    del rig.answers["192.0.2.1"]
    await rig.run(60)
    assert rig.path is Path.REACHED
    assert rig.probes.answers(WEST) == Answers((new,), (old,)), "the old address may fail again"
    await rig.until(lambda: rig.probes.answers(WEST) == Answers((old, new), ()), 180)


async def test_a_gateway_that_is_away_as_a_whole_makes_no_address_silent(rig):
    """The addresses seem to fail and recover at different times, because they are probed one by one."""
    rig.probes.ways([way(), way("192.0.2.9", announced=True, spare=True)])
    await rig.run(1)
    before = rig.probes.answers(WEST)
    for away in (7, 40, 95, 61, 33):
        rig.answers = dict.fromkeys(("192.0.2.1", "192.0.2.9"), "no answer within 5 s")
        for _ in range(away):
            await rig.run(1)
            assert rig.probes.answers(WEST) in {before, None}
        rig.answers = {}
        for _ in range(80):
            await rig.run(1)
            assert rig.probes.answers(WEST) in {before, None}


@pytest.mark.parametrize(
    ("value", "resolved"),
    [("10.0.0.1", "10.0.0.1"), ("gw.example.org", "10.0.0.1"), ("gw.example.org", "::ffff:127.0.0.1")],
)
async def test_a_peer_cannot_make_us_probe_our_own_addresses(rig, value, resolved):
    rig.names["gw.example.org"] = [resolved]
    rig.probes.ways([way(value, announced=True)])
    await rig.run(10)
    assert rig.asked == []
    assert rig.path is Path.UNREACHABLE
    assert "belongs to a Pod here" in rig.probes.facts(WEST).message
    rig.probes.ways([way("10.0.0.1")])
    await rig.run(1)
    assert rig.asked == [("10.0.0.1", 15008)]


async def test_probes_per_second_are_limited(rig):
    before = hits(PROBES)
    count = PROBES.value * 5
    rig.probes.ways([way(name=f"g{number}") for number in range(count)])
    await rig.run(1)
    assert len(rig.asked) == PROBES.value
    assert hits(PROBES) > before
    await rig.run(5)
    assert len(set(rig.changed)) == count
    assert len(rig.asked) == count


# -- on the wire ---------------------------------------------------------------------------------------------


@pytest.fixture
async def gateway():
    """Like a gateway, the server requires a client certificate."""
    servers = []

    async def serve(authority, refusals):
        async def accept(_reader, writer):
            writer.close()

        context = server_context(FixedTls(authority.leaf(IDENTITY)), refusals.append)
        server = await asyncio.start_server(accept, "127.0.0.1", 0, ssl=context)
        servers.append(server)
        return server.sockets[0].getsockname()[1]

    yield serve
    for server in servers:
        server.close()
        await server.wait_closed()


@pytest.fixture(scope="module")
def mesh():
    return Authority("west", Authority("root"))


async def test_a_handshake_shows_the_servers_identity(gateway, mesh):
    refusals = []
    port = await gateway(mesh, refusals)
    uris = await tls_probe(FixedTls(mesh.leaf()))("127.0.0.1", port)
    assert uris == (IDENTITY,)
    assert refusals == []


async def test_another_root_is_refused(gateway, mesh):
    port = await gateway(Authority("other"), [])
    with pytest.raises(ProbeError, match=r"issued under 'CN=other', which .* trusted here: 'CN=root'"):
        await tls_probe(FixedTls(mesh.leaf()))("127.0.0.1", port)


async def test_a_missing_server_is_reported(mesh):
    probe = tls_probe(FixedTls(mesh.leaf()))

    async def shout(_reader, writer):
        writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        writer.close()

    server = await asyncio.start_server(shout, "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    with pytest.raises(ProbeError, match="TLS handshake failed"):
        await probe("127.0.0.1", port)
    server.close()
    await server.wait_closed()
    with pytest.raises(ProbeError, match=r"refused|Connect call failed"):
        await probe("127.0.0.1", port)
