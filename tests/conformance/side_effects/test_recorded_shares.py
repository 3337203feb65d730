"""No change of shares slips into a release: fixed set-ups have the shares that were recorded for them."""

import pytest

from tests.conformance.side_effects.recorded_shares import PARTS, moves, present, recorded

_ADVICE = (
    "If these calls should move, run `python -m tests.conformance.side_effects.recorded_shares`, and say in "
    "CHANGELOG.md which calls move."
)


@pytest.mark.parametrize("part", range(PARTS))
def test_calls_go_where_they_went(part: int) -> None:
    record = recorded()
    assert len(record) >= 200
    moved = list(moves(record, present(list(record)[part::PARTS])))
    assert not moved, "\n".join([*moved, _ADVICE])
