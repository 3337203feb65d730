"""A ztunnel and its Pods, for tests of certificates."""

import msgspec

from peerd.identity.certificate_rules import PodAccount, PodIndex
from peerd.model.identity import Caller, CallerKind, SpiffeId

TRUSTED = {"istio-system/ztunnel"}
ZTUNNEL = Caller(CallerKind.WORKLOAD, SpiffeId("td", "istio-system", "ztunnel"), "zt-1", "u-1")
REVIEWS = "spiffe://td/ns/shop/sa/reviews"


class Pods(PodIndex):
    """An index of Pods. Node n1 runs ztunnel zt-1 and a reviews Pod; node n2 runs a ratings Pod."""

    def __init__(self, **ztunnel):
        super().__init__()
        facts = {"uid": "u-1", "node": "n1", "service_account": "ztunnel", "failed": False, **ztunnel}
        self.known = {("istio-system", "zt-1"): msgspec.convert(facts, PodAccount)}
        self.running = {("n1", "shop", "reviews"), ("n2", "shop", "ratings"), ("", "shop", "reviews")}

    def pod(self, namespace, name):
        return self.known.get((namespace, name))

    def runs(self, node, namespace, service_account):
        return (node, namespace, service_account) in self.running
