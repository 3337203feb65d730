"""Chooses the weight of each local Pod, so that whole weights give all clusters their shares."""

from collections.abc import Collection
from functools import lru_cache
from typing import NamedTuple

from peerd.addon.routing.pod_counts import counts_with_local_pods, max_mirrored_pods
from peerd.limits import MIRROR_WEIGHT

_HEAVIEST = 400  # beside one Pod, that gives 1 % to a peer with four service accounts
_TOLERANCE = 0.05  # of each cluster's share
_NEGLIGIBLE = 0.002  # of all calls. Such an error is not worth an entry for each Pod
_FEW_PODS = range(1, 33)  # with more Pods, rounding matters less


class WeightedPeer(NamedTuple):
    """A peer's weight in the annotation, and the smallest weight that proxies can give it."""

    weight: int
    least: int


def may_need_weight(pods: int, own: int, peers: tuple[WeightedPeer, ...]) -> bool:
    """Return False if `pod_weight` is 1, whatever entries and subsets exist."""
    return bool(own and peers) and _usual_weights(pods, own, peers) != {1}


def pod_weight(
    pods: int,
    own: int,
    peers: tuple[WeightedPeer, ...],
    written: Collection[int] = (),
    subsets: Collection[int] = (),
) -> int:
    """Return the weight for each of our *pods*, if the annotation gives this cluster the weight *own*.

    A *written* weight stays while it works, if half or twice as many Pods would get it. So no step of a
    rollout changes the entries of the other Pods. *subsets* has our number of Pods in each routed one.
    """
    if not own or not peers:
        return 1
    size = 1 << (pods.bit_length() - 1)

    def error(weight: int, negligible: float = 0) -> float:
        return max(_error(count * weight, own, peers, negligible) for count in {pods, *subsets} - {0})

    for weight in sorted(written, reverse=True):
        if weight in _usual_weights(pods, own, peers) and _error(pods * weight, own, peers, _NEGLIGIBLE) <= 1:
            return weight
    if error(1, _NEGLIGIBLE) <= 1:
        return 1
    return min((1, _for_size(size, own, peers)), key=error)


def _usual_weights(pods: int, own: int, peers: tuple[WeightedPeer, ...]) -> set[int]:
    """Return the weights for about so many *pods*, and for half and twice as many."""
    size = 1 << (pods.bit_length() - 1)
    return {_for_size(to, own, peers) for to in (size, size // 2, 2 * size) if to}


@lru_cache(maxsize=1024)
def _for_size(size: int, own: int, peers: tuple[WeightedPeer, ...]) -> int:
    """Return the smallest weight that works from *size* to twice as many Pods, if possible for any number.

    The peers' weights then stay small too, which matters if the entries go while peerd is away.
    """
    similar = range(size, 2 * size)
    heaviest = max(1, min(_HEAVIEST, MIRROR_WEIGHT.value // similar[-1]))
    for counts in ((*_FEW_PODS, *similar), similar):
        for weight in range(1, heaviest + 1):
            if all(_error(count * weight, own, peers) <= 1 for count in counts):
                return weight
    return heaviest


def _error(local: int, own: int, peers: tuple[WeightedPeer, ...], negligible: float = 0) -> float:
    """Return the worst error of a share if our Pods together weigh *local*. Up to 1 is good enough."""
    exact = {str(number): local * peer.weight / own for number, peer in enumerate(peers)}
    counts = counts_with_local_pods(exact, local, max_mirrored_pods(local)).values()
    real = [local, *(count and max(count, peer.least) for count, peer in zip(counts, peers, strict=True))]
    wanted = [own, *(peer.weight for peer in peers)]
    all_real, all_wanted = sum(real), sum(wanted)
    return max(
        abs(got / all_real - asked / all_wanted) / max(negligible, _TOLERANCE * asked / all_wanted)
        for got, asked in zip(real, wanted, strict=True)
    )
