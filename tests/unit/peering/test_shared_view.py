"""The view that a cluster shares with other clusters. It describes the cluster's links."""

import asyncio

import msgspec

from peerd.limits import VIEW_CHARACTERS, VIEW_NEIGHBOURS, hits
from peerd.model.federation import PeerState, SharedView
from peerd.peering.core.resources import decode_view, encode_view
from peerd.peering.shared_view import share, view_of
from peerd.xds.core.protobuf import decode_frame
from tests.support.builders.page_facts import peer
from tests.support.rigs.virtual import virtual


def test_broken_links_come_first_and_the_view_is_limited():
    fine = [peer(f"c{number:03}") for number in range(VIEW_NEIGHBOURS.value + 1)]
    broken = peer("zebra", PeerState.REFUSED, "x" * (VIEW_CHARACTERS.value + 1))
    view = view_of([*fine, broken, peer("self", PeerState.SELF)], 3, 1)
    assert (view.names, view.problems, view.more) == (3, 1, 2)
    assert len(view.neighbours) == VIEW_NEIGHBOURS.value
    assert view.neighbours[0].cluster == "zebra"
    assert len(view.neighbours[0].reason) == VIEW_CHARACTERS.value
    assert view.neighbours[1].reason == ""
    assert decode_view(decode_frame(encode_view(view).frame).payload) == view


def test_the_name_of_a_gateway_is_not_shown():
    """This holds even while the cluster behind the Gateway is unknown."""
    row = peer("west", PeerState.CONNECTING)
    row = msgspec.structs.replace(row, remote=msgspec.structs.replace(row.remote, cluster=""))
    assert [each.cluster for each in view_of([row], 0, 0).neighbours] == [""]


@virtual
async def test_a_large_mesh_reaches_the_limit_only_when_its_view_changes():
    """Otherwise the limit would count as reached all the time, and an alert would fire."""
    views, before = [], hits(VIEW_NEIGHBOURS)
    sharing = asyncio.ensure_future(share(views.append, lambda: SharedView(1, 0, (), 7)))
    await asyncio.sleep(600)
    sharing.cancel()
    assert len(views) == 1
    assert hits(VIEW_NEIGHBOURS) - before == 1
