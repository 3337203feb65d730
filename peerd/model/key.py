"""How a label or an annotation is declared, read, and recognised if it is misspelt. keys.py has the table."""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass
from difflib import SequenceMatcher
from functools import lru_cache
from typing import Any, NamedTuple, Protocol, cast

from peerd.model.key_values import PartlyValidError
from peerd.model.record import Record

LABELS, ANNOTATIONS = "labels", "annotations"

UNREADABLE = "(unreadable)"
"""The value of a restriction that a file has in a wrong place, twice, or not as a string."""

KEYS: dict[str, Key[Any]] = {}
"""Every declared key, by its name."""

_BY_SPELLING: dict[str, Key[Any]] = {}
_BY_SHORT_NAME: dict[str, Key[Any]] = {}
_OWN_DOMAIN = re.compile(r"(?:^|\.)peerd\.io[-./_]", re.IGNORECASE)
_RELATED_DOMAIN = re.compile(r"peerd|\bperd\.|^pe+ring($|\.(pe|io|istio))|\bsolo\.io")


class Metadata(Protocol):
    """Anything that has labels and annotations."""

    @property
    def labels(self) -> Mapping[str, str]: ...

    @property
    def annotations(self) -> Mapping[str, str]: ...


class BareMetadata(Record, frozen=True):
    """Labels and annotations without an object."""

    labels: Mapping[str, str] = {}
    annotations: Mapping[str, str] = {}


class Mistake(NamedTuple):
    """Where a key is written wrongly, and what follows from that."""

    field: str
    text: str
    fix: str


@dataclass(frozen=True)
class Restriction[T]:
    """What a key that restricts something means if its name, its place or its value is wrong."""

    value: T
    effect: str
    similar: str  # a pattern for names in peerd's domains that may mean this key
    harmless: str = r"\*"  # a pattern for values that cannot mean a restriction


@dataclass
class Key[T]:
    """A label or an annotation. It is not hashable, so that it cannot be mistaken for its name."""

    name: str
    kinds: tuple[str, ...]  # where it has an effect; empty: that is not checked
    parse: Callable[[str], T]
    default: T
    meaning: str = ""  # for the reference page, in Markdown
    _: KW_ONLY
    example: str = ""
    place: str = ANNOTATIONS
    if_invalid: str = "it is ignored"
    may_be_empty: bool = True  # an empty value then counts as no value
    restriction: Restriction[T] | None = None

    def __post_init__(self) -> None:
        KEYS[self.name] = self
        _BY_SPELLING.update(dict.fromkeys(_spellings(self.name), self))
        if self.meaning:
            _BY_SHORT_NAME[split_name(self.name)[1]] = self

    def __str__(self) -> str:
        return self.name

    @property
    def field(self) -> str:
        return f"metadata.{self.place}[{self.name}]"

    def text(self, meta: Metadata | None) -> str:
        """Return the value as it is written; empty if there is none."""
        return "" if meta is None else self._written(meta).get(self.name, "")

    def read(self, *objects: Metadata | None) -> T:
        """Return the first valid value of *objects*, such as a Service and its Namespace, or the default."""
        return next(self.values(*objects), self.default)

    def values(self, *objects: Metadata | None) -> Iterator[T]:
        for meta in filter(None, objects):
            if self.restriction is not None and self.closing_mistake(meta):
                yield self.restriction.value
            elif self.name in self._written(meta):
                yield from self._parsed(self.text(meta))[0]

    def check(self, text: str) -> Mistake | None:
        """Return what is wrong with a value."""
        _, problem = self._parsed(text)
        return self._invalid(problem, self.if_invalid) if problem else None

    def closing_mistake(self, meta: Metadata) -> Mistake | None:
        """Return the mistake for which this restriction takes its safe value, if *meta* has one."""
        if self.restriction is None:
            return None
        effect, right = self.restriction.effect, self._written(meta).get(self.name)
        for place, written in ((LABELS, meta.labels), (ANNOTATIONS, meta.annotations)):
            for name, text in written.items():
                # Beside the right key, a similar name in a foreign domain is another program's.
                if text != right and self.may_be_meant(name, text) and (not right or in_related_domain(name)):
                    fix = f"write {self} under metadata.{self.place} instead, or remove it"
                    return Mistake(f"metadata.{place}[{name}]", f"is not read, so {effect}", fix)
        if right is None or not self.may_be_meant(self.name, right):
            return None
        usable, problem = self._parsed(right)
        return self._invalid(problem, effect) if problem and not usable else None

    def may_be_meant(self, name: str, text: str) -> bool:
        """Whether somebody who wrote this name and value may have meant this restriction."""
        rule = self.restriction
        return (
            rule is not None
            and _resembles(name, self.name, rule.similar)
            and not re.fullmatch(rule.harmless, text.strip())
        )

    def _written(self, meta: Metadata) -> Mapping[str, str]:
        return meta.labels if self.place == LABELS else meta.annotations

    def _parsed(self, text: str) -> tuple[tuple[T, ...], str]:
        """Return one value or none, and what is wrong."""
        if text == UNREADABLE:
            return (), "is misplaced, written twice or not a string"
        try:
            return ((self.parse(text),) if text.strip() or not self.may_be_empty else ()), ""
        except PartlyValidError as problem:
            return ((cast("T", problem.valid),) if problem.valid else ()), str(problem)
        except ValueError as problem:
            return (), str(problem)

    def _invalid(self, problem: str, effect: str) -> Mistake:
        return Mistake(self.field, f"{problem}, so {effect}", f'write a value like "{self.example}"')


