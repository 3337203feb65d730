"""Each reason for refusing an import from a peer (decision D23)."""

import msgspec
import pytest

from peerd.derive.imports.imported_services import Import, Origin, accept, source_of
from peerd.model.address import Locality
from peerd.model.federation import FederatedService, FederationScope, Freshness, PeerInfo, PeerView, Segment
from peerd.model.kube.meta import ObjectKey
from tests.support.rigs.clusters import remote_gateway

KEY = ObjectKey("istio-system", "west")
INFO = PeerInfo("west", "west", "west.local", "lineage")
VIEW = PeerView(KEY, INFO, Freshness.FRESH)
SERVICE = FederatedService(
    "reviews",
    "shop",
    "reviews.shop.mesh.internal",
    "reviews.shop.svc.cluster.local",
    identities=("spiffe://west.local/ns/shop/sa/reviews",),
)


def imported(view=VIEW, *, annotations=None, labels=None, segment="", **fields):
    """Import a copy of SERVICE with these *fields* changed. Return None if the import is refused."""
    link = remote_gateway("west", "west", "198.51.100.20", annotations=annotations, labels=labels).object
    own = Segment(segment, f"mesh.{segment}" if segment else "mesh.internal")
    source = source_of(link, view, own, "east")
    if source is None:
        return None
    return accept(source, msgspec.structs.replace(SERVICE, **fields), "istio-system")


def test_a_correct_service_is_imported_with_the_settings_of_the_gateway():
    annotations = {"peering.peerd.io/allow-takeover": "true"}
    origin = Origin(
        peer="istio-system/west",
        cluster="west",
        network="west",
        trust_domain="west.local",
        stale=False,
        share=10_000,
        may_take_over=True,
        flat=False,
        same_names=True,
        locality=Locality("eu"),
    )
    accepted = imported(annotations=annotations, labels={"topology.kubernetes.io/region": "eu"})
    assert accepted == Import(origin, "shop/reviews.shop.mesh.internal", SERVICE)


@pytest.mark.parametrize(
    "fields",
    [
        {"namespace": "istio-system", "global_host": "reviews.istio-system.mesh.internal"},
        {"global_host": "reviews.shop.mesh.other"},
        {"global_host": "other.shop.mesh.internal"},
        {"global_host": "reviews.shop.svc.cluster.local"},
        {"local_host": "reviews.other.svc.cluster.local"},
        {"local_host": "kubernetes.default.svc.cluster.local"},
        {"identities": ("spiffe://cluster.local/ns/shop/sa/reviews",)},
        {"identities": (*SERVICE.identities, "spiffe://west.local/reviews")},
        {"scope": FederationScope.SEGMENT, "segment": "acme"},
    ],
    ids=str,
)
def test_each_name_or_identity_that_is_not_the_peers_is_refused(fields):
    assert imported(**fields) is None


def test_services_of_scope_segment_are_imported_only_within_the_segment():
    view = PeerView(KEY, msgspec.structs.replace(INFO, segment="acme"), Freshness.FRESH)
    assert imported(view, segment="acme", scope=FederationScope.SEGMENT) is not None
    assert imported(view, segment="corp", scope=FederationScope.SEGMENT) is None
    assert imported(view, segment="corp") is not None


@pytest.mark.parametrize(("segment", "same"), [("acme", True), ("corp", False), ("", False)])
def test_an_import_says_whether_its_name_has_the_domain_of_our_segment(segment, same):
    info = msgspec.structs.replace(INFO, segment="acme", segment_domain="mesh.acme")
    view = PeerView(KEY, info, Freshness.FRESH)
    assert imported(view, segment=segment, global_host="reviews.shop.mesh.acme").origin.same_names is same


def test_only_listed_namespaces_are_imported():
    assert imported(annotations={"peering.peerd.io/import-namespaces": "bank,shop"}) is not None
    assert imported(annotations={"peering.peerd.io/import-namespaces": "bank"}) is None


def test_nothing_is_imported_from_unknown_and_expired_peers():
    assert imported(PeerView(KEY, None, Freshness.FRESH)) is None
    assert imported(PeerView(KEY, INFO, Freshness.EXPIRED)) is None
    assert imported(PeerView(KEY, INFO, Freshness.STALE)).origin.stale
