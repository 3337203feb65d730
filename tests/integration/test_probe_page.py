"""`/debug/probe`: east's peerd dials west's control plane and gateway while the HTTP request waits."""

import asyncio
import datetime as dt
import time

import aiohttp
import msgspec
import pytest

from peerd.identity import local_tokens
from peerd.identity.ca_bundle import load_bundle
from peerd.limits import PEER_PROBES, hits
from peerd.model.federation import PeerState
from peerd.observe import peer_dials
from tests.support.builders.identities import material
from tests.support.fakes.gateway_stand_in import gateway_of
from tests.support.rigs.peerds import Cluster
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import until

GATEWAY = "spiffe://cluster.local/ns/istio-system/sa/istio-eastwest"


class East(Cluster):
    async def ask(self, path):
        token = local_tokens.service_account_token(self._issuer, "istio-system", "default", time.time())
        headers = {"Authorization": f"Bearer {token}"}
        url = f"http://{self.bound['--http-addr']}/debug/{path}"
        async with aiohttp.ClientSession() as session, session.get(url, headers=headers) as response:
            text = await response.text()
            return response.status, await response.json() if response.status == 200 else text

    async def probe(self):
        status, answer = await self.ask("probe?gateway=istio-system/peer-west")
        assert status == 200, answer
        return answer["controlPlane"], answer["dataPlane"]

    def link_west(self, port, hbone, *, address="127.0.0.1", network=""):
        self.link("west", port, network)
        text = (self.manifests / "peer-west.yaml").read_text()
        kind = "IPAddress" if address[0].isdigit() else "Hostname"
        text = text.replace("15008", str(hbone)).replace(
            "type: IPAddress, value: 127.0.0.1", f"type: {kind}, value: {address}"
        )
        self.write("peer-west", text)


@pytest.fixture
async def pair(new_peerd):
    east, west = new_peerd("east", East), new_peerd("west")
    await asyncio.gather(east.start(), west.start())
    return east, west


async def test_each_probe_is_a_new_dial(pair, certificates):
    east, west = pair
    shown = material(load_bundle(certificates / "west", time.time()), GATEWAY)
    async with gateway_of(shown) as hbone:
        east.link_west(west.peer_port, hbone)
        await east.until_peer("west", lambda row: row.status.state is PeerState.LIVE)
        control, data = await east.probe()
        place = f"127.0.0.1:{west.peer_port}"
        assert control == [{"address": place, "host": "127.0.0.1", "failed": "", "cause": "", "reason": ""}]
        assert data is not None
        assert [(each["address"], each["failed"]) for each in data] == [(f"127.0.0.1:{hbone}", "")]
    control, data = await east.probe()
    assert control[0]["failed"] == ""
    assert data is not None
    assert (data[0]["failed"], data[0]["reason"]) == ("tcp", "Connection refused")
    await west.stop()
    control, _ = await east.probe()
    assert control[0]["failed"] == "tcp"


async def test_a_peer_that_has_moved_is_dialled_where_it_says_that_it_is(pair, monkeypatch):
    """If the Gateway's address does not answer, and only then, peerd tries the peer's announced addresses.

    The Gateway's address comes first because there may be a NAT between the clusters.
    """
    east, west = pair
    assert east.peerd is not None
    dials = east.peerd.dials
    # peerd refuses announced addresses of its own machine, but all clusters of this test run on one machine.
    monkeypatch.setattr(dials, "_resolve_announced", dials._resolve)
    (nobody,) = unused_ports(1)
    for port, answers in ((nobody, ["tcp", ""]), (west.peer_port, [""])):
        east.link_west(port, 15008)
        row = await east.until_peer("west", lambda row, port=port: row.remote.port == port)
        addresses = (("127.0.0.1", west.peer_port), ("127.0.0.1", nobody))
        remote = msgspec.structs.replace(row.remote, announced=addresses)
        attempts = await dials._control(remote, dials._tls)
        assert [each["failed"] for each in attempts] == answers


async def test_an_unresolved_name_and_an_invalid_request_are_reported(pair):
    east, west = pair
    east.link_west(west.peer_port, 15008, address="gone.invalid")
    await east.until_peer("west", lambda row: bool(row.status.last_error))
    control, _ = await east.probe()
    assert control[0]["failed"] == "name"
    assert "cannot be resolved" in control[0]["reason"]
    status, text = await east.ask("probe?gateway=istio-system/peer-north")
    assert (status, "gateway=istio-system/peer-north" in text) == (400, True)


async def test_a_peer_is_dialled_three_times_at_once_and_then_once_in_five_seconds(pair):
    """So `peerd check` does not wait after `peerd status`. Requests at the same time share one dial."""
    east, west = pair
    east.link_west(west.peer_port, 15008)
    await east.until_peer("west", lambda row: row.status.state is PeerState.LIVE)
    answers = await asyncio.gather(*[east.ask("probe?gateway=istio-system/peer-west") for _ in range(5)])
    (first,) = {answer["at"] for _, answer in answers}
    later = [(await east.ask("probe?gateway=istio-system/peer-west"))[1]["at"] for _ in range(3)]
    _, third, fourth = (dt.datetime.fromisoformat(at) - dt.datetime.fromisoformat(first) for at in later)
    assert third < dt.timedelta(seconds=peer_dials.PAUSE - 0.01) <= fourth


async def test_at_most_four_peers_are_dialled_at_once(pair):
    east, west = pair
    names = ["a", "b", "c", "d", "e"]
    for name in names:
        east.link(name, west.peer_port)
    await east.until_peer("e", lambda row: bool(row.status.last_error))
    before = hits(PEER_PROBES)
    answers = await asyncio.gather(*[east.ask(f"probe?gateway=istio-system/peer-{each}") for each in names])
    assert [status for status, _ in answers] == [200] * 5
    assert hits(PEER_PROBES) > before


async def test_peers_on_our_network_need_no_gateway(pair):
    east, west = pair
    for cluster in (east, west):
        text = (cluster.manifests / "system.yaml").read_text()
        cluster.write("system", text.replace(f"{cluster.name}-net", "flat"))
    await until(lambda: {cluster.peerd.federation.info.network for cluster in pair} == {"flat"})
    east.link_west(west.peer_port, 15008, network="flat")
    await east.until_peer("west", lambda row: row.status.state is PeerState.LIVE)
    control, data = await east.probe()
    assert (control[0]["failed"], data) == ("", None)
