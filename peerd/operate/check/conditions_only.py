"""Decides whether the conditions that peerd wrote can stand in for a peerd that cannot be asked.

Asking peerd takes a port-forward, which many users may not open. Conditions need only the right to list
objects. But they stay as they are when peerd stops, so they count only while peerd is seen to run.
"""

from peerd.operate.check.facts import ClusterFacts
from peerd.operate.times import seconds_of
from peerd.operate.trees import Tree, is_ready

_LEASE_SECONDS = 60.0
"""A Lease that was not renewed for this long has no holder. This includes a margin for clock skew."""


def is_asked(here: ClusterFacts) -> bool:
    """Return whether a peerd of the cluster has told its links and problems."""
    return any({"overview", "peers", "diagnostics"} <= pod.pages.keys() for pod in here.replicas)


def why_not_asked(here: ClusterFacts) -> str:
    errors = (error for replica in here.replicas for error in replica.problems.values())
    return next(errors, here.unknown.get("peerd", "no peerd answers"))


def is_renewed(here: ClusterFacts, lease: Tree) -> bool:
    """Return whether a replica of peerd has renewed the *lease* just now."""
    renewed = lease["spec"].get("renewTime")
    return bool(renewed) and here.now - seconds_of(renewed) < _LEASE_SECONDS


def is_down(here: ClusterFacts) -> bool:
    """Return whether the cluster is known to have no ready Pod of peerd."""
    pods = here.objects.get("peerd pods")
    return pods is not None and not any(is_ready(pod) for pod in pods)


def why_conditions_may_be_stale(here: ClusterFacts) -> str:
    """Return why the cluster's conditions cannot be trusted now, or "" if peerd keeps them current.

    The Lease is the better sign, because a ready Pod may be unable to write. But Kubernetes' role `view`
    does not include Leases.
    """
    if is_down(here):
        return "no Pod of peerd is ready"
    if "leases" in here.objects:
        lease = here.lease
        is_held = lease is not None and lease["spec"].get("holderIdentity") and is_renewed(here, lease)
        return "" if is_held else "no Pod of peerd holds its Lease"
    return "" if here.objects.get("peerd pods") else "you may list neither peerd's Pods nor its Lease"
