"""All problems that the files of this package declare, by code."""

import importlib
import pkgutil
from typing import Any

from msgspec.structs import replace

from peerd.model import problems
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.base import Area, Problem

for _module in pkgutil.iter_modules(problems.__path__, f"{problems.__name__}."):
    importlib.import_module(_module.name)

AREAS: dict[type[Area], list[Problem[*tuple[Any, ...]]]] = {
    area: [each for each in vars(area).values() if isinstance(each, Problem)]
    for area in sorted(Area.__subclasses__(), key=lambda area: area.__doc__ or "")
}
PROBLEMS = {problem.code: problem for declared in AREAS.values() for problem in declared}


def without_istiod(diagnostic: Diagnostic) -> Diagnostic:
    """Return *diagnostic* with a fix that works in a cluster without an istiod."""
    problem = PROBLEMS.get(diagnostic.code)
    return (
        replace(diagnostic, fix=problem.without_istiod) if problem and problem.without_istiod else diagnostic
    )


def manual_of(code: str) -> str:
    return f"docs/reference/problems.md#{code.lower()}"
