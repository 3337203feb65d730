"""For names that are not global, peerd chooses the same traffic distribution as istiod."""

import pytest

from peerd.derive.local.services import SAME_NODE, SAME_ZONE, distribution


@pytest.mark.parametrize(
    ("spec", "own", "inherited", "expected"),
    [
        ("PreferSameNode", "PreferClose", "", SAME_NODE),
        ("preferclose", "", "", None),
        ("", "PREFERSAMEZONE", "", SAME_ZONE),
        ("", "", "preferSameNode", SAME_NODE),
        ("", "Any", "PreferClose", None),
        ("PreferNetwork", "", "PreferClose", SAME_ZONE),
        ("", "PreferNetwork", "", None),
    ],
)
def test_distribution_is_spec_then_annotation_then_namespace(spec, own, inherited, expected):
    assert distribution(spec, own, inherited) == expected
