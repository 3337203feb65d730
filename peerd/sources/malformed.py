"""Recognise input that does not say which objects it holds (decision D7).

An object that is no longer in a file or a feed counts as deleted. That is wrong if the object is still there,
but has a mistake in `apiVersion`, `kind` or `metadata`, or if only a part of a list has arrived. `Malformed`
says which objects such input may stand for. These objects keep their last good state.
"""

import difflib
import re
from typing import Any

from peerd.model import forms
from peerd.model.documents import DuplicateField
from peerd.model.kube.kinds import AUTHORIZATION_POLICY, KINDS_BY_NAME
from peerd.model.record import Record

Tree = dict[Any, Any]


class Malformed(Record, frozen=True):
    """The objects that a faulty document may stand for. An empty field fits every object."""

    kind: str = ""
    name: str = ""

    def fits(self, kind: str, name: str) -> bool:
        return self.kind in {"", kind} and self.name in {"", name}


_RESTRICTS = re.compile(
    r"security\.istio\.io|authori[sz]ationpolicy|peerauthentication|(istio|use)-waypoint"
    r"|rootnamespace|trustdomain|serviceentryvisibility|peerd\.io.(export|importer)|export-to",
    re.IGNORECASE,
)
"""Words of policies, of the objects that decide where policies apply, and of restricted exports."""
_HEAD = frozenset({"apiVersion", "metadata", "spec"})
_KIND = re.compile(r"""\bkind["']?\s*:\s*["']?(?!List\b)\w+\W""")


def may_restrict(document: object) -> bool:
    """Whether calls that should be refused may be allowed while *document* is left out."""
    if isinstance(document, str):
        return "apiVersion".startswith(document[:10])  # the beginning of a document that was cut off
    if isinstance(document, dict) and not document.get("kind") and document.keys() & _HEAD:
        return True
    return _RESTRICTS.search(str(document)) is not None


def file_may_restrict(raw: bytes) -> bool:
    """Like `may_restrict`, for a file that cannot be parsed."""
    text = raw.replace(b"\0", b"").decode("latin-1")  # finds ASCII words in every Unicode encoding
    is_cut_off = not text.strip() or ("apiVersion" in text and _KIND.search(text) is None)
    return is_cut_off or _RESTRICTS.search(text) is not None


def may_begin_manifests(beginning: bytes) -> bool:
    """Whether a file that is too large to read may have policies. A log or a dump has none."""
    return b"apiVersion" in beginning.replace(b"\0", b"") or file_may_restrict(beginning)


def mapping_at(tree: object, name: str) -> Tree:
    """Return the field *name*; empty if it is missing or is no mapping."""
    value = tree.get(name) if isinstance(tree, dict) else None
    return value if isinstance(value, dict) else {}


def name_in(tree: Tree) -> str:
    name = mapping_at(tree, "metadata").get("name")
    return name if isinstance(name, str) else ""


_OTHER_PROJECTS = {
    ("networking.istio.io", "Gateway"),
    ("serving.knative.dev", "Service"),
    ("policy.linkerd.io", "AuthorizationPolicy"),
    ("security.istio.io", "RequestAuthentication"),
}
"""Real kinds that look like a typo in one of ours."""


def intended_kind(api_version: str, kind_name: str) -> str:
    """Return the kind that an unknown *api_version* and *kind_name* probably mean, or the empty string."""
    group = api_version.rpartition("/")[0]
    if (group, kind_name) in _OTHER_PROJECTS:
        return ""
    secures = group == AUTHORIZATION_POLICY.group  # all other kinds of this group are our policies
    names = {name.lower(): name for name, kind in KINDS_BY_NAME.items() if kind.group == group or not secures}
    matches = difflib.get_close_matches(kind_name.lower(), names, 1, 0.0 if secures else 0.85)
    return names[matches[0]] if matches else ""


def is_merged(tree: Tree) -> bool:
    """Whether *tree* is several objects without `---` between them. Only the last one is read."""
    return bool(earlier_values(tree, "metadata"))


def has_doubtful_namespace(tree: Tree) -> bool:
    """Whether the object's author probably meant another namespace than the one that is read."""
    metadata = tree["metadata"]
    namespace = metadata.get("namespace")
    if namespace:
        twice = any(earlier != namespace for earlier in earlier_values(metadata, "namespace"))
        return twice or not forms.fits(forms.NAMESPACE, str(namespace))
    near = (tree, tree.get("spec"), metadata, *metadata.values())
    misplaced = any("namespace" in each for each in near if isinstance(each, dict))
    names = [key.lower().partition(":")[0] for key in (*tree, *metadata) if isinstance(key, str)]
    return misplaced or "ns" in names or bool(difflib.get_close_matches("namespace", names, 1, 0.7))


def earlier_values(tree: Tree, name: str) -> list[Any]:
    """Return the values that are lost because the field *name* is written again."""
    return [value for key, value in tree.items() if type(key) is DuplicateField and key.name == name]


_MORE = re.compile(
    r"continu.*|remaining.*|next.*|(has_?)?(more|next).*|(is_?)?truncated|errors?", re.IGNORECASE
)


def unfinished(listing: Tree) -> str:
    """Return the field in which a list says that it is a page of a longer list, or that an error occurred."""
    for prefix, tree in (("metadata.", mapping_at(listing, "metadata")), ("", listing)):
        for key, value in tree.items():
            if value and _MORE.fullmatch(str(key)):
                return f"{prefix}{key}"
    return ""
