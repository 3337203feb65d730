"""The effect of deleted links on global names."""

import pytest

from peerd.operate.errors import NotDoneError
from peerd.operate.link import Wanted, plan
from peerd.operate.links import Link, Side
from peerd.operate.pages import ClusterRow, NameRow
from peerd.operate.unlink import Effect, _check_owner, effect, sentences
from tests.support.builders.cards import card, overview
from tests.support.wording import says

WEST, NORTH = "istio-system/to-west", "istio-system/to-north"


def name(host, *servers):
    """Return a global name. Each of *servers* is (cluster, gateway, healthy endpoints)."""
    return NameRow(host, "shop", host, tuple(ClusterRow(*server) for server in servers))


OURS, FROM_WEST, FROM_NORTH = ("east", "", 2), ("west", WEST, 1), ("north", NORTH, 1)


def test_names_end_if_nobody_else_has_them():
    actual = effect(
        [
            name("only-west", FROM_WEST),
            name("idle", ("west", WEST, 0)),
            name("both", OURS, FROM_WEST),
            name("all", OURS, FROM_WEST, FROM_NORTH),
            name("elsewhere", FROM_NORTH),
            name("empty-here", ("east", "", 0), FROM_WEST),
            name("unknown-here", ("east", "", None), FROM_WEST),
            name("entry", FROM_WEST),
        ],
        {WEST},
        {"entry"},
    )
    assert actual == Effect(
        ("idle", "only-west"),
        ("empty-here",),
        {("east",): ("both", "unknown-here"), ("east", "north"): ("all",), ("a ServiceEntry",): ("entry",)},
    )


def test_several_links_count_together():
    names = [name("x", FROM_WEST, FROM_NORTH)]
    assert effect(names, {WEST}, ()).staying == {("north",): ("x",)}
    assert effect(names, {WEST, NORTH}, ()).ending == ("x",)


def test_sentences_name_every_name_that_ends():
    side = Side(None, overview(), ())
    links = [Link({}, "west"), Link({}, "west")]
    assert sentences(side, links, Effect(("a", "b"), ("c",), {("east", "north"): ("d",)})) == [
        'Unlinking "west" from "east":',
        "  names that no longer resolve: 2 (no other cluster serves them)",
        "    a",
        "    b",
        "  names that lose their last healthy endpoint: 1",
        "    c",
        "  names that stay: 1 (served by east, north)",
    ]
    (only,) = sentences(side, links, Effect())[1:]
    assert says(only, "link.no-names")


async def test_an_automatic_link_is_left_to_peerd():
    """If the command deleted or edited such a link, peerd would restore it."""
    metadata = {
        "namespace": "istio-system",
        "name": "istio-remote-peer-west",
        "labels": {"peerd.io/generated": "true"},
    }
    link = Link({"metadata": metadata, "spec": {}}, "west")
    side = Side(None, overview(), (link,))
    with pytest.raises(NotDoneError, match='leave "west" out of linking-allow'):
        _check_owner(side, link)
    with pytest.raises(NotDoneError, match='links to "west" automatically'):
        await plan(side, card(), Wanted())
