"""Which clusters peerd links to automatically: the pure decision."""

import pytest
from msgspec.structs import replace

from peerd.limits import MEMBER_BYTES, MEMBERS
from peerd.model.federation import DataPlaneAddress, RemotePeer
from peerd.model.kube.meta import ObjectKey
from peerd.peering.core.linking import (
    FIRST_ANSWER,
    SHORT_BREAK,
    Allowed,
    Announced,
    CurrentLink,
    allow_list,
    choose_links,
)
from peerd.peering.core.members import decode_introduction, encode_introduction, member_error
from tests.support.rigs.peering import member

ANY = (Allowed(trust_domain="cluster.local"),)
DAY = 86_400


def link(cluster, *, automatic=True, connected=True, **fields):
    """Return one of our links. Its peer is `member(cluster)`, and was heard a moment ago."""
    peer = member(cluster)
    remote = RemotePeer(
        ObjectKey("istio-system", f"{'istio-remote-peer' if automatic else 'my'}-{cluster}"),
        cluster,
        peer.network,
        (peer.addresses[0].value,),
        15012,
        "cluster.local",
        "istio-system",
        "peerd",
        issuer=peer.issuer if automatic else "",
        automatic=automatic,
    )
    default = CurrentLink(cluster, remote, peer if connected else None, answered=True, silent=1.0)
    return replace(default, **fields)


def proof(peer):
    return f"spiffe://{peer.trust_domain}/ns/{peer.namespace}/sa/{peer.service_account}", peer.issuer


def choose(*links, introduced=(), reported=(), allowed=ANY, expire_after=DAY):
    return choose_links("own", links, Announced(introduced, reported), allowed, expire_after)


def test_introduced_and_reported_clusters_are_linked():
    east, west = member("east"), member("west")
    assert choose(introduced=[east], reported=[west]).links == {"east": east, "west": west}


def test_our_own_cluster_and_those_that_people_have_linked_get_no_automatic_link():
    hand = link("east", automatic=False)
    assert choose(hand, introduced=[member("east"), member("own")], reported=[member("own")]).links == {}


def test_a_written_link_replaces_an_automatic_one_only_once_it_works():
    broken = link("east", automatic=False, connected=False)
    assert choose(link("east"), broken).links == {"east": None}
    assert choose(link("east"), link("east", automatic=False)).links == {}
    assert choose(link("east"), link("east", automatic=False), broken).links == {}


def test_an_automatic_link_follows_its_peer_while_the_written_one_is_broken():
    broken, moved = link("east", automatic=False, connected=False), member("east", "192.0.2.99")
    assert choose(link("east", connected=False), broken, introduced=[moved]).links == {"east": moved}
    assert choose(broken, introduced=[moved]).links == {}


@pytest.mark.parametrize("field", ["network", "trust_domain", "namespace", "service_account", "issuer"])
def test_a_link_follows_changes_that_peers_report(field):
    """A cluster without a gateway needs these reports, because the peer that changed cannot dial it.

    A report counts only once our own dial has found the change.
    """
    changed = member("east", **{field: "f" * 64})
    silent = link("east", connected=False)
    assert choose(silent, reported=[changed], allowed=[Allowed()]).links == {"east": None}
    refusing = link("east", connected=False, refused=proof(changed))
    choice = choose(refusing, reported=[changed], allowed=[Allowed()])
    assert (choice.links, choice.pending) == ({"east": changed}, set())


def test_clusters_outside_the_allow_list_are_not_linked():
    allowed = allow_list(["east", f"*=other.example={'a' * 64}", "north=*"], "cluster.local")
    reported = [
        member("east"),
        member("west"),
        member("north", trust_domain="third.example"),
        member("south", trust_domain="other.example", issuer="a" * 64),
        member("far", trust_domain="other.example", issuer="b" * 64),
        member("east2", trust_domain="other.example"),
    ]
    choice = choose(reported=reported, allowed=allowed)
    assert set(choice.links) == {"east", "north", "south"}
    assert set(choice.refused) == {"west", "far", "east2"}
    assert "not in linking-allow" in choice.refused["west"]


