"""A real ztunnel chooses the clusters that its model chooses, in the meshes of test_routed.py."""

import json
import subprocess
import sys

import pytest

from tests.e2e.ztunnels import ZTUNNEL, pytestmark  # noqa: F401
from tests.support.rigs.documented import ROOT
from tests.support.rigs.namespaces import alone


@pytest.mark.parametrize("seed", range(20))
def test_a_real_ztunnel_confirms_the_model(seed):
    command = [sys.executable, "-m", "tests.conformance.standalone.real_choice", ZTUNNEL, str(seed)]
    output = subprocess.run(alone(command), cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout
    result = json.loads(output.splitlines()[-1])
    assert result["faults"] == []
    assert result["compared"] >= 10
