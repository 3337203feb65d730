"""Reads the two annotations that list clusters: `export-to` and `importers`.

Both restrict something. So a list with a mistake, even in the annotation's name, is a list of no clusters.
"""

import re
from difflib import SequenceMatcher
from functools import lru_cache

from peerd.derive.problems import error
from peerd.limits import LISTED_CLUSTERS, hit
from peerd.model import forms
from peerd.model.audience import EVERYBODY, EXPORT_TO, IMPORTERS, NOBODY, KnownCluster, split_list
from peerd.model.diagnostic import Diagnostic, annotation_field
from peerd.model.kube.meta import AnnotatedMeta
from peerd.model.record import Record

TO_NOBODY = "no other cluster gets the service"

_SHA256 = re.compile(r"[0-9a-f]{64}")
_AFTER_DOMAIN = re.compile(r"(?<=peerd\.io)[-._]")
_EFFECTS = {EXPORT_TO: TO_NOBODY, IMPORTERS: "no cluster may import from this one"}
_EXAMPLES = {EXPORT_TO: '"east,north"', IMPORTERS: '"east,north=<SHA-256 of its CA\'s key>"'}


class ClusterList(Record, frozen=True):
    """What one object's annotation says."""

    object: str  # as in a Diagnostic
    names: tuple[str, ...] | None = ()  # None: all clusters
    pins: tuple[KnownCluster, ...] = ()  # only in `importers`
    mistake: Diagnostic | None = None


def read_list(annotation: str, where: str, meta: AnnotatedMeta) -> ClusterList | None:
    """Return None if the object *where* does not have the annotation, nor anything that resembles it."""

    def mistake(field: str, text: str, fix: str) -> ClusterList:
        return ClusterList(where, mistake=error(where, field, f"{text}, so {_EFFECTS[annotation]}", fix))

    for place, keys in (("labels", meta.labels), ("annotations", meta.annotations)):
        for key in keys:
            if _resembles(key, annotation) and (place, key) != ("annotations", annotation):
                fix = f"write the annotation {annotation} instead"
                return mistake(f"metadata.{place}[{key}]", "is not read", fix)
    if annotation not in meta.annotations:
        return None
    entries = split_list(meta.annotations[annotation])
    if problem := _problem(entries, with_pins=annotation == IMPORTERS):
        fix = (
            f"write cluster ids with commas between them, such as {_EXAMPLES[annotation]},"
            f' or "{EVERYBODY}", or "{NOBODY}"'
        )
        return mistake(annotation_field(annotation), problem, fix)
    pairs = [_split(entry) for entry in entries if entry != NOBODY]
    names = None if EVERYBODY in entries else tuple(sorted({cluster for cluster, _ in pairs}))
    return ClusterList(where, names, tuple(KnownCluster(*pair) for pair in pairs if pair[1]))


def misplaced_list(where: str, meta: AnnotatedMeta) -> ClusterList | None:
    """Return a list of no clusters if the ServiceExport *where* tries to restrict its Service."""
    listed = read_list(EXPORT_TO, where, meta)
    if listed is None or listed.names is None:
        return None
    text, fix = f"is not read there, so {TO_NOBODY}", "move it to the Service"
    return ClusterList(where, mistake=error(where, annotation_field(EXPORT_TO), text, fix))


def _split(entry: str) -> tuple[str, str]:
    cluster, _, issuer = entry.partition("=")
    return cluster.strip(), issuer.strip().replace(":", "").lower()


def _problem(entries: tuple[str, ...], *, with_pins: bool) -> str:
    if not entries:
        return "is empty or is not a string"
    if len(entries) > LISTED_CLUSTERS.value:
        hit(LISTED_CLUSTERS)
        return f"has more than {LISTED_CLUSTERS.value} entries"
    if entries in {(EVERYBODY,), (NOBODY,)}:
        return ""
    problems = (_entry_problem(entry, with_pins=with_pins, for_all=EVERYBODY in entries) for entry in entries)
    return next(filter(None, problems), "")


def _entry_problem(entry: str, *, with_pins: bool, for_all: bool) -> str:
    cluster, issuer = _split(entry) if with_pins else (entry, "")
    if cluster == NOBODY or (for_all and entry != EVERYBODY and not issuer):
        return f"has {NOBODY if cluster == NOBODY else EVERYBODY!r} beside other entries"
    if entry != EVERYBODY and not forms.fits(forms.CLUSTER_ID, cluster):
        return f"{cluster!r:.80} is not a cluster id"
    if "=" in entry and not _SHA256.fullmatch(issuer):
        return f"the issuer of {cluster} is not a SHA-256"
    return ""


@lru_cache(4096)
def _resembles(key: str, annotation: str) -> bool:
    """Istio's `networking.istio.io/exportTo` does not count."""
    # The slash may be misspelt too.
    prefix, _, name = _AFTER_DOMAIN.sub("/", key.lower()).rpartition("/")
    right_prefix, _, right_name = annotation.rpartition("/")
    is_ours = "peerd" in prefix or SequenceMatcher(None, prefix, right_prefix).ratio() >= 0.7
    return is_ours and SequenceMatcher(None, name, right_name).ratio() >= 0.8
