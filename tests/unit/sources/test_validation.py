"""In every kind, peerd corrects or reports the fields, types and enum values that an API server refuses."""

import copy

import pytest

from peerd.model.documents import DuplicateField
from peerd.model.kube.kinds import KINDS
from peerd.sources.fields import specifications
from peerd.sources.manifests import parse
from peerd.sources.validation import FaultKind, check_fields, path_text

TIME = "2026-01-31T08:00:00Z"
PLAIN = {
    "string": "x",
    "integer": 1,
    "number": 0.5,
    "boolean": True,
    "integer or string": 8,
    "any": {"a": "x"},
}


class Word(str):
    """A value of an enum."""

    __slots__ = ()


def example(word, deep=4):
    """Return a valid value for *word*, which is a type in fields.json."""
    shape, _, rest = word.partition(" of ")
    if word in PLAIN:
        return PLAIN[word]
    if word == "time":
        return TIME
    if shape == "one":
        return Word(rest.split("|")[-1])
    if shape == "list":
        return [example(rest, deep)]
    if shape == "map":
        return {"free": example(rest, deep)}
    fields = specifications()[word]
    return {
        name.removesuffix("!"): example(below, deep - 1)
        for name, below in fields.items()
        if name.endswith("!") or deep > 0
    }


def objects(value, path=()):
    """Yield the path and the value of every nested object that has named fields."""
    if isinstance(value, dict):
        if "free" not in value and value != PLAIN["any"]:
            yield path, value
        for key, below in value.items():
            yield from objects(below, (*path, key if key != "free" else "[free]"))
    elif isinstance(value, list):
        for index, below in enumerate(value):
            yield from objects(below, (*path, index))


KIND_NAMES = [kind.name for kind in KINDS]


@pytest.mark.parametrize("kind", KIND_NAMES)
def test_valid_objects_do_not_change(kind):
    tree = example(kind)
    checked, faults = check_fields(kind, tree)
    assert faults == []
    assert checked == tree


@pytest.mark.parametrize("kind", KIND_NAMES)
def test_an_unknown_field_is_reported_at_every_place(kind):
    tree = example(kind, 2)
    for path, holder in list(objects(tree)):
        holder["unheardOf"] = 1
        _, faults = check_fields(kind, tree)
        del holder["unheardOf"]
        assert [(fault.field, fault.kind) for fault in faults] == [
            (path_text((*path, "unheardOf")), FaultKind.UNKNOWN)
        ]


@pytest.mark.parametrize("kind", KIND_NAMES)
def test_a_duplicate_field_is_reported_at_every_place(kind):
    """The last value counts, as in other YAML parsers."""
    tree = example(kind, 2)
    for path, holder in list(objects(tree)):
        for name in list(holder):
            holder[DuplicateField(name, 7)] = "other"
            checked, (fault,) = check_fields(kind, tree)
            del holder[DuplicateField(name, 7)]
            assert fault.field == path_text((*path, name))
            assert "is written twice (again in line 7)" in fault.message
            assert checked == tree


def scalars(value, path=()):
    if isinstance(value, dict):
        for key, below in value.items():
            yield from scalars(below, (*path, key))
    elif isinstance(value, list):
        for index, below in enumerate(value):
            yield from scalars(below, (*path, index))
    else:
        yield path, value


def put(tree, path, value):
    changed = copy.deepcopy(tree)
    holder = changed
    for step in path[:-1]:
        holder = holder[step]
    holder[path[-1]] = value
    return changed


def spellings(value):
    """Return other ways to write a value, and whether an API server accepts them."""
    if value == TIME:
        return [
            ("2026-01-31T10:00:00+02:00", True),
            ("2026-01-31 08:00", False),
            ("2026-01-31t08:00:00z", False),
        ]
    if isinstance(value, Word):
        return [(value.lower(), False), (f" {value.upper()} ", False)]
    if isinstance(value, bool):
        return [("true", False), ("True", False)]
    return [(f"{value}", False), (float(value), False)] if isinstance(value, int) else []


@pytest.mark.parametrize("kind", KIND_NAMES)
def test_values_with_a_clear_meaning_are_corrected(kind):
    tree = example(kind, 3)
    tried = 0
    for path, value in scalars(tree):
        if path[0] in {"apiVersion", "kind"}:
            continue
        for written, accepted in spellings(value):
            if written == value and type(written) is type(value):
                continue
            checked, faults = check_fields(kind, put(tree, path, written))
            assert checked == tree, (path, written)
            assert [fault.kind for fault in faults] == ([] if accepted else [FaultKind.CORRECTED])
            tried += 1
    assert tried


@pytest.mark.parametrize(
    ("kind", "path", "written", "read"),
    [
        ("Service", ("spec", "ports", 0, "targetPort"), "http", "http"),
        ("Service", ("spec", "ports", 0, "targetPort"), "8080", 8080),
        ("Service", ("spec", "ports", 0, "port"), "http", "http"),  # decoding refuses it
        ("Pod", ("metadata", "creationTimestamp"), "9 January", None),  # the file's time counts
        ("Pod", ("metadata", "creationTimestamp"), "2026-01-31T10:00:00.25+02:00", "2026-01-31T08:00:00Z"),
        ("Pod", ("status", "conditions", 0, "status"), True, "True"),
        ("Service", ("spec", "type"), "Ingress", "Ingress"),
    ],
)
def test_single_values_are_corrected_or_kept(kind, path, written, read):
    checked, _ = check_fields(kind, put(example(kind, 3), path, written))
    for step in path[:-1]:
        checked = checked[step]
    assert checked.get(path[-1]) == read


@pytest.mark.provokes("SchemaViolated")
@pytest.mark.parametrize(
    ("text", "field", "fix"),
    [
        ("metadata: {name: a, label: {b: c}}", "metadata.label", "write labels, if that is meant"),
        ("metadata: {name: a, namespce: b}", "metadata.namespce", "write namespace, if that is meant"),
        ("metadata: {name: a}\nselector: {app: a}", "selector", "write it under spec, if that is meant"),
        (
            "metadata: {name: a}\nspec: {clusterIp: None}",
            "spec.clusterIp",
            "write clusterIP, if that is meant",
        ),
    ],
)
def test_a_fix_names_the_field_that_was_probably_meant(text, field, fix):
    manifest = parse("m.yaml", f"apiVersion: v1\nkind: Service\n{text}\n".encode(), 0.0)
    assert (field, fix) in [(problem.field, problem.fix) for problem in manifest.diagnostics]


def test_the_same_fault_of_several_objects_is_reported_once():
    text = "apiVersion: v1\nkind: Namespace\nmetadata: {name: n%d}\nspec: {newer: 1}\n"
    manifest = parse("m.yaml", "---\n".join(text % number for number in range(5)).encode(), 0.0)
    (problem,) = manifest.diagnostics
    assert (problem.object, problem.field) == ("Namespace/n0", "spec.newer")
    assert problem.message.endswith("(and 4 more like it in this file)")


@pytest.mark.parametrize(
    ("metadata", "field"),
    [
        ("{name: Web}", "metadata.name"),
        ("{name: 'web '}", "metadata.name"),
        ("{name: “web”}", "metadata.name"),
        ("{name: web, namespace: caf\\u00e9}", "metadata.namespace"),
        ("{name: web, labels: {app: a b}}", "metadata.labels[app]"),
    ],
)
def test_names_that_an_api_server_refuses_are_reported(metadata, field):
    text = f"apiVersion: v1\nkind: ConfigMap\nmetadata: {metadata}\n"
    assert [problem.field for problem in parse("m.yaml", text.encode(), 0.0).diagnostics] == [field]
