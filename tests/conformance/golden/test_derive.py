"""Derivation returns the same as a real istiod, for every recorded case.

`derive/<case>/input.yaml` has the objects as an API server returned them. `expected.json` has istiod's
answer. The tests compare all fields, and also the version of each address.
"""

import pytest

from peerd.xds.core.address import encode_address
from tests.support.oracles import golden
from tests.support.oracles.golden_quirks import expected_addresses, expected_policies
from tests.support.oracles.ztunnel_rules import violations

CASES = golden.cases()


def test_there_are_cases():
    assert len(CASES) >= 19


@pytest.mark.parametrize("case", CASES)
def test_addresses_match_istiod(case):
    actual = {name: golden.address_json(record) for name, record in golden.derive(case).addresses if record}
    assert actual == expected_addresses(case)[0]


@pytest.mark.parametrize("case", CASES)
def test_versions_match_istiod(case):
    """When a mesh moves from istiod to peerd, no address is sent again, because the versions are equal."""
    ours = {name: encode_address(record).version for name, record in golden.derive(case).addresses if record}
    versions = expected_addresses(case)[1]
    assert {name: ours[name] for name in versions} == versions


@pytest.mark.parametrize("case", CASES)
def test_policies_match_istiod(case):
    actual = {name: golden.policy_json(record) for name, record in golden.derive(case).policies if record}
    assert actual == expected_policies(case)


@pytest.mark.parametrize("case", CASES)
def test_ztunnel_accepts_all_of_it(case):
    """ztunnel's rules are in wire-contract §1.6.

    A workload with neither an address nor a gateway is allowed: istiod sends it and ztunnel accepts it.
    """
    commit = golden.derive(case)
    records = [record for _, record in (*commit.addresses, *commit.policies) if record is not None]
    assert [
        text for record in records for text in violations(record) if "nobody can reach it" not in text
    ] == []
