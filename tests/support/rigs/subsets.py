"""Subsets by labels in derived clusters: the gateway's addresses, and which Pods a request may reach."""

from peerd.gateway.manifests import services_of_subsets
from peerd.gateway.subset_addresses import OPENING_SECONDS, AddressReservations
from peerd.model.changes import TrustChange
from peerd.model.federation import Trust
from peerd.model.subset_addresses import FIRST_SUBSET_PORT
from tests.support.builders.drafts import running_gateway
from tests.support.rigs.clusters import put, put_all
from tests.support.rigs.hop import ISSUER

SUBSET_IPS = "10.97.255."


class SubsetGateway:
    """Gives a derived *cluster* a running gateway, and does the work of its controller."""

    def __init__(self, cluster, trees=None, issuer=ISSUER):
        self._cluster, self._reservations, self._now = cluster, AddressReservations(), 1000
        self._objects = put_all(*(trees or running_gateway()))
        cluster.apply([*self._objects, TrustChange(Trust(), issuer)])
        self.reserve()

    def reserve(self):
        """Write the Services of the addresses, with a reservation for each group that wants one."""
        for _step in ("create", "see", "reserve"):
            self._now += OPENING_SECONDS
            live = dict(enumerate(self._reservations.addresses))
            self._reservations.update(live, self._cluster.subset_groups, self._now)
        services = services_of_subsets(self._objects[0].object, self._reservations.addresses).values()
        for number, tree in enumerate(services):
            tree["spec"]["clusterIP"] = f"{SUBSET_IPS}{number + 1}"
        self._cluster.apply(
            [put("Service", {"apiVersion": "v1", "kind": "Service", **to}) for to in services]
        )

    def route(self, authority, address):
        """Return the route of a tunnel to `ip:port`, or None if that is no address for subsets."""
        if not address.startswith(SUBSET_IPS):
            return None
        port = FIRST_SUBSET_PORT + int(address.removeprefix(SUBSET_IPS).partition(":")[0]) - 1
        (route,) = (route for route in self._cluster.subset_routes[authority] if route.port == port)
        return route

    def gateway_of(self, route):
        """Return the `ip:port` of the peer's gateway to which a *route* leads."""
        return "{}:{}".format(*self._cluster.hop_targets[route.target].addresses[0])


def naming(host, subsets):
    """Return the spec of a VirtualService that names these *subsets*. No request takes it."""
    shares = [{"destination": {"host": host, "subset": to["name"]}, "weight": 0} for to in subsets]
    return {
        "hosts": ["unused.example"],
        "http": [{"route": [{"destination": {"host": host}, "weight": 100}, *shares]}],
    }
