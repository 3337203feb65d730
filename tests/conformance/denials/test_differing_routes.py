"""What west's route refuses or changes holds for east, and harmless differences keep no request in east.

`answers-routes.json.xz` has the answers of real proxies to batch 48, as `run.py 48 49 FILE` writes them.
"""

import json
import lzma
from pathlib import Path

from tests.conformance.denials.derived import Derived
from tests.conformance.denials.judge import PASSED, REFUSED, STAYED, judge
from tests.conformance.denials.route_differences import BINDING
from tests.conformance.denials.setups import EQUAL, Batch

SEED = 48


def test_peerd_still_opens_the_ways_on_which_only_harmless_routes_were_skipped():
    recorded = Path(__file__).with_name("answers-routes.json.xz").read_bytes()
    batch, record = Batch(SEED, EQUAL), json.loads(lzma.decompress(recorded))[str(SEED)]
    assert Derived(batch).open_ways(batch.setups) == record[EQUAL]["open"], "record real answers anew"
    found = list(judge(batch, record))
    assert {each.kind for each in found} == {PASSED, REFUSED, STAYED}
    assert {each.setup.traits["binding"] for each in found if each.kind == REFUSED} == set(BINDING)
    ordinary = (each for each in found if each.question.host != each.setup.global_host)
    assert {each.kind for each in ordinary if not each.setup.traits["binding"]} == {PASSED}
