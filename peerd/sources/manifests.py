"""Parse a YAML or JSON file of manifests. It may have several documents and `List` objects (decision D7)."""

import datetime as dt
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import msgspec

from peerd.model.diagnostic import Diagnostic
from peerd.model.documents import read_json, read_yaml
from peerd.model.kube.kinds import KINDS_BY_NAME, Kind, kind_of
from peerd.model.kube.meta import KubeObject, ObjectKey, ObjectMeta
from peerd.model.printable import some
from peerd.model.problems.sources import SourceProblem
from peerd.model.record import Record
from peerd.sources import malformed
from peerd.sources.decode import DecodeError, decode_checked
from peerd.sources.defaults import complete
from peerd.sources.faulty_policies import POLICIES
from peerd.sources.faulty_restrictions import closed_namespace
from peerd.sources.malformed import Malformed
from peerd.sources.validation import Fault, check_names

_UID_NAMESPACE = uuid.UUID("6f5b3c1e-8f6a-5d0b-9a44-0c7f5c1d2e3a")

FileKey = tuple[str, ObjectKey]


class UnknownKind(Record, frozen=True, order=True):
    """A kind that appears in a file but is not one of the kinds that peerd reads."""

    api_version: str
    kind: str
    object: str  # the first object of this kind
    fix: str = "nothing to do, unless apiVersion or kind is misspelt"

    def diagnostic(self, where: str) -> Diagnostic:
        return SourceProblem.KindUnknown(
            self.object, "kind", self.api_version, self.kind, self.fix, where=where
        )


class Manifest(Record, frozen=True):
    """The content of one file."""

    objects: dict[FileKey, KubeObject]
    # Objects that could not be read in full. They keep their last good state. A broken policy is also in
    # `objects`, in a restricted form. That form is used if the policy has no last good state.
    broken: tuple[FileKey, ...] = ()
    unknown: tuple[UnknownKind, ...] = ()
    diagnostics: tuple[Diagnostic, ...] = ()
    # The creation times that peerd chose for objects without one in the file. The next parse reuses them.
    created: dict[FileKey, str] = {}
    # Documents that do not say which objects they are. The objects that they may hide stay.
    malformed: tuple[Malformed, ...] = ()


def parse(path: str, raw: bytes, modified: float, created: Mapping[FileKey, str] | None = None) -> Manifest:
    """Parse one file. Raises UnreadableFileError if it is not YAML or JSON.

    An object without a creation time gets *modified*, the file's time in seconds since 1970. *created* has
    the creation times from the last parse, so that an edit does not make an object younger.
    """
    documents = read_json(raw) if path.lower().endswith(".json") else read_yaml(raw)
    manifest = collect(path, documents, modified, created)
    if raw.strip():
        return manifest
    # Warn about an empty file, because a failed `kubectl get > file` leaves one behind.
    warning = SourceProblem.FileEmpty("(no object)", "(whole file)", where=path, blocks_start=True)
    return msgspec.structs.replace(manifest, diagnostics=(warning,))


