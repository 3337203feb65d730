"""Parsers for the values of labels and annotations. Each raises ValueError with what is wrong."""

import math
import re
from collections.abc import Callable

from peerd.limits import BRIDGE_CALLERS, LISTED_CLUSTERS, STEERED_CLUSTERS, Limit, hit
from peerd.model import forms
from peerd.model.address import parse_number
from peerd.model.audience import EVERYBODY, NOBODY, ClusterList, KnownCluster
from peerd.model.bridge import ANY, Callers
from peerd.model.units import parse_duration

_LARGEST_NUMBER = 10_000
_STEERED_CLUSTER = re.compile(r"[^=\"'\[\]{}]{1,253}")
_CALLERS = re.compile(r"([a-z0-9][a-z0-9-]{0,62})/(\*|[a-z0-9][a-z0-9.-]{0,252})")


class PartlyValidError(ValueError):
    """A value has a mistake, but *valid* is safer to use than the default."""

    def __init__(self, text: str, valid: object) -> None:
        super().__init__(text)
        self.valid = valid


def split_list(text: str, limit: Limit | None = None) -> list[str]:
    """Split at commas, semicolons, spaces and line ends. `east = 10 %` is one entry."""
    joined = re.sub(r" (?=[=:%])|(?<=[=:]) ", "", " ".join(text.split()))
    entries = re.findall(r"[^,; ]+", joined)
    if limit is not None and not entries:
        raise ValueError("is empty")
    if limit is not None and len(entries) > limit.value:
        hit(limit)
        raise ValueError(f"has more than {limit.value} entries")
    return entries


def one_of(*words: str, any_case: bool = False) -> Callable[[str], str]:
    """Return a parser that accepts one of *words*, and returns it as it is written here."""

    def parse(text: str) -> str:
        for word in words:
            if text == word or (any_case and text.lower() == word.lower()):
                return word
        raise ValueError(f"{text!r:.80} is not one of {', '.join(words)}")

    return parse


def boolean(text: str) -> bool:
    return one_of("true", "false")(text) == "true"


def boolean_in_any_case(text: str) -> bool:
    return boolean(text.strip().lower())


def identity_part(form: forms.Form) -> Callable[[str], str]:
    """Return a parser for one part of an identity.

    An invalid value stays, because the default would admit an identity that nobody has named.
    """

    def parse(text: str) -> str:
        if not forms.fits(form, text):
            raise PartlyValidError(f"{text!r:.80} {form.problem}", text)
        return text

    return parse


def set_of(form: forms.Form) -> Callable[[str], frozenset[str]]:
    def parse(text: str) -> frozenset[str]:
        entries = frozenset(split_list(text.lower()))
        if not entries:
            raise ValueError("is empty")
        if invalid := {each for each in entries if not forms.fits(form, each)}:
            raise PartlyValidError(f"{min(invalid)!r:.80} {form.problem}", entries - invalid)
        return entries

    return parse


def percentage(text: str) -> int:
    if not re.fullmatch(r"0|[1-9][0-9]?|100", text):
        raise ValueError(f"{text!r:.80} is not a number from 0 to 100")
    return int(text)


def seconds(text: str, form: forms.Form = forms.DURATION) -> int:
    """Round up, because 0 can mean for ever."""
    duration = parse_duration(text)
    if duration is None or not forms.fits(form, text):
        raise ValueError(f"{text!r:.80} {form.problem}")
    return math.ceil(duration)


def sha256(text: str) -> str:
    digits = text.strip().replace(":", "").lower()
    if not forms.fits(forms.SHA256, digits):
        raise ValueError(f"{text!r:.80} {forms.SHA256.problem}")
    return digits


def issuers(text: str) -> dict[str, int]:
    """Each entry is `<issuer>`, or `<issuer>=<end>` in seconds since 1970."""
    entries = (each.partition("=") for each in split_list(text))
    return {sha256(issuer): int(end or 0) for issuer, _, end in entries}


def callers(text: str) -> tuple[Callers, ...]:
    entries = sorted(set(split_list(text, BRIDGE_CALLERS)))
    if entries == [ANY]:
        return (Callers(ANY, ANY),)
    for entry in entries:
        if not _CALLERS.fullmatch(entry):
            raise ValueError(f"{entry!r:.80} is not a namespace with a service account")
    return tuple(sorted(Callers(*entry.split("/")) for entry in entries))


def clusters(text: str) -> ClusterList:
    listed = pinned_clusters(text)
    if listed.pins:
        raise ValueError("takes only cluster ids, no issuers")
    return listed


def pinned_clusters(text: str) -> ClusterList:
    """Each entry is `<cluster>` or `<cluster>=<issuer>`. Only the second form can stand beside `*`."""
    entries = set(split_list(text, LISTED_CLUSTERS))
    if entries == {NOBODY}:
        return ClusterList()
    names, pins = set(), []
    for entry in sorted(entries - {EVERYBODY}):
        cluster, is_pinned, issuer = entry.partition("=")
        if cluster == NOBODY or (EVERYBODY in entries and not is_pinned):
            raise ValueError(f"has {NOBODY if cluster == NOBODY else EVERYBODY!r} beside other entries")
        if not forms.fits(forms.CLUSTER_ID, cluster):
            raise ValueError(f"{cluster!r:.80} {forms.CLUSTER_ID.problem}")
        names.add(cluster)
        if is_pinned:
            pins.append(KnownCluster(cluster, sha256(issuer)))
    return ClusterList(None if EVERYBODY in entries else tuple(sorted(names)), tuple(pins))


def one_way_callers(text: str) -> tuple[KnownCluster, ...]:
    listed = pinned_clusters(text)
    if listed.names is None or len(listed.names) != len({pin.cluster for pin in listed.pins}):
        raise ValueError("has an entry that is not of the form CLUSTER=ISSUER")
    return listed.pins


def failover(text: str) -> tuple[str, ...]:
    return () if _is_none(text) else _distinct_clusters(split_list(text, STEERED_CLUSTERS))


def weights(text: str) -> tuple[tuple[str, int], ...]:
    if _is_none(text):
        return ()
    names, numbers = [], []
    for entry in split_list(text, STEERED_CLUSTERS):
        cluster, _, weight = entry.rpartition("=" if "=" in entry else ":")  # an id may have colons
        if not cluster:
            raise ValueError(f"{entry!r:.80} is not of the form CLUSTER=WEIGHT")
        names.append(cluster)
        numbers.append(_number(weight.removesuffix("%")))
    if not any(numbers):
        raise ValueError("all weights are 0")
    if "%" in text and abs(sum(numbers) - 100) > len(numbers) / 2:  # each may be rounded, as in 3 x 33%
        raise ValueError(f"the percentages add up to {sum(numbers)}, not to 100")
    return tuple(zip(_distinct_clusters(names), numbers, strict=True))


def count(text: str) -> int:
    return 0 if _is_none(text) else _number(text.strip())


def _is_none(text: str) -> bool:
    """On a Service, this word cancels the annotation of the Namespace."""
    return text.strip().lower() == "none"


def _distinct_clusters(names: list[str]) -> tuple[str, ...]:
    for position, name in enumerate(names):
        if not _STEERED_CLUSTER.fullmatch(name):
            raise ValueError(f"{name!r:.80} {forms.CLUSTER_ID.problem}")
        if name in names[:position]:
            raise ValueError(f"names {name!r} twice")
    return tuple(names)


def _number(text: str) -> int:
    number = parse_number(text, _LARGEST_NUMBER)
    if number is None:
        raise ValueError(f"{text!r:.80} is not a whole number from 0 to {_LARGEST_NUMBER}")
    return number
