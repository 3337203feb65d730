"""Expresses a number of gateway endpoints (spreading.py) as the networks and localities that istiod reads."""

from math import ceil
from typing import NamedTuple

from peerd.addon.mirrors.networks import SpreadNetwork
from peerd.limits import SPREAD_ENDPOINTS
from peerd.model.address import Locality
from peerd.model.federation import RECONNECT_PARTS
from peerd.model.record import Record

_FEW_SIZES = 1, 2, 4, 7, 12, 20, 40, SPREAD_ENDPOINTS.value  # divisors of WEIGHT_FACTOR
# By whether the peer's count and ours have reached an endpoint. A reconnect makes the subzone sort earlier.
_SUBZONES = {(False, False): "gateway", (True, False): "fresh", (False, True): "anew", (True, True): "again"}


class EndpointGroup(NamedTuple):
    """Endpoints of a gateway that share one weight. A mirrored Pod or a WorkloadEntry stands for them."""

    network: str
    locality: Locality
    weight: int

    @property
    def suffix(self) -> str:
        """The end of the name of its WorkloadEntry, which differs for each subzone of a reconnect."""
        subzone = self.locality.subzone.partition("-")[0]
        return ".spread" if subzone == _SUBZONES[False, False] else f".{subzone}"


class Spread(Record, frozen=True):
    """How many endpoints Envoys get for one peer's gateway and one hostname, and in which locality."""

    endpoints: int
    generation: str  # when it changes, Envoys replace all connections
    renewed_parts: int  # when it changes by one, they replace a quarter
    keeps_zone: bool  # a rule selects zones
    has_fallback: bool  # the gateway's plain endpoint stays, in case istiod lacks the others for a moment
    weighs_localities: bool  # Envoys choose a locality first, whose weight includes the dropped endpoints
    own_parts: int = 0  # as `renewed_parts`, for our own reconnects. In a sum, the two could cancel out
    rounds_up: bool = False  # only the networks of a few sizes exist
    only_reconnects: bool = False  # a rule selects some of the peer's zones, so each keeps its plain endpoint

    def groups(self, cluster: str, plain: str, locality: Locality, weight: int) -> list[EndpointGroup]:
        """Return one group with all endpoints of the network *plain*'s gateway, or two during a reconnect.

        The second repeats the first ports in a subzone that sorts earlier. Envoy keeps the first of two equal
        addresses, and opens new connections to an endpoint whose subzone has changed.
        """

        def group(subzone: str, endpoints: int, weight: int) -> EndpointGroup:
            """Return the group of the gateway's first *endpoints*."""
            size = network_size(endpoints, rounds_up=self.rounds_up)
            network = SpreadNetwork(cluster, plain, size).name if size > 1 else plain
            return EndpointGroup(network, self._locality(locality, f"{subzone}-{self.generation}"), weight)

        theirs, ours = self.renewed_parts, self.own_parts
        if theirs % RECONNECT_PARTS:  # while the peer's reconnect is under way, ours takes a single step
            ours = RECONNECT_PARTS * round(ours / RECONNECT_PARTS)
        first = _SUBZONES[theirs > 0, ours > 0]
        if not (parts := (theirs + ours) % RECONNECT_PARTS):
            return [group(first, self.endpoints, weight)]
        moved = ceil(weight * parts / RECONNECT_PARTS)
        left = weight - moved if self.weighs_localities else weight  # or else Envoy drops the moved part
        rest = group(_SUBZONES[theirs == RECONNECT_PARTS, ours == RECONNECT_PARTS], self.endpoints, left)
        reconnected = group(first, ceil(self.endpoints * moved / weight), moved)
        return (
            [reconnected._replace(weight=weight)]
            if reconnected.network == rest.network
            else [rest, reconnected]
        )

    def fallback_locality(self, locality: Locality) -> Locality:
        """Return the locality of the gateway's single fallback endpoint.

        It sorts last, so Envoy drops that endpoint as a duplicate while it has the others.
        """
        return self._locality(locality, "plain")

    def _locality(self, locality: Locality, subzone: str) -> Locality:
        """Return the region of *locality* with this *subzone*.

        It usually has no zone, because the gateway chooses among all zones. With one of them, callers there
        would prefer the whole peer.
        """
        return Locality(locality.region, locality.zone if self.keeps_zone else "", subzone)


def network_size(endpoints: int, *, rounds_up: bool) -> int:
    """Return the size of the network for so many *endpoints*. With *rounds_up*, use `_FEW_SIZES`."""
    return next(size for size in _FEW_SIZES if size >= endpoints) if rounds_up else endpoints