def collect(
    path: str,
    documents: Sequence[Any],
    modified: float,
    created: Mapping[FileKey, str] | None = None,
    *,
    only_objects: bool = False,
) -> Manifest:
    """Return the objects of *documents*; the other arguments are those of `parse`.

    With *only_objects*, a document that is not a named object counts as an error message of the inventory.
    Without it, the document may be for another program, like a `kustomization.yaml`.
    """
    time = dt.datetime.fromtimestamp(modified, dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    parser = _Parser(path, time, created or {}, only_objects=only_objects)
    for number, document in enumerate(documents, start=1):
        parser.add(document, f"document {number}")
    parser.finish()
    return Manifest(
        parser.objects,
        tuple(sorted(parser.broken)),
        tuple(parser.unknown.values()),
        (*parser.diagnostics, *parser.warnings()),
        parser.created,
        tuple(parser.malformed),
    )


def with_last_good_objects(manifest: Manifest, previous: Manifest, where: str) -> Manifest:
    """Return *manifest* with the last good state of each object that is broken or may be hidden."""
    good = {
        key: previous.objects[key]
        for key in manifest.broken
        if key in previous.objects and key not in previous.broken
    }
    hidden = {key: previous.objects[key] for key in _hidden(manifest, previous)}
    broken = {key for key in manifest.broken if key not in good} | (hidden.keys() & previous.broken)
    created = {key: previous.created[key] for key in (*good, *hidden) if key in previous.created}
    notes: tuple[Diagnostic, ...] = ()
    if hidden:
        notes = (SourceProblem.ObjectHidden(labels_of(hidden), "(whole object)", where=where),)
    return msgspec.structs.replace(
        manifest,
        objects={**manifest.objects, **hidden, **good},
        broken=tuple(sorted(broken)),
        created={**manifest.created, **created},
        diagnostics=(*manifest.diagnostics, *notes),
    )


def labels_of(keys: Iterable[FileKey]) -> str:
    """Name the first three objects, and count the others."""
    return some([f"{kind}/{key}" for kind, key in sorted(keys)])


def _hidden(manifest: Manifest, previous: Manifest) -> Iterator[FileKey]:
    by_name: dict[str, list[Malformed]] = {}
    for part in manifest.malformed:
        by_name.setdefault(part.name, []).append(part)
    for kind, key in previous.objects.keys() - manifest.objects.keys() - set(manifest.broken):
        if any(part.fits(kind, key.name) for name in ("", key.name) for part in by_name.get(name, ())):
            yield kind, key


class _Parser:
    def __init__(
        self, path: str, modified: str, previous: Mapping[FileKey, str], *, only_objects: bool
    ) -> None:
        self._path = path
        self._only_objects = only_objects
        self._modified = modified
        self._previous = previous  # creation times
        self.created: dict[FileKey, str] = {}
        self.objects: dict[FileKey, KubeObject] = {}
        self.broken: set[FileKey] = set()
        self.unknown: dict[tuple[str, str], UnknownKind] = {}
        self.diagnostics: list[Diagnostic] = []
        self.malformed: dict[Malformed, None] = {}
        # By kind: the last list's place, and `malformed.unfinished`.
        self._lists: dict[str, tuple[str, str]] = {}
        self._faults: dict[tuple[object, ...], list[Diagnostic]] = {}  # groups of similar faults

    def finish(self) -> None:
        """Report lists whose last page is missing."""
        for kind_name, (place, field) in self._lists.items():
            if field:
                kind = kind_name.removesuffix("List")
                self._malformed(
                    Malformed(kind), SourceProblem.ListIncomplete(place, field), blocks_start=True
                )

    def warnings(self) -> Iterator[Diagnostic]:
        for first, *others in self._faults.values():
            more = f" (and {len(others)} more like it in this file)" if others else ""
            yield msgspec.structs.replace(first, message=first.message + more)

    def add(self, tree: object, place: str, item_type: tuple[str, str] | None = None) -> None:
        """Add a document or a list's item. *item_type* is the default apiVersion and kind for an item."""
        if tree is None:
            return  # an empty document: a comment, or a trailing separator
        if not isinstance(tree, dict):
            blocks = self._only_objects or malformed.may_restrict(tree)
            self._malformed(
                Malformed(), SourceProblem.NotAnObject(place, "(whole document)"), blocks_start=blocks
            )
            return
        if malformed.is_merged(tree):
            self._malformed(
                Malformed(),
                SourceProblem.ObjectsMerged(place, "metadata"),
                blocks_start=malformed.may_restrict(tree),
            )
        api_version, kind_name = tree.get("apiVersion"), tree.get("kind")
        if item_type is not None and kind_name is None:
            api_version, kind_name = item_type
        if not isinstance(api_version, str) or not isinstance(kind_name, str):
            field = "apiVersion" if not isinstance(api_version, str) else "kind"
            kind_name = kind_name if isinstance(kind_name, str) else ""
            part = Malformed(kind_name if kind_name in KINDS_BY_NAME else "", malformed.name_in(tree))
            blocks = (self._only_objects and not part.name) or malformed.may_restrict(tree)
            self._malformed(part, SourceProblem.KindMissing(place, field, field), blocks_start=blocks)
            return
        kind = kind_of(api_version, kind_name)
        if kind is not None:
            self._add_object(tree, kind, place)
        elif kind_name.endswith("List") and "items" in tree:
            self._lists[kind_name] = place, malformed.unfinished(tree)
            self._add_items(tree["items"], place, api_version, kind_name)
        else:
            self._add_unknown(tree, place, api_version, kind_name)

    def _add_items(self, items: object, place: str, api_version: str, kind_name: str) -> None:
        if items is not None and not isinstance(items, list):
            blocks = self._only_objects or malformed.may_restrict(items)
            self._malformed(Malformed(), SourceProblem.ItemsNotAList(place, "items"), blocks_start=blocks)
            return
        # An API server writes the items of a PodList without apiVersion and kind.
        item_type = None if kind_name == "List" else (api_version, kind_name.removesuffix("List"))
        for index, item in enumerate(items or ()):
            self.add(item, f"{place}, items[{index}]", item_type)

    def _add_unknown(self, tree: dict[Any, Any], place: str, api_version: str, kind_name: str) -> None:
        name, intended = malformed.name_in(tree), malformed.intended_kind(api_version, kind_name)
        is_list = "items" in tree or kind_name.endswith("List")
        if not name and not intended and (self._only_objects or is_list or kind_name == "Status"):
            self._malformed(
                Malformed(), SourceProblem.NeitherObjectNorList(place, "kind", kind_name), blocks_start=True
            )
            return
        metadata = malformed.mapping_at(tree, "metadata")
        parts = [kind_name, metadata.get("namespace"), metadata.get("name", "?")]
        unknown = UnknownKind(api_version, kind_name, "/".join(str(part) for part in parts if part))
        if fix := _unknown_kind_fix(tree, kind_name, intended):
            unknown = msgspec.structs.replace(unknown, fix=fix)
        if intended:
            self.malformed[Malformed(intended, name)] = None
            if malformed.may_restrict(tree):
                self._report(
                    SourceProblem.PolicyKindUnknown(unknown.object, "kind", api_version, kind_name, fix),
                    blocks_start=True,
                )
                return
        self.unknown.setdefault((api_version, kind_name), unknown)

    def _add_object(self, tree: dict[Any, Any], kind: Kind, place: str) -> None:
        metadata = malformed.mapping_at(tree, "metadata")
        name = metadata.get("name")
        if not isinstance(name, str) or not name:
            missing = name in (None, "")
            message = "is missing" if missing else "is not a string"
            fix = "name the object" if missing else 'write it in quotes: "…"'
            blocks = kind.name in POLICIES or malformed.may_restrict(tree)
            self._malformed(
                Malformed(kind.name),
                SourceProblem.NameMissing(f"{kind.name} in {place}", "metadata.name", message, fix),
                blocks_start=blocks,
            )
            return
        if "/" in name and kind.name in POLICIES:  # derivation would leave the policy out
            self._malformed(
                Malformed(kind.name),
                SourceProblem.PolicyNameHasSlash(f"{kind.name} in {place}", "metadata.name"),
                blocks_start=True,
            )
            return
        namespace = str(metadata.get("namespace") or "default") if kind.namespaced else ""
        key = (kind.name, ObjectKey(namespace, name))
        label = f"{kind.name}/{key[1]}"
        if kind.namespaced and malformed.has_doubtful_namespace(tree):
            self.malformed[Malformed(kind.name, name)] = None
            if kind.name in POLICIES:
                self._report(
                    SourceProblem.PolicyNamespaceUnclear(
                        f"{kind.name} {name} in {place}", "metadata.namespace"
                    ),
                    blocks_start=True,
                )
                if not metadata.get("namespace"):
                    return  # in the namespace `default`, the policy would refuse or admit the wrong callers
        try:
            value, faults, problems = decode_checked(kind, tree, self._path)
        except DecodeError as error:
            if key not in self.objects:  # otherwise this is a second copy, and the first one is used
                self.broken.add(key)
                if kind.name == "Namespace" and (closed := closed_namespace(name, tree)):
                    self.objects[key] = closed
            blocks = malformed.may_restrict(tree)
            self.diagnostics.append(msgspec.structs.replace(error.diagnostic, blocks_start=blocks))
            self._add_faults(kind, label, error.other_faults)
            return
        self._add_faults(kind, label, (*check_names(metadata), *faults))
        self.diagnostics.extend(problems)
        if key in self.objects:
            self._report(SourceProblem.ObjectTwiceInFile(label, place))
            return
        if problems:
            self.broken.add(key)
        value = msgspec.structs.replace(value, metadata=self._complete_metadata(value.metadata, key))
        value, warnings = complete(kind, value, self._path)
        self.objects[key] = value
        self.diagnostics.extend(warnings)

    def _add_faults(self, kind: Kind, label: str, faults: tuple[Fault, ...]) -> None:
        for fault in faults:
            names = tuple(part for part in fault.path if isinstance(part, str))
            similar = self._faults.setdefault((kind.name, names, fault.message), [])
            similar.append(fault.diagnostic(label, self._path))

    def _complete_metadata(self, metadata: ObjectMeta, key: FileKey) -> ObjectMeta:
        kind_name, (namespace, name) = key[0], (key[1].namespace, key[1].name)
        created = metadata.creation_timestamp
        if not created:
            created = self.created[key] = self._previous.get(key, self._modified)
        uid = metadata.uid or str(uuid.uuid5(_UID_NAMESPACE, f"{kind_name}/{namespace}/{name}"))
        return msgspec.structs.replace(metadata, namespace=namespace, uid=uid, creation_timestamp=created)

    def _malformed(self, part: Malformed, problem: Diagnostic, *, blocks_start: bool) -> None:
        self.malformed[part] = None
        self._report(problem, blocks_start=blocks_start)

    def _report(self, problem: Diagnostic, *, blocks_start: bool = False) -> None:
        self.diagnostics.append(msgspec.structs.replace(problem, where=self._path, blocks_start=blocks_start))


def _unknown_kind_fix(tree: dict[Any, Any], kind_name: str, intended: str) -> str:
    """Return more specific advice than the default `UnknownKind.fix`, or else the empty string."""
    if kind_name in KINDS_BY_NAME:
        kind = KINDS_BY_NAME[kind_name]
        version = f"{kind.group}/{kind.versions[0]}".lstrip("/")
        return f"write apiVersion: {version}, if you mean the {kind_name} that peerd knows"
    if malformed.mapping_at(tree, "spec").keys() & {"template", "jobTemplate"}:
        return "write its Pods, each with a status.podIP, because no controller creates Pods from files"
    return f"write kind: {intended}, if that is meant" if intended else ""
