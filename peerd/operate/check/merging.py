"""Merges what several clusters have in common, so that `status` and `check` print it once."""

from collections.abc import Hashable, Iterator, Sequence

from msgspec.structs import replace

from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.record import Record
from peerd.operate.check.findings import Line, summary

Group = tuple[int, ...]
"""Some clusters, by their positions in the report."""


class Merged(Record, frozen=True):
    """A line that holds for a `group` of clusters. `check` is the id of its check."""

    group: Group
    check: str
    line: Line


def merge(clusters: Sequence[Sequence[tuple[str, Line]]], *, only_problems: bool) -> list[Merged]:
    """Return the lines of all *clusters*, with each statement once. Each line comes with its check's id.

    Two problems are the same even if they began at different times, or if their fixes name different
    contexts. With *only_problems*, nothing else is printed, so two lines may differ in what is fine.
    """
    seen: dict[Hashable, dict[int, Line]] = {}
    for position, lines in enumerate(clusters):
        for check, line in lines:
            for part in _statements(line, only_problems=only_problems):
                seen.setdefault(_identity(check, part), {})[position] = part
    merged = []
    for position, lines in enumerate(clusters):
        for check, line in lines:
            groups: dict[Group, list[dict[int, Line]]] = {}
            for part in _statements(line, only_problems=only_problems):
                copies = seen[_identity(check, part)]
                groups.setdefault(tuple(copies), []).append(copies)
            if list(groups) == [(position,)]:
                merged.append(Merged((position,), check, line))
                continue
            for group, statements in groups.items():
                if group[0] == position:  # the group's first cluster speaks for all
                    parts = [_with_all_fixes(list(copies.values())) for copies in statements]
                    merged.append(Merged(group, check, _joined(parts)))
    return merged


def _statements(line: Line, *, only_problems: bool) -> Iterator[Line]:
    """Yield a line for each problem. Yield the whole *line* if it has none, or also lists what is fine."""
    problems = [each for each in line.findings if each.severity > Level.OK]
    if not problems or (line.listed and not only_problems):
        yield line
        return
    yield from (Line(each.message, (each,), line.part) for each in problems)


def _identity(check: str, line: Line) -> Hashable:
    findings = tuple(replace(each, since="", fix="", details=()) for each in line.findings)
    return check, line.part, line.text, findings


def _with_all_fixes(copies: Sequence[Line]) -> Line:
    def finding(same: Sequence[Diagnostic]) -> Diagnostic:
        first, *others = dict.fromkeys(each.fix for each in same)
        since = min((each.since for each in same if each.since), default="")
        return replace(same[0], since=since, fix=first, other_fixes=tuple(others))

    same_findings = zip(*(each.findings for each in copies), strict=True)
    return replace(copies[0], findings=tuple(map(finding, same_findings)))


def _joined(parts: Sequence[Line]) -> Line:
    if len(parts) == 1:
        return parts[0]
    findings = tuple(each for part in parts for each in part.findings)
    return replace(parts[0], text=summary(findings, ""), findings=findings)
