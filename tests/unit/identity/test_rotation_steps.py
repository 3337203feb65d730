"""Which clusters block a step of a root rotation, and how the page shows that."""

import msgspec
import pytest

from peerd import limits
from peerd.identity.rotation import Member, before_removal, before_signing, stages
from peerd.model.diagnostic import Level
from peerd.model.federation import ListedDomain, PeerInfo, PeerState, Root, Trust
from peerd.model.steps import run_to_end
from peerd.observe.debug import CertificatesView
from peerd.observe.mesh import mesh_page
from peerd.observe.metrics import render_metrics
from peerd.observe.page.frame import Facts
from peerd.observe.page.page import page
from peerd.observe.page.table import Choice
from peerd.operate.pages import MESH
from peerd.operate.roots import members
from tests.support.builders.page_facts import DAY, NAMES, NOW, certificate, peer, snapshot

OLD = Root("a" * 64, "CN=old", NOW + 30 * DAY, "cluster.local", NOW - 300 * DAY)
NEW = Root("b" * 64, "CN=new", NOW + 3000 * DAY, "cluster.local", NOW - 2 * DAY)
ONLY_OLD = Trust((OLD,), OLD.key_sha256, OLD.since, DAY)
BOTH = Trust((OLD, NEW), OLD.key_sha256, OLD.since, DAY)
CHANGED = msgspec.structs.replace(BOTH, issuer=NEW.key_sha256, issuer_since=NOW - 2 * DAY)


def member(cluster, trust, unknown_since=None, domain="cluster.local"):
    return Member(cluster, domain, trust, unknown_since)


def since(trust, *, root=None, issuer=None):
    """Return a copy of *trust* in which *root* was added an hour ago, or the issuer changed an hour ago."""
    if issuer:
        return msgspec.structs.replace(trust, issuer_since=NOW - 3600)
    roots = tuple(
        msgspec.structs.replace(each, since=NOW - 3600) if each is root else each for each in trust.roots
    )
    return msgspec.structs.replace(trust, roots=roots)


@pytest.mark.parametrize(
    ("other", "level", "text"),
    [
        (member("west", BOTH), None, ""),
        (member("west", ONLY_OLD), Level.WARNING, "does not trust the root 'CN=new'"),
        (
            member("west", since(BOTH, root=NEW)),
            Level.INFO,
            "its workloads may not have the root 'CN=new' until",
        ),
        (member("west", BOTH, NOW - 60), Level.UNKNOWN, "unknown since 2027-01-15 07:59:00 UTC"),
        (member("west", None, 0.0), Level.UNKNOWN, "unknown since the start"),
        (member("west", None), Level.UNKNOWN, "does not say which roots it has"),
        (member("west", msgspec.structs.replace(BOTH, behind=True)), Level.UNKNOWN, "some ConfigMaps"),
    ],
    ids=["ready", "lacks it", "new there", "cut off", "never heard", "an older version", "not written"],
)
def test_a_new_issuer_waits_for_clusters_that_lack_its_root(other, level, text):
    obstacles = before_signing([member("east", BOTH), other], NEW, NOW)
    assert [(each.cluster, each.level) for each in obstacles] == ([] if level is None else [("west", level)])
    assert all(text in each.text and each.fix for each in obstacles)


@pytest.mark.parametrize(
    ("other", "level", "text"),
    [
        (member("west", CHANGED), None, ""),
        (member("west", BOTH), Level.WARNING, "signs under the root 'CN=old'"),
        (member("west", since(CHANGED, issuer=True)), Level.INFO, "under the root 'CN=old' until"),
        (member("west", CHANGED, NOW - 60), Level.UNKNOWN, "unknown since"),
        (member("west", msgspec.structs.replace(CHANGED, issuer="")), Level.UNKNOWN, "not in its own file"),
        (member("west", BOTH, domain="other.org"), None, ""),
    ],
    ids=["ready", "signs under it", "changed today", "cut off", "unknown root", "another trust domain"],
)
def test_a_root_is_removed_when_no_cluster_needs_it(other, level, text):
    obstacles = before_removal([member("east", CHANGED), other], OLD, NOW)
    assert [(each.cluster, each.level) for each in obstacles] == ([] if level is None else [("west", level)])
    assert all(text in each.text and each.fix for each in obstacles)


