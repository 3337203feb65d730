"""Keep a restriction, such as `export-to`, that a mistake in a file would drop (decision D7).

It gets the value UNREADABLE. Derivation then reports it, and uses the value that allows least.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Any

from peerd.model import keys
from peerd.model.key import ANNOTATIONS, UNREADABLE, Key, similar_key
from peerd.model.kube.core import Namespace
from peerd.model.kube.meta import AnnotatedMeta
from peerd.sources.malformed import earlier_values, mapping_at
from peerd.sources.validation import Fault, FaultKind, Path

Tree = dict[Any, Any]

_ALSO = {"Namespace": keys.SYSTEM_NAMESPACE, "Gateway": keys.LINK, "ServiceExport": "Service"}


def keep_restrictions(kind: str, written: Tree, checked: Tree, faults: Sequence[Fault]) -> Tree:
    """Return the checked object, in which no faulty restriction has become an opening.

    *checked* and *faults* are what `check_fields` has made of *written*.
    """
    metadata = checked.get("metadata")
    if (checked is written and not faults) or not isinstance(metadata, dict):
        return checked
    lost = [
        each for fault in faults if fault.kind is not FaultKind.CORRECTED for each in _at(written, fault.path)
    ]
    lost += [each for each in mapping_at(written["metadata"], ANNOTATIONS).items() if each[1] is None]
    metadata = dict(metadata)
    if annotations := mapping_at(metadata, ANNOTATIONS):
        # A wrong type in the annotation of another program is no reason to drop the object.
        metadata[ANNOTATIONS] = {
            name: text
            for name, text in annotations.items()
            if isinstance(name, str) and (isinstance(text, str) or similar_key(name))
        }
    for key in _mentioned(kind, lost):
        metadata[key.place] = mapping_at(metadata, key.place) | {key.name: UNREADABLE}
    return {**checked, "metadata": metadata}


def closed_namespace(name: str, written: Tree) -> Namespace | None:
    """Return what stands in for a Namespace that cannot be decoded; None if it restricts nothing."""
    annotations = {
        key.name: UNREADABLE for key in _mentioned("Namespace", written) if key.place == ANNOTATIONS
    }
    return Namespace(AnnotatedMeta(name=name, annotations=annotations)) if annotations else None


def _mentioned(kind: str, value: object) -> Iterator[Key[object]]:
    pairs = list(pairwise([*_words(value), ""]))
    for key in keys.restrictions(kind, _ALSO.get(kind, "")):
        if any(key.may_be_meant(name, text) for name, text in pairs):
            yield key


def _words(value: object) -> Iterator[str]:
    if isinstance(value, (dict, list, tuple)):
        for each in value.items() if isinstance(value, dict) else value:
            yield from _words(each)
    else:
        yield from re.findall(r"[-\w./*]+", "" if value is None else str(value)) or [""]


def _at(tree: object, path: Path) -> Iterator[tuple[str, object]]:
    """Yield the field at *path* with its value. Of a field that is written twice, yield the lost values."""
    name = str(path[0]).strip("[]")
    if isinstance(tree, list):
        tree = {str(index): each for index, each in enumerate(tree)}
    if not isinstance(tree, dict) or name not in tree:
        return
    if path[1:]:
        yield from _at(tree[name], path[1:])
    else:
        yield from ((name, each) for each in earlier_values(tree, name) or [tree[name]])
