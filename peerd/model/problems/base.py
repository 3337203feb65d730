"""How a problem is declared, and how it becomes a `Diagnostic`."""

from string import Formatter
from typing import ClassVar

from peerd.model.diagnostic import Diagnostic, Level

OR_RUN_ISTIOD = "; or run an istiod, with peerd in mode addon"
"""The end of a fix for a cluster without an istiod, if its owner may want what only Envoys can do."""


class Area:
    """A group of problems. Its docstring is its heading in docs/reference/problems.md."""

    guide: ClassVar[str]
    """The page of the manual that explains the area, with or without an anchor."""

    @classmethod
    def has(cls, diagnostic: Diagnostic) -> bool:
        return diagnostic.code in vars(cls)


class Problem[*Arguments]:
    """One kind of problem. Its name in its `Area` is its code, which never changes after a release.

    *text* says what is wrong, and *fix* what to do. Both are templates for `str.format`. The type arguments
    are the types of their variables, in the order in which these first appear. *reason* is needed
    only if a condition of its own shows the problem, under another word than the code. *without_istiod*
    replaces a *fix* that needs an istiod in the clusters that have none. It has no variables.

    The other arguments are only for the reference, whose reader sees neither an object nor the values of the
    variables. *subject* stands before a *text* that begins with its verb. *means* and *remedy* replace a
    *text* or *fix* that says too little without these values.
    """

    severity: ClassVar[Level]

    def __init__(
        self,
        text: str,
        fix: str,
        reason: str = "",
        *,
        without_istiod: str = "",
        subject: str = "",
        means: str = "",
        remedy: str = "",
    ) -> None:
        self.text, self.fix, self.reason, self.without_istiod = text, fix, reason, without_istiod
        self.means, self.remedy = means or f"{subject} {text}".lstrip(), remedy or fix
        names = (name for _, name, _, _ in Formatter().parse(f"{text} {fix}") if name)
        self.variables = tuple(dict.fromkeys(names))

    def __set_name__(self, area: type[Area], name: str) -> None:
        self.code, self.reason = name, self.reason or name

    def __call__(
        self, obj: str, field: str, *arguments: *Arguments, where: str = "", blocks_start: bool = False
    ) -> Diagnostic:
        """Return the record which says that *field* of the object *obj* has this problem."""
        given: tuple[object, ...] = arguments
        values = dict(zip(self.variables, given, strict=True))
        text, fix = self.text.format_map(values), self.fix.format_map(values)
        return Diagnostic(obj, field, text, fix, self.severity, where, blocks_start, self.code)

    def of(self, *arguments: *Arguments) -> Diagnostic:
        """Return the record of a problem that no single object has."""
        return self("", "", *arguments)


class Error[*Arguments](Problem[*Arguments]):
    """Calls fail, or peerd ignores the object or a part of it. `peerd check` fails."""

    severity = Level.ERROR


class Warn[*Arguments](Problem[*Arguments]):
    """peerd uses the object, but the effect is probably not what its owner meant."""

    severity = Level.WARNING


class Info[*Arguments](Problem[*Arguments]):
    """Nothing is wrong, but the owner may want to know."""

    severity = Level.INFO