def test_an_existing_link_goes_when_the_allow_list_no_longer_admits_its_cluster():
    assert choose(link("east"), allowed=allow_list(["west"], "cluster.local")).links == {}


def test_a_member_cannot_invent_clusters_under_its_own_ca():
    liar = link("liar")
    invented = member("bank", "198.51.100.1", issuer=member("liar").issuer)
    choice = choose(liar, introduced=[invented], reported=[invented] * 3)
    assert choice.links == {"liar": None}
    assert "also certifies cluster liar" in choice.refused["bank"]


def test_clusters_may_share_a_ca_that_the_allow_list_names():
    shared = "c" * 64
    members = [member("east", issuer=shared), member("west", issuer=shared)]
    assert set(choose(introduced=members).links) == {"east"}
    assert set(choose(introduced=members, allowed=[Allowed(issuer=shared)]).links) == {"east", "west"}


def test_a_short_break_does_not_give_a_shared_ca_to_another_cluster():
    other = member("west", "192.0.2.9", issuer=member("east").issuer)
    choice = choose(link("east", connected=False), introduced=[other, member("east")])
    assert set(choice.links) == {"east"}
    assert "also certifies cluster east" in choice.refused["west"]


def test_of_two_clusters_with_one_id_the_first_is_linked_and_the_second_is_reported():
    first, second = link("east"), member("east", "192.0.2.99", issuer="b" * 64)
    choice = choose(first, introduced=[second])
    assert choice.links == {"east": None}
    assert "at 192.0.2.4 and at 192.0.2.99" in choice.refused["east"]
    new_ca, moved = member("east", issuer="b" * 64), member("east", "192.0.2.99")
    assert choose(first, introduced=[new_ca, moved]).refused == {}


IMPOSTORS = [member("east", "192.0.2.99", issuer="b" * 64), member("east", issuer="b" * 64)]


@pytest.mark.parametrize("impostor", IMPOSTORS, ids=["elsewhere", "naming the same address"])
@pytest.mark.parametrize("how", ["introduced", "reported"])
@pytest.mark.parametrize("allowed", [ANY, (Allowed(issuer=member("east").issuer),)], ids=["any", "pinned"])
def test_another_ca_cannot_take_or_remove_the_link_of_a_silent_member(impostor, how, allowed):
    choice = choose(link("east", connected=False, silent=DAY - 1.0), allowed=allowed, **{how: [impostor]})
    assert choice.links == {"east": None}
    assert choice.reported == {}
    assert ("delete Gateway" in choice.refused.get("east", "")) is (how == "introduced")


def test_a_member_gets_another_ca_at_its_address_or_by_the_allow_list_or_after_its_expiry():
    moved, renewed = IMPOSTORS
    silent = link("east", connected=False)
    assert choose(replace(silent, refused=proof(renewed)), introduced=[renewed]).links == {"east": renewed}
    assert choose(replace(silent, refused=proof(renewed)), reported=[moved]).links == {"east": None}
    for choice in (
        choose(silent, introduced=[moved], allowed=[*ANY, Allowed("east", issuer=moved.issuer)]),
        choose(replace(silent, silent=DAY + 1.0), introduced=[moved]),
    ):
        assert (choice.links, choice.pending) == ({"east": moved}, {"east"})


def test_a_reported_address_of_a_silent_member_is_dialled_but_not_written():
    silent, elsewhere = link("east", connected=False), member("east", "198.51.100.66")
    choice = choose(silent, reported=[member("east"), elsewhere])
    assert choice.links == {"east": None}
    assert choice.reported == {silent.remote.key: (("198.51.100.66", 15012),)}


def test_a_link_is_pending_until_its_cluster_answers():
    assert choose(introduced=[member("east")], reported=[member("west")]).pending == {"east", "west"}
    answering = link("east")
    choice = choose(replace(answering, remote=replace(answering.remote, pending=True)))
    assert (choice.links, choice.pending) == ({"east": member("east")}, set())


