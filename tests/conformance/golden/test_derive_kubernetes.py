"""Runs every recorded case through a real API server and the Kubernetes source.

The objects are created in their original order (tests/support/rigs/golden_cluster.py). The result must be the
same as with the directory source. There is one difference: the Kubernetes source reads a Gateway's address
only from `status`, not from `spec`.
"""

import asyncio

import pytest

from peerd.xds.core.address import encode_address
from tests.support.oracles import golden
from tests.support.oracles.golden_quirks import expected_addresses, expected_policies
from tests.support.rigs import golden_cluster
from tests.support.rigs.kube_read import read


@pytest.mark.parametrize("case", golden.cases())
async def test_api_server_and_directory_give_the_same_result(api_server, case):
    await asyncio.to_thread(golden_cluster.load, api_server, golden.DERIVE / case / "input.yaml")
    commit = golden.derived(await read(api_server))
    addresses = {name: record for name, record in commit.addresses if record}
    expected, versions = expected_addresses(case, from_directory=False)
    assert {name: golden.address_json(record) for name, record in addresses.items()} == expected
    assert {name: encode_address(addresses[name]).version for name in versions} == versions
    policies = {name: golden.policy_json(record) for name, record in commit.policies if record}
    assert policies == expected_policies(case)
