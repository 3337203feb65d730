"""A real istiod gets the same clusters by remote secrets and by peerd. Only listed differences may show.

`PEERD_TEST_SEEDS=200-400` tries other random meshes, at most 240 at once.
"""

import os
import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from peerd.model.mirror import IDENTITIES, MirrorPod, MirrorSlice
from tests.conformance.addon import meshes
from tests.conformance.addon.intended import DIFFERENCES, compare
from tests.conformance.addon.meshes import PEERS
from tests.support.builders.drafts import EAST
from tests.support.rigs.bare_istiod import ServedMirrors, needs_istiod, remote_secret
from tests.support.rigs.bare_istiod.callers import INGRESS, SIDECAR, WAYPOINT, ZTUNNEL, AskedIstiod, used
from tests.support.rigs.drafted import Drafted, StoredWithoutRoutes
from tests.support.rigs.subsets import SubsetGateway

PAGE = Path(__file__).parents[3] / "docs/reference/remote-secrets.md"
SEEDS = range(*map(int, os.environ.get("PEERD_TEST_SEEDS", "0-200").split("-")))
NO_STATUS = {"AMBIENT_ENABLE_STATUS": "false", "PILOT_ENABLE_GATEWAY_API_STATUS": "false"}


def test_the_manual_lists_exactly_the_differences_that_may_show():
    assert re.findall(r"^\| \*\*(.+?)\*\*", PAGE.read_text(), re.MULTILINE) == list(DIFFERENCES)


@needs_istiod
@pytest.mark.timeout(3600)
def test_callers_get_what_remote_secrets_would_give_them(new_api_server, tmp_path):
    drafts, clusters = meshes.drafts(SEEDS), Drafted(PEERS)
    clusters.show(drafts)
    gateway = SubsetGateway(clusters.east)
    servers, stored = {}, {}
    for site, trees in clusters.trees.items():
        servers[site] = new_api_server()
        stored[site] = StoredWithoutRoutes(servers[site])
        stored[site].show(trees.values())
    secrets = [remote_secret(site.name, servers[site]) for site in PEERS]
    stored[EAST].show([*clusters.trees[EAST].values(), *secrets])
    istiod = AskedIstiod(servers[EAST], tmp_path, flags=NO_STATUS)
    with istiod:
        by_secrets = istiod.settled(drafts)
    for site in PEERS:
        servers[site].stop()

    with ServedMirrors(clusters.east.mirrored) as mirrors:
        stored[EAST].show([*clusters.of_east(), mirrors.secret()])
        with istiod:
            by_peerd = past_our_gateway(gateway, istiod.settled(drafts))
            mirrors.show(dict(spoiled(*item) for item in clusters.east.mirrored.items()))
            by_mistake = past_our_gateway(gateway, istiod.settled(drafts))

    unlisted, counts = compare(drafts, by_secrets, by_peerd)
    print(counts)
    assert not unlisted, "\n".join(f"{question}\n{text}" for question, text in unlisted.items())
    noticed, _ = compare(drafts, by_secrets, by_mistake)
    assert {(question.host.split(".")[1], question.caller) for question in noticed} == {
        *(("hydra", caller) for caller in (ZTUNNEL, INGRESS, SIDECAR)),
        ("dns", ZTUNNEL),
        *(("argo-rollouts", caller) for caller in (ZTUNNEL, INGRESS)),
        *(("flagger", caller) for caller in (WAYPOINT, INGRESS)),
    }


def past_our_gateway(gateway, answers):
    """Give each peer's gateway the weights of those addresses for subsets that lead to it."""
    for question, answer in answers.items():
        paths = []
        for path in answer.paths:
            route = gateway.route(f"{question.host}:{question.port}", path.address)
            paths.append(path._replace(address=gateway.gateway_of(route)) if route else path)
        if tuple(paths) != answer.paths:
            kept = [paths[answer.paths.index(path)] for path in used(answer.paths, question.caller)]
            answers[question] = answer._replace(paths=tuple(used(kept, ZTUNNEL)))  # that adds equal ones up
    return answers


def spoiled(key, record):
    """Give one mesh a wrong port, one a wrong account, and two a wrong weight."""
    match key[0], key[2], record:
        case "near", "hydra", MirrorPod() | MirrorSlice():
            record = replace(record, ports=tuple((name, port + 1) for name, port in record.ports))
        case cluster, "dns", MirrorPod() if cluster in {"west", IDENTITIES}:
            record = replace(record, account="wrong")
        case "west", "argo-rollouts" | "flagger", MirrorSlice():
            record = replace(record, endpoints=record.endpoints[:1], bare=0)
    return key, record
