"""Warns before peerd reaches its container's memory limit. All replicas would, as they hold the same data."""

from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path

from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.process import ProcessProblem
from peerd.xds.admission import resident_bytes

_CGROUPS = Path("/sys/fs/cgroup/memory.max"), Path("/sys/fs/cgroup/memory/memory.limit_in_bytes")
_UNLIMITED = 1 << 60  # without a limit, cgroup v1 has a larger number, and v2 has "max"
_WARN_FROM, _WARN_UNTIL = 0.8, 0.75  # they differ, so that the warning does not flap


def memory_limit(files: Iterable[Path] = _CGROUPS) -> int:
    """Return the container's limit in bytes, or 0 if it has none. It can change while the Pod runs."""
    for file in files:
        with suppress(OSError, ValueError):
            limit = int(file.read_text())
            return limit if limit < _UNLIMITED else 0
    return 0


class MemoryWatch:
    """Compares the *resident* bytes of this process with its *limit*."""

    def __init__(
        self, limit: Callable[[], int] = memory_limit, resident: Callable[[], int] = resident_bytes
    ) -> None:
        self._limit, self._resident = limit, resident
        self._warns = False

    def problems(self) -> tuple[Diagnostic, ...]:
        limit = self._limit()
        self._warns = limit > 0 and self._resident() >= limit * (_WARN_UNTIL if self._warns else _WARN_FROM)
        return (ProcessProblem.MemoryNearLimit.of(limit >> 20, 2 * limit >> 20),) if self._warns else ()