def test_another_trust_domain_needs_the_root_in_its_mesh_configuration():
    """The other trust domain's ztunnels do not call ours, so no wait is needed after the root is added."""
    theirs = Root("c" * 64, "CN=theirs", NOW + DAY, "other.org", NOW)
    trust = Trust((theirs, OLD), theirs.key_sha256, NOW, DAY)
    (obstacle,) = before_signing([member("west", trust, domain="other.org")], NEW, NOW)
    assert "caCertificates" in obstacle.fix
    trust = Trust((theirs, since(BOTH, root=NEW).roots[1]), theirs.key_sha256, NOW, DAY)
    assert before_signing([member("west", trust, domain="other.org")], NEW, NOW) == ()


def test_each_root_is_described_only_while_there_are_several():
    def texts(*trusts):
        return {
            each.root.name: each.text
            for each in stages([member(str(n), t) for n, t in enumerate(trusts)], NOW)
        }

    assert texts(ONLY_OLD, ONLY_OLD) == {}
    assert texts(ONLY_OLD, BOTH) == {
        "CN=old": "0, 1 sign under it",
        "CN=new": "new, and not all clusters can use it yet",
    }
    assert texts(BOTH, BOTH)["CN=new"] == "new, and all clusters have it: change the issuers"
    assert texts(BOTH, CHANGED) == {"CN=old": "0 signs under it", "CN=new": "1 signs under it"}
    assert texts(CHANGED, CHANGED)["CN=old"] == "old and unused: remove it"
    (old, new) = stages([member("east", CHANGED), member("west", ONLY_OLD)], NOW)
    assert (old.broken, [each.cluster for each in new.broken]) == ((), ["west"]), (
        "west refuses east's certificates"
    )


def test_replicas_of_a_cluster_count_once():
    """The replicas notice a change at slightly different times."""
    other = msgspec.structs.replace(since(CHANGED, issuer=True), issuer_since=NOW - 3599)
    both = [member("west", since(CHANGED, issuer=True)), member("west", other)]
    (obstacle,) = before_removal(both, OLD, NOW)
    assert "until 2027-01-16 07:00:01" in obstacle.text, "the later replica's time counts"
    assert [each.text for each in stages(both, NOW)] == ["old, but still needed", "west signs under it"]


def test_more_roots_than_DESCRIBED_ROOTS_are_left_out():  # noqa: N802
    """A peer that sends many roots cannot hide the roots of other peers or keep peerd busy."""
    many = tuple(msgspec.structs.replace(OLD, key_sha256=f"{n:064}", name=f"CN={n}") for n in range(100))
    liar = member("liar", msgspec.structs.replace(ONLY_OLD, roots=many))
    before = limits.hits(limits.DESCRIBED_ROOTS)
    ordered = stages([liar, member("east", BOTH), member("west", BOTH)], NOW)
    assert [each.root.name for each in ordered[:2]] == ["CN=old", "CN=new"]
    assert (len(ordered), limits.hits(limits.DESCRIBED_ROOTS)) == (limits.DESCRIBED_ROOTS.value, before + 1)


def test_an_old_root_is_old_even_if_it_lasts_longer():
    brief = msgspec.structs.replace(NEW, not_after=NOW + 10 * DAY)
    done = msgspec.structs.replace(CHANGED, roots=(OLD, brief))
    assert stages([member("east", done)], NOW)[0].text == "old and unused: remove it"
    waiting = msgspec.structs.replace(BOTH, roots=(OLD, brief))
    assert stages([member("east", waiting)], NOW)[1].text.startswith("new, and all clusters have it")


def test_an_issuer_that_was_changed_too_early_is_not_called_fine():
    early = since(CHANGED, root=NEW)
    (first,) = stages([member("east", early)], NOW)[1].obstacles
    assert (first.level, "may not have the root 'CN=new' until" in first.text) == (Level.UNKNOWN, True)
    # A cluster that was created today has had all its roots from its start.
    fresh = since(since(CHANGED, root=NEW), root=OLD)
    assert [each.level for each in stages([member("east", fresh)], NOW)[1].obstacles] == [Level.INFO]


def test_config_maps_that_are_being_written_are_no_error():
    (old, _) = stages([member("east", msgspec.structs.replace(BOTH, behind=True))], NOW)
    assert (len(old.obstacles), old.broken) == (1, ())


def says(cluster, trust, state=PeerState.LIVE, **counts):
    info = PeerInfo(cluster, f"{cluster}-net", "cluster.local", cluster, trust=trust)
    return peer(cluster, state, info=info, **counts)


def shown(own, *peers):
    return snapshot(info=PeerInfo("east", "east-net", "cluster.local", "e", trust=own), peers=peers)


