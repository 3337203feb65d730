"""Each condition for getting a certificate, and the refusal if it is not met (wire-contract §5.4)."""

import msgspec
import pytest

from peerd.identity.certificate_rules import ImpersonationRefusedError, check_impersonation
from peerd.model.identity import Caller, CallerKind, SpiffeId
from tests.support.builders.pods import REVIEWS, TRUSTED, ZTUNNEL, Pods


def test_a_ztunnel_may_request_identities_of_pods_on_its_node():
    assert check_impersonation(ZTUNNEL, REVIEWS, TRUSTED, Pods()) == REVIEWS


@pytest.mark.parametrize(
    ("caller", "wanted", "pods", "message"),
    [
        (
            msgspec.structs.replace(ZTUNNEL, identity=SpiffeId("td", "shop", "ztunnel")),
            REVIEWS,
            Pods(),
            "account shop/ztunnel is not a trusted ztunnel account",
        ),
        (
            msgspec.structs.replace(ZTUNNEL, kind=CallerKind.PEER),
            REVIEWS,
            Pods(),
            "a peer caller may not impersonate",
        ),
        (Caller(CallerKind.LOOPBACK), REVIEWS, Pods(), "a loopback caller may not impersonate"),
        (ZTUNNEL, "reviews", Pods(), "the wanted identity 'reviews' is not of the form"),
        (ZTUNNEL, "spiffe://td/ns/shop/sa/", Pods(), "is not of the form"),
        (
            ZTUNNEL,
            "spiffe://other/ns/shop/sa/reviews",
            Pods(),
            "has trust domain 'other', the caller has 'td'",
        ),
        (msgspec.structs.replace(ZTUNNEL, pod_name=""), REVIEWS, Pods(), "not bound to a Pod"),
        (
            msgspec.structs.replace(ZTUNNEL, pod_name="zt-2"),
            REVIEWS,
            Pods(),
            "istio-system/zt-2 does not exist",
        ),
        (ZTUNNEL, REVIEWS, Pods(uid="u-2"), "has uid 'u-2', the token says 'u-1'"),
        (
            msgspec.structs.replace(ZTUNNEL, pod_uid=""),
            REVIEWS,
            Pods(uid=""),
            "has uid '', the token says ''",
        ),
        (ZTUNNEL, REVIEWS, Pods(service_account="istiod"), "runs as 'istiod', the token says 'ztunnel'"),
        (ZTUNNEL, REVIEWS, Pods(node=""), "is not assigned to a node yet"),
        (ZTUNNEL, "spiffe://td/ns/shop/sa/ratings", Pods(), "no Pod of shop/ratings runs on node 'n1'"),
        (ZTUNNEL, "spiffe://td/ns/other/sa/reviews", Pods(), "no Pod of other/reviews runs on node 'n1'"),
    ],
)
def test_each_condition_has_its_refusal(caller, wanted, pods, message):
    with pytest.raises(ImpersonationRefusedError) as caught:
        check_impersonation(caller, wanted, TRUSTED, pods)

    assert message in str(caught.value)


def test_without_trusted_accounts_every_caller_is_refused():
    with pytest.raises(ImpersonationRefusedError, match="not a trusted ztunnel account"):
        check_impersonation(ZTUNNEL, REVIEWS, (), Pods())