def test_a_false_address_is_corrected_when_the_cluster_connects():
    lie = member("east", "198.51.100.66")
    assert choose(reported=[lie]).links == {"east": lie}
    wrong = link("east", connected=False, answered=False, pending=True)
    assert choose(wrong, introduced=[member("east", "192.0.2.9")], reported=[lie]).links == {
        "east": member("east", "192.0.2.9")
    }


def test_the_address_that_most_peers_report_counts_unless_the_link_works():
    lie, truth = member("east", "198.51.100.66"), member("east", "192.0.2.9")
    assert choose(reported=[lie, truth, truth]).links == {"east": truth}
    assert choose(link("east"), reported=[lie, lie]).links == {"east": None}


def test_a_silent_cluster_is_unlinked_unless_a_peer_still_hears_it():
    gone, other = link("east", connected=False, silent=DAY + 1.0), link("west")
    kept, forgotten = {"east": None, "west": None}, {"west": None}
    assert choose(replace(gone, silent=DAY - 1.0), other).links == kept
    assert choose(gone, other).links == forgotten
    assert choose(gone, other, reported=[member("east")]).links == kept
    assert choose(gone, other, expire_after=0).links == kept


def test_a_cluster_without_any_connection_keeps_all_its_links():
    gone = [link(name, connected=False, silent=9 * DAY) for name in ("east", "west")]
    assert set(choose(*gone).links) == {"east", "west"}


def test_a_cluster_that_never_answered_is_removed_soon_after_no_peer_names_it():
    never = link("east", connected=False, answered=False, pending=True, silent=FIRST_ANSWER + 1)
    assert choose(never, reported=[member("east")]).links == {"east": None}
    assert choose(never).links == {}


def test_a_cluster_that_no_longer_links_automatically_goes_at_once():
    left = link("east", takes_part=False)
    assert choose(left, reported=[member("east")]).links == {}


def test_a_renamed_cluster_gets_a_new_link_and_loses_the_old_one():
    renamed = member("ost", "192.0.2.4", issuer=member("east").issuer)
    assert choose(link("east", connected=False), introduced=[renamed]).links == {"ost": renamed}
    moved_too = member("ost", "192.0.2.99", issuer=member("east").issuer)
    old = link("east", connected=False, silent=SHORT_BREAK)
    assert choose(old, introduced=[moved_too]).links == {"ost": moved_too}


def test_a_link_that_matches_its_cluster_stays():
    assert choose(link("east", connected=False), introduced=[member("east")]).links == {"east": None}


def test_a_moved_cluster_gets_its_new_address():
    old = link("east")
    moved = replace(old, member=member("east", "192.0.2.99"), remote=replace(old.remote, outdated="moved"))
    assert choose(moved).links == {"east": member("east", "192.0.2.99")}


def test_links_are_limited_and_working_ones_come_first():
    reported = [member(f"c{number}", issuer=f"{number:064x}") for number in range(MEMBERS.value + 5)]
    choice = choose(link("zebra"), reported=reported)
    assert len(choice.links) == MEMBERS.value
    assert choice.links["zebra"] is None
    assert len(choice.refused) == 6


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({}, ""),
        ({"cluster": "<b>"}, "resource name"),
        ({"trust_domain": "a b"}, "trust_domain"),
        ({"namespace": "Up.per"}, "namespace"),
        ({"service_account": ""}, "service_account"),
        ({"network": "x" * 64}, "network"),
        ({"issuer": "AB"}, "SHA-256"),
        ({"addresses": ()}, "0 addresses"),
        ({"addresses": (DataPlaneAddress("IPAddress", "a b", 15008),)}, "no address"),
        ({"addresses": (DataPlaneAddress("IPAddress", "192.0.2.1", 70_000),)}, "no address"),
    ],
)
def test_what_a_peer_says_about_other_clusters_is_checked(fields, reason):
    error = member_error("east", replace(member("east"), **fields))
    assert reason in error
    assert bool(error) == bool(reason)


def test_an_invalid_introduction_is_ignored():
    assert decode_introduction(encode_introduction(member("east"))) == member("east")
    too_long = "A" * (MEMBER_BYTES.value + 4)
    assert [decode_introduction(text) for text in ("", "§", "####", too_long)] == [None] * 4