def in_own_domain(name: str) -> bool:
    return _OWN_DOMAIN.search(name) is not None


def in_related_domain(name: str) -> bool:
    """Whether the domain is one in which peerd has keys, or a misspelling of it."""
    return _RELATED_DOMAIN.search(split_name(name)[0]) is not None


def split_name(name: str) -> tuple[str, str]:
    """Return the domain, and the letters and digits after it. The slash may be misspelt."""
    domain, _, short = _OWN_DOMAIN.sub(".peerd.io/", name.lower()).rpartition("/")
    return domain, _letters(short)


@lru_cache(4096)
def similar_key(name: str) -> Key[Any] | None:
    """Return the key that differs from *name* by at most its case, its punctuation and one letter."""
    return KEYS.get(name) or next(filter(None, map(_BY_SPELLING.get, _spellings(name))), None)


def key_in_other_domain(name: str) -> Key[Any] | None:
    return _BY_SHORT_NAME.get(split_name(name)[1])


@lru_cache(4096)
def concerns_peerd(name: str) -> bool:
    """Whether *name* is a key, or may be meant as one."""
    return bool(similar_key(name) or key_in_other_domain(name) or in_related_domain(name))


@lru_cache(4096)
def _resembles(name: str, restriction: str, similar: str) -> bool:
    (domain, short), right = split_name(name), split_name(restriction)[1]
    key = similar_key(name)
    if key and key.restriction:
        return key.name == restriction or bool(re.fullmatch(similar, short))
    if key and (not key.kinds or set(key.kinds) & set(KEYS[restriction].kinds)):
        return False  # that key may stand on the same object
    if in_related_domain(name):
        # Other products have keys in solo.io, too.
        fits = right in short if "solo.io" in domain else re.search(similar, short)
        return bool(fits) or SequenceMatcher(None, short, right).ratio() >= 0.8
    return short == right and (not domain or domain.endswith("istio.io"))


def _letters(text: str) -> str:
    return re.sub(r"[\W_]", "", text.lower())


def _spellings(name: str) -> list[str]:
    """Two names share a spelling if a letter was added, left out, replaced or moved."""
    letters = _letters(name[:80])
    return [letters, *(letters[:at] + letters[at + 1 :] for at in range(len(letters)))]
