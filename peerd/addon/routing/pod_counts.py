"""Turns the weights of peers into numbers of Pods, because istiod gives each Pod the weight 1."""

from collections import Counter
from collections.abc import Mapping
from math import ceil

from peerd.limits import MIRROR_WEIGHT

_PER_LOCAL_POD = 200  # so our Pods keep at least half a per cent of the calls
_FEW = 20
_FINEST = 100
_TOLERANCE, _TOLERANCE_OF_STANDBYS = 0.005, 0.02


def max_mirrored_pods(local_pods: int) -> int:
    """Return how many Pods all peers of a hostname may have in mirrors, given the number of local Pods."""
    return min(MIRROR_WEIGHT.value, _PER_LOCAL_POD * local_pods) or _FINEST


def counts_with_local_pods(
    weights: Mapping[str, float], local: int, most: int, least: Mapping[str, int] | None = None
) -> dict[str, int]:
    """Round each peer's weight to the number of Pods that comes nearest to its share, which may be none.

    Our own Pods together weigh *local*. The weights are scaled down only if their sum is above *most*.
    A peer that has any Pod counts as at least its number in *least*.
    """
    total = sum(weights.values())
    if total > most:
        return {
            peer: max(round(min(1, weight)), round(weight * most / total)) for peer, weight in weights.items()
        }
    return {
        peer: _nearest_count(weight, local + total - weight, (least or {}).get(peer, 1))
        for peer, weight in weights.items()
    }


def _nearest_count(weight: float, others: float, least: int) -> int:
    """Return the whole number whose share is nearest to that of *weight*, beside that of the *others*."""
    if not others:
        return round(weight)
    lower, upper = (0, least) if weight < least else (int(weight), int(weight) + 1)
    low, wanted, high = (count / (count + others) for count in (lower, weight, upper))
    return lower if wanted - low <= high - wanted else min(upper, ceil(weight))


def counts_without_local_pods(
    weights: Mapping[str, float], least: Mapping[str, int], finer: int
) -> dict[str, int]:
    """Return small numbers of Pods in the proportion of *weights*, for a hostname that only peers serve.

    If possible, each peer gets at least its number in *least*. A few Pods stay as they are, so that a change
    of one peer leaves the mirrors of the others alone. The sum is at most about 100 times *finer*.
    """
    total = sum(weights.values())
    if total <= max(_FEW, sum(least.values())) and all(weights[peer] >= least[peer] for peer in weights):
        return {peer: round(weight) for peer, weight in weights.items()}
    return _smallest_counts(weights, least, finer * _FINEST, _TOLERANCE)


def counts_for_standbys(weights: Mapping[str, float], least: Mapping[str, int]) -> dict[str, int]:
    """Return very few Pods for each standby peer, roughly in the proportion of *weights*.

    The proportion counts only from the loss of the last local Pod until peerd notices that.
    """
    return _smallest_counts(weights, least, _FEW, _TOLERANCE_OF_STANDBYS) if weights else {}


def _smallest_counts(
    weights: Mapping[str, float], least: Mapping[str, int], most: int, tolerance: float
) -> dict[str, int]:
    """Return the smallest whole numbers whose fractions are within *tolerance* of those of *weights*.

    Each peer gets at least its number in *least*. The search ends at a sum of about *most*.
    """
    total = sum(weights.values())
    kinds = Counter((weight / total, least[peer]) for peer, weight in weights.items())  # most peers are alike
    most = max(most, 4 * sum(least.values()))
    fewest = min(most, int(max(need / part for part, need in kinds)))
    for whole in range(fewest, most + 1):
        counts = {part: round(whole * part) or 1 for part, _ in kinds}
        pods = sum(counts[part] * peers for (part, _), peers in kinds.items())
        if all(counts[part] >= need and abs(counts[part] / pods - part) <= tolerance for part, need in kinds):
            break
    return {peer: counts[weight / total] for peer, weight in weights.items()}
