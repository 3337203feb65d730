"""Requests to a subset keep their version behind west's waypoint, and pass none of its policies.

`answers-subsets.json.xz` has the answers of real proxies to batch 71, as `run.py 71 72 FILE` writes them.
"""

import json
import lzma
from pathlib import Path

from tests.conformance.denials.derived import Derived
from tests.conformance.denials.judge import (
    HOLE,
    PASSED,
    REFUSED,
    UNEXPLAINED,
    WRONG_VERSION,
    judge,
    names_subset,
)
from tests.conformance.denials.setups import EQUAL, WAYS, Batch
from tests.conformance.denials.subsets import COOKIE, FIRST_DENY, NO_RULE

SEED = 71


def test_peerd_still_leads_subsets_by_the_ways_that_were_recorded_as_safe():
    recorded = Path(__file__).with_name("answers-subsets.json.xz").read_bytes()
    batch, record = Batch(SEED, EQUAL), json.loads(lzma.decompress(recorded))[str(SEED)]
    assert Derived(batch).open_ways(batch.setups) == record[EQUAL]["open"], "record real answers anew"
    found = [each for way in WAYS for each in judge(Batch(SEED, way), record)]
    assert {each.kind for each in found}.isdisjoint({HOLE, UNEXPLAINED, WRONG_VERSION})
    seen = {(each.setup.traits["subsets"], each.kind) for each in found if names_subset(each)}
    assert seen >= {(COOKIE, PASSED), (NO_RULE, PASSED), (FIRST_DENY, REFUSED)}
