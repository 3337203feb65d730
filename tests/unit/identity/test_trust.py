"""Which roots a cluster reports to peers, and whether certificates from before a change are still in use."""

import msgspec
import pytest

from peerd import limits
from peerd.identity import ca_create, pem
from peerd.identity.holders import Holders, Outdated
from peerd.identity.trust import TrustHistory, trusted_roots
from peerd.model.federation import PeerInfo, Trust
from peerd.model.identity import Caller, CallerKind, SpiffeId
from peerd.peering.core.resources import decode_peer_info, encode_peer_info
from peerd.transport.tls import public_key_sha256
from peerd.xds.core.protobuf import decode_frame
from tests.support.builders.cas import DAY, NOW, bundle_of, cluster_files

OLD, NEW = (ca_create.make_root(name, NOW - 30 * DAY) for name in ("old", "new"))
OLD_KEY, NEW_KEY = (public_key_sha256(each.certificate) for each in (OLD, NEW))
UNDER_OLD, UNDER_NEW = (bundle_of(cluster_files(each, "east")).intermediates for each in (OLD, NEW))


def look(history, now, chain=UNDER_OLD, *roots, changed=NOW - DAY):
    roots = trusted_roots("cluster.local", [each.certificate for each in roots or (OLD,)], {})
    return history.look(chain, roots, changed=changed, now=now, lifetime=DAY)


def test_each_change_counts_from_the_moment_when_this_process_saw_it():
    """At startup peerd cannot know a root's age, so it uses the modification time of the CA's files."""
    history = TrustHistory()
    first = look(history, NOW)
    assert [(each.key_sha256, each.since) for each in first.roots] == [(OLD_KEY, NOW - DAY)]
    assert (first.issuer, first.issuer_since) == (OLD_KEY, NOW - DAY)

    added = look(history, NOW + 60, UNDER_OLD, OLD, NEW)
    assert [each.since for each in added.roots] == [NOW - DAY, NOW + 60]
    assert added.issuer_since == NOW - DAY
    changed = look(history, NOW + 120, UNDER_NEW, OLD, NEW)
    assert (changed.issuer, changed.issuer_since) == (NEW_KEY, NOW + 120)

    assert look(TrustHistory(), NOW, changed=0.0).issuer_since == NOW, "an unknown time counts as now"


def payload(info):
    return decode_frame(encode_peer_info(info).frame).payload


def test_peers_get_names_and_times_but_no_certificate_and_no_key():
    trust = look(TrustHistory(), NOW, UNDER_OLD, OLD, NEW)
    info = PeerInfo("east", "net", "cluster.local", "lineage", trust=trust)
    sent = payload(info)
    assert decode_peer_info(sent) == info
    assert b"BEGIN" not in sent
    assert pem.spki(OLD.certificate) not in sent


def test_a_peer_of_an_older_version_has_no_trust_fields():
    silent = PeerInfo("east", "net", "cluster.local", "lineage")
    assert decode_peer_info(payload(silent)).trust is None
    empty = msgspec.structs.replace(silent, trust=Trust())
    assert decode_peer_info(payload(empty)).trust == Trust()


def test_more_roots_than_TOLD_ROOTS_are_left_out(monkeypatch):  # noqa: N802
    monkeypatch.setattr("peerd.identity.trust.TOLD_ROOTS", limits.TOLD_ROOTS._replace(value=1))
    before = limits.hits(limits.TOLD_ROOTS)
    assert [each.key_sha256 for each in look(TrustHistory(), NOW, UNDER_OLD, OLD, NEW).roots] == [OLD_KEY]
    assert limits.hits(limits.TOLD_ROOTS) == before + 1


ZTUNNEL = Caller(
    CallerKind.WORKLOAD, SpiffeId("cluster.local", "istio-system", "ztunnel"), pod_name="zt-1", pod_uid="u"
)
GATEWAY = Caller(CallerKind.WORKLOAD, SpiffeId("cluster.local", "istio-system", "gateway"))


def test_a_program_is_named_until_it_has_renewed_each_certificate():
    holders = Holders()
    for identity in ("web", "reviews"):
        holders.note(ZTUNNEL, identity, NOW, DAY)
    holders.note(GATEWAY, "gateway", NOW + 20, DAY)
    assert holders.older(NOW + 10, NOW + 30) == (Outdated("istio-system/zt-1", 2, NOW + DAY, pod=True),)
    holders.note(ZTUNNEL, "web", NOW + 40, DAY)
    assert [each.certificates for each in holders.older(NOW + 10, NOW + 50)] == [1]
    assert holders.older(NOW + 10, NOW + DAY) == (), "expired"


def test_the_longest_certificate_determines_the_wait():
    holders = Holders()
    holders.note(ZTUNNEL, "web", NOW, DAY)
    assert holders.lifetime(NOW) == DAY
    holders.note(GATEWAY, "gateway", NOW, 30 * DAY)
    assert holders.lifetime(NOW + DAY) == 30 * DAY
    assert holders.lifetime(NOW + 31 * DAY) == DAY


@pytest.mark.parametrize(("after", "named"), [(1.0, "zt-1"), (DAY + 1, "gateway")])
def test_beyond_CERTIFICATES_NOTED_only_expired_ones_make_room(monkeypatch, after, named):  # noqa: N802
    few = limits.CERTIFICATES_NOTED._replace(value=1)
    monkeypatch.setattr("peerd.identity.holders.CERTIFICATES_NOTED", few)
    holders = Holders()
    holders.note(ZTUNNEL, "web", NOW, DAY)
    holders.note(GATEWAY, "gateway", NOW + after, DAY)
    assert [each.holder for each in holders.older(NOW + 2 * DAY, NOW + after)] == [f"istio-system/{named}"]
