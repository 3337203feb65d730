"""From the last release that wrote each endpoint as a WorkloadEntry, and back to it."""

import os
import time

import pytest

from tests.real.clusters import SYSTEM, at_once, until
from tests.real.joined.streams import streaming
from tests.real.joined.team import ROOT, generated, istiod
from tests.real.operators import ROLES
from tests.support.rigs.documented import commands

PAGE = "docs/platform/upgrade.md"
RELEASED, IMAGE = "e6ece763", os.environ.get("PEERD_TEST_ENTRIES_IMAGE", "")


def _has_entries(cluster):
    return any("/autogensvc." in name for name in generated(cluster, "workloadentries"))


@pytest.mark.timeout(1800)
@pytest.mark.skipif(not IMAGE, reason=f"needs ENTRIES_IMAGE, the image of commit {RELEASED}")
def test_no_call_fails_in_the_upgrade_to_mirrors_and_on_the_way_back(with_istio, tmp_path):
    team = with_istio
    if team.images() != {IMAGE}:
        team.leave()
        team.run(f"git -C '{ROOT}' archive {RELEASED} peerd manifests | tar -x -C '{tmp_path}'")
        team.join(IMAGE, tmp_path)
    with streaming(team.usual_calls()) as streams:
        assert all(map(_has_entries, team.callers))
        with streams.step("the upgrade"):
            team.join(section=(PAGE, "Upgrade to mirrors"))
            until(lambda: not any(map(_has_entries, team.callers)), "the entries are gone", pause=3)
            time.sleep(5)
        with streams.step("the way back"):
            (text,) = commands(PAGE, "Go back to a release without mirrors")
            at_once(lambda role: team.run(text.replace("context east", f"context {role}")), ROLES)
            at_once(lambda cluster: cluster.settle(istiod(cluster)), team.clusters)
        assert all(map(_has_entries, team.callers))
        assert not any(cluster.get("secret", "peerd-mirrors", SYSTEM) for cluster in team.clusters)
