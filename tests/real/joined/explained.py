"""Compares `peerd explain` with real calls."""

from tests.real.clusters import until
from tests.real.joined.streams import DENIED
from tests.real.with_istiod import shop


def expect_explained(team, plans):
    """For each stream, `explain` must name the clusters that answer it, or the policy that denies it.

    It does not follow an ingress gateway's request, and must say so.
    """
    for title, plan in plans.items():
        expected = {"unknown"} if plan.door else plan.answering

        def agrees(title=title, plan=plan, expected=expected):
            clusters = sorted(team.clusters, key=lambda cluster: cluster is not plan.cluster)
            said = shop.explain(
                clusters, plan.hosts[0], plan.path, {}, "deploy/door-istio" if plan.door else "one"
            )
            print(f"\n{title}: {said['verdict']}")
            return _outcome(said, clusters) == expected

        until(agrees, f"`peerd explain` agrees with the calls of {title}", 20, pause=5)


def _outcome(said, clusters):
    cause = said["cause"] or {}
    if not said["success"]:
        return {DENIED if cause["hop"] == "policy" else "failed"}
    if cause.get("hop") == "caller":
        return {cause["result"]}
    reached = {hop["cluster"] for hop in said["hops"] if hop["hop"] == "pods" and hop["share"]}
    return {cluster.context for cluster in clusters if cluster.id in reached}
