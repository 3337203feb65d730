"""peerd warns before its container's memory limit ends it."""

import pytest

from peerd.observe.memory import MemoryWatch, memory_limit
from peerd.operate.check.problems import check_of, finding_of


@pytest.mark.provokes("MemoryNearLimit")
def test_the_warning_begins_at_four_fifths_and_does_not_flap():
    used = (mib << 20 for mib in (614, 615, 600, 570, 600))
    watch = MemoryWatch(lambda: 768 << 20, used.__next__)
    assert [len(watch.problems()) for _ in range(5)] == [0, 1, 1, 0, 0]


def test_check_names_the_value_to_set():
    (problem,) = MemoryWatch(lambda: 768 << 20, lambda: 700 << 20).problems()
    assert check_of(problem) == "problems"
    assert finding_of(problem).message.startswith("a replica of peerd")
    assert "resources.limits.memory=1536Mi" in finding_of(problem).fix


@pytest.mark.parametrize(("text", "warnings"), [("1048576\n", 1), ("max\n", 0), ("9223372036854771712\n", 0)])
def test_only_a_real_limit_of_either_cgroup_version_counts(tmp_path, text, warnings):
    (file := tmp_path / "limit").write_text(text)
    limit = memory_limit([tmp_path / "missing", file])
    assert (limit >> 20, len(MemoryWatch(lambda: limit, lambda: 1 << 30).problems())) == (warnings, warnings)