def test_the_page_names_who_blocks_a_rotation():
    assert (
        "Rotation of roots"
        not in page(Facts(shown(ONLY_OLD, says("west", ONLY_OLD)), NAMES), Choice({})).decode()
    )
    text = page(Facts(shown(BOTH, says("west", ONLY_OLD)), NAMES), Choice({})).decode()
    assert "west: does not trust the root" in text
    text = page(Facts(shown(CHANGED, says("west", CHANGED)), NAMES), Choice({})).decode()
    assert "ready for the next step" in text


def test_a_metric_names_who_refuses_others():
    def rendered(theirs):
        return run_to_end(render_metrics(shown(CHANGED, says("west", theirs)))).decode()

    assert 'peerd_root_missing{member="west"} 1.0' in rendered(ONLY_OLD)
    assert "peerd_root_missing{" not in rendered(CHANGED)


def test_what_a_cluster_says_itself_counts_more_than_what_others_heard():
    lost = says("west", ONLY_OLD, PeerState.STALE, last_heartbeat=NOW - 500)
    page_of_east = mesh_page(shown(BOTH, lost, says("north", None)))
    by_cluster = {each.cluster: each for each in members(map(MESH.decode, [page_of_east]))}
    assert by_cluster["east"].trust == BOTH
    assert (by_cluster["west"].trust, by_cluster["west"].unknown_since) == (ONLY_OLD, NOW - 500)
    assert by_cluster["north"].trust is None

    page_of_west = [{**page_of_east[0], "cluster": "west"}]
    by_cluster = {each.cluster: each for each in members(map(MESH.decode, [page_of_east, page_of_west]))}
    assert (by_cluster["west"].trust, by_cluster["west"].unknown_since) == (BOTH, None)


def test_a_cluster_that_only_calls_us_counts_too():
    calls = snapshot(streams=(msgspec.structs.replace(snapshot().streams[0], kind="peer", cluster="south"),))
    assert {each["cluster"]: each["trust"] for each in mesh_page(calls)}["south"] is None


def test_a_cluster_that_lists_a_trust_domain_takes_part_in_its_rotation():
    def west(trust, root=""):
        roots = tuple(msgspec.structs.replace(each, trust_domain="west") for each in trust.roots)
        listed = (ListedDomain("cluster.local", root),)
        return member("west", msgspec.structs.replace(trust, roots=roots, listed=listed), domain="west")

    def obstacles(other):
        return [(each.level, each.fix) for each in before_signing([other], NEW, NOW)]

    assert obstacles(west(BOTH)) == obstacles(west(ONLY_OLD, NEW.key_sha256)) == []
    assert obstacles(west(since(BOTH, root=NEW))) == [(Level.INFO, "wait until then")]
    assert "--add-root" in obstacles(west(ONLY_OLD))[0][1]
    assert "--approve-root" in obstacles(west(ONLY_OLD, OLD.key_sha256))[0][1]

    east = member("east", msgspec.structs.replace(CHANGED, listed=(ListedDomain("west"),)))
    assert [each.cluster for each in before_removal([east, west(BOTH)], OLD, NOW)] == ["west"]
    assert before_removal([member("east", CHANGED), west(BOTH)], OLD, NOW) == ()


def test_metrics_warn_before_a_next_root_signs_and_while_an_old_one_stays():
    def rendered(ours, theirs, days=300):
        roots = tuple(certificate(300, key=root.key_sha256) for root in ours.roots)
        held = CertificatesView(chain=(certificate(days),), roots=roots)
        state = msgspec.structs.replace(shown(ours, says("west", theirs)), certificates=held)
        return run_to_end(render_metrics(state)).decode()

    assert 'peerd_next_root_missing{member="west"} 1.0' in rendered(BOTH, ONLY_OLD)
    assert "peerd_next_root_missing{" not in rendered(BOTH, BOTH) + rendered(ONLY_OLD, BOTH)
    assert "peerd_roots_unused 1.0" in rendered(CHANGED, CHANGED)
    assert "peerd_roots_unused 0.0" in rendered(CHANGED, BOTH)
    assert "peerd_ca_ends_soon 1.0" in rendered(BOTH, BOTH, days=20)
    assert "peerd_ca_ends_soon 0.0" in rendered(BOTH, BOTH)


def test_the_former_root_of_a_joined_mesh_is_old_though_it_came_after_our_own():
    ours = Root("c" * 64, "CN=ours", NOW + 900 * DAY, "cluster.local", NOW - 400 * DAY)
    east = member("east", Trust((ours, OLD, NEW), ours.key_sha256, ours.since, DAY))
    west = member("west", msgspec.structs.replace(CHANGED, roots=(NEW, ours)))
    (idle,) = (stage for stage in stages([east, west], NOW) if not stage.in_use)
    assert (idle.root, idle.is_next, idle.obstacles) == (OLD, False, ())
