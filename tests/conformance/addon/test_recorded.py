"""The models that judge mode addon read peerd's objects as a real istiod did."""

from collections import Counter
from pathlib import Path

import yaml

from peerd.model.address import Service, Workload
from tests.support.oracles.istiod_model import istiod
from tests.support.oracles.istiod_model.multi_network import entries_for_envoys
from tests.support.rigs.addon import FLAGS
from tests.support.rigs.clusters import put


def test_ztunnels_and_envoys_get_the_recorded_endpoints():
    recorded = yaml.safe_load(Path(__file__).with_name("recorded.yaml").read_text())
    objects = [put(tree["kind"], tree).object for tree in recorded["objects"]]
    records = istiod(objects, FLAGS)
    answers = {
        key: {
            "identities": sorted(each.subject_alt_names),
            "waypoint": each.waypoint and each.waypoint.destination.hostname,
            "ztunnels": Counter(),
            "envoys": sum(entry.spec.weight for entry in entries_for_envoys(objects, each.hostname)),
        }
        for key, each in records.items()
        if isinstance(each, Service)
    }
    for each in records.values():
        for entry in each.services if isinstance(each, Workload) else ():
            answers[entry.service]["ztunnels"][each.network] += each.weight
    assert answers == recorded["answers"]
