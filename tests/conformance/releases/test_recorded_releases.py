"""Replays what the real Argo Rollouts and Flagger wrote in two clusters, one change at a time (README.md)."""

import json
from itertools import permutations
from pathlib import Path

import pytest

from peerd.model.gateway_config import PAST_WAYPOINT
from tests.support.builders.attached import ORDINARY, SERVER
from tests.support.rigs.addon import for_envoys
from tests.support.rigs.clusters import gone
from tests.support.rigs.two_waypoints import SERVICE, conditions, new_cluster, settle, write

STABLE = {"argo-rollouts": ORDINARY, "flagger": ORDINARY.replace("reviews", "reviews-primary")}


def replay(tool, east, west):
    """Apply a recording with the rig's names. From its first step on, yield the step and each change."""
    text = Path(__file__).with_name(f"{tool}.jsonl").read_text("utf-8")
    step = ""
    for line in map(
        json.loads, text.replace("limited", "reviews").replace('"waypoint"', '"wp"').splitlines()
    ):
        step = line.get("step", step)
        if tree := line.get("object"):
            cluster = east if line["cluster"] == "east" else west
            tree["metadata"]["namespace"] = "shop"
            if line["exists"]:
                write(cluster, tree)
            else:
                cluster.apply([gone(tree["kind"], "shop", tree["metadata"]["name"])])
        settle(east, west)
        if step and tree:
            yield step, line


@pytest.mark.parametrize("tool", STABLE)
def test_after_each_change_both_clusters_call_the_others_stable_pods_without_a_warning(tool):
    clusters = [new_cluster(*names, (), only_asked_names=True) for names in permutations(("east", "west"))]
    with_canary = set()
    for cluster in clusters:
        cluster.apply([gone("Pod", "shop", SERVER["metadata"]["name"])])
    for step, line in replay(tool, *clusters):
        for cluster in clusters:
            routed = conditions(cluster)["Routed"]
            assert for_envoys(cluster, STABLE[tool]), line
            assert cluster.gateway_clusters[f"{PAST_WAYPOINT}{STABLE[tool]}:80"].audience.issuers, line
            assert (routed.status, cluster.codes(SERVICE)) == ("True", []), line
            if "reviews-canary" in routed.message:
                with_canary.add((step, cluster.info.cluster))
    assert with_canary == {
        ("west releases", "west"),
        ("both release", "east"),
        ("both release", "west"),
        ("west aborts", "west"),
    }
