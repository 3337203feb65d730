"""A file of manifests is parsed into complete objects. Each mistake is reported as one clear problem."""

# ruff: noqa: E501 (a table of whole messages)

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from peerd import limits
from peerd.model.documents import UnreadableFileError
from peerd.model.kube.kinds import KINDS
from peerd.model.kube.meta import ObjectKey
from peerd.sources.manifests import parse


def read(text, path="m.yaml", modified=0.0):
    return parse(path, text.encode(), modified)


def one(text):
    manifest = read(text)
    assert manifest.diagnostics == ()
    (value,) = manifest.objects.values()
    return value


def problems(text, path="m.yaml"):
    return [str(problem) for problem in read(text, path).diagnostics]


def test_an_empty_annotation_does_not_spoil_the_others():
    annotations = "{note: , peering.peerd.io/export-to: west}"
    text = f"apiVersion: v1\nkind: Namespace\nmetadata: {{name: a, annotations: {annotations}}}\n"
    assert one(text).metadata.annotations == {"peering.peerd.io/export-to": "west"}


def test_the_default_namespace_is_default_and_cluster_scoped_objects_have_none():
    text = "apiVersion: v1\nkind: {kind}\nmetadata: {{name: a{more}}}\nspec: {{clusterIP: None}}\n"
    assert list(read(text.format(kind="Service", more="")).objects) == [
        ("Service", ObjectKey("default", "a"))
    ]
    manifest = read(text.format(kind="Node", more=", namespace: stray"))
    assert list(manifest.objects) == [("Node", ObjectKey("", "a"))]


def test_a_missing_uid_comes_from_the_name_and_a_missing_creation_time_from_the_file():
    text = "apiVersion: v1\nkind: Namespace\nmetadata: {name: a}\n"
    first = read(text, modified=86_400.0)
    (value,) = first.objects.values()
    assert value.metadata.creation_timestamp == "1970-01-02T00:00:00Z"
    assert value.metadata.uid == one(text).metadata.uid
    given = one(
        "apiVersion: v1\nkind: Namespace\nmetadata: {name: a, uid: u, creationTimestamp: 2024-01-01T00:00:00Z}"
    )
    assert (given.metadata.uid, given.metadata.creation_timestamp) == ("u", "2024-01-01T00:00:00Z")


def test_scalars_are_parsed_as_kubernetes_does():
    """`12:30` is not read as a number, but it is reported because it is not a valid label value."""
    manifest = read(
        "apiVersion: v1\nkind: Namespace\n"
        'metadata: {name: a, labels: {at: 2024-01-01, t: 12:30, v: "1.0", o: "true", e: 1e}}\n'
    )
    (value,) = manifest.objects.values()
    assert value.metadata.labels == {"at": "2024-01-01", "t": "12:30", "v": "1.0", "o": "true", "e": "1e"}
    assert [problem.field for problem in manifest.diagnostics] == ["metadata.labels[t]"]


def test_null_fields_are_ignored():
    """kubectl writes empty fields as `labels: null` or `labels:`."""
    value = one(
        "apiVersion: v1\nkind: Pod\nmetadata: {name: a, labels: null}\nspec:\nstatus: {podIP: 10.0.0.1}\n"
    )
    assert value.metadata.labels == {}
    assert value.spec.service_account_name == "default"


def test_items_of_a_typed_list_need_no_kind():
    """The items of a PodList from `kubectl get --raw` have neither apiVersion nor kind."""
    manifest = read(
        '{"apiVersion": "v1", "kind": "PodList", "items": [{"metadata": {"name": "p", "namespace": "n"},'
        ' "status": {"podIP": "10.0.0.1"}}]}',
        path="m.json",
    )
    assert list(manifest.objects) == [("Pod", ObjectKey("n", "p"))]


@pytest.mark.provokes("NotAnObject", "KindMissing", "ItemsNotAList", "NameMissing", "ObjectTwiceInFile")
@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("- a\n", "m.yaml: document 1: (whole document): is not an object; start it with apiVersion and kind"),
        ("kind: Pod\n", "m.yaml: document 1: apiVersion: is missing or not a string; write apiVersion as kubectl shows it"),
        ("apiVersion: v1\n", "m.yaml: document 1: kind: is missing or not a string; write kind as kubectl shows it"),
        ("apiVersion: v1\nkind: Pod\n", "m.yaml: Pod in document 1: metadata.name: is missing; name the object"),
        (
            "apiVersion: v1\nkind: Pod\nmetadata: {name: 7}\n",
            'm.yaml: Pod in document 1: metadata.name: is not a string; write it in quotes: "…"',
        ),
        (
            "apiVersion: v1\nkind: List\nitems: {}\n",
            "m.yaml: document 1: items: is not a list; write items as a list of objects",
        ),
        (
            "apiVersion: v1\nkind: List\nitems: [7]\n",
            "m.yaml: document 1, items[0]: (whole document): is not an object; start it with apiVersion and kind",
        ),
        (
            "apiVersion: v1\nkind: Service\nmetadata: {name: s}\nspec: {ports: [{port: http}]}\n",
            "m.yaml: Service/default/s: spec.ports[0].port: is a string, not a whole number; write it as a whole number",
        ),
        (
            "apiVersion: v1\nkind: Namespace\nmetadata: {name: s}\n---\napiVersion: v1\nkind: Namespace\nmetadata: {name: s}\n",
            "m.yaml: Namespace/s: document 2: is in this file twice; the first one is used; remove one of them",
        ),
    ],
)  # fmt: skip
def test_each_mistake_is_reported_with_its_fix(text, problem):
    assert problems(text) == [problem]


def test_a_broken_second_copy_does_not_affect_the_first():
    text = "apiVersion: v1\nkind: Namespace\nmetadata: {name: a, labels: %s}\n"
    manifest = read(text % "{}" + "---\n" + text % "3")
    assert (len(manifest.objects), len(manifest.diagnostics), manifest.broken) == (1, 1, ())


def test_a_mistake_does_not_affect_other_documents():
    text = "apiVersion: v1\nkind: Namespace\nmetadata: {name: %s}\n"
    manifest = read(text % "a" + "---\nkind: 3\n---\n" + text % "b")
    assert [str(key) for _, key in manifest.objects] == ["a", "b"]
    assert len(manifest.diagnostics) == 1


@pytest.mark.parametrize(
    ("path", "raw", "message"),
    [
        ("m.yaml", b"a: [", r"is not valid YAML: line 2, column 1"),
        ("m.yaml", b"a: &x [*y]", "is not valid YAML"),
        ("m.yaml", b"\xff\xfe\xfa", "is not valid YAML"),
        ("m.yaml", b"a: !!python/object:os.system {}", "is not valid YAML"),
        ("m.json", b'{"a": ', "is not valid JSON"),
        ("m.json", b"\xff", "is not valid JSON"),
    ],
)
def test_invalid_yaml_and_json_are_refused(path, raw, message):
    with pytest.raises(UnreadableFileError, match=message):
        parse(path, raw, 0.0)


@pytest.mark.parametrize(
    "text",
    [
        "a: &a [*a]",
        "kind: Pod\nmetadata: &m {name: x, labels: *m}",
        "\n".join(["a0: &a0 x", *(f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 9)}]" for n in range(1, 12))]),
    ],
)
def test_aliases_that_expand_too_far_are_refused(text):
    before = limits.hits(limits.SOURCE_ALIASES)
    with pytest.raises(UnreadableFileError, match="has aliases that expand to far more than the file"):
        read(text)
    assert limits.hits(limits.SOURCE_ALIASES) == before + 1


@pytest.mark.provokes("FileEmpty")
@pytest.mark.parametrize("path", ["m.yaml", "m.json"])
def test_an_empty_file_gives_a_warning(path):
    """A failed `kubectl get … > m.yaml` leaves an empty file. A file with only a comment is deliberate."""
    assert problems("", path) == [
        f"{path}: (no object): (whole file): is empty; write it again, or delete it"
    ]
    assert problems("# later\n") == problems("# later\n---\n") == []


def test_ordinary_aliases_are_accepted():
    manifest = read(
        "apiVersion: v1\nkind: List\nitems:\n"
        "- {apiVersion: v1, kind: Namespace, metadata: {name: a, labels: &l {x: y}}}\n"
        "- {apiVersion: v1, kind: Namespace, metadata: {name: b, labels: *l}}\n"
    )
    assert [value.metadata.labels for value in manifest.objects.values()] == [{"x": "y"}] * 2


SCALARS = st.one_of(
    st.none(), st.booleans(), st.integers(-(2**70), 2**70), st.floats(allow_nan=False), st.text(max_size=8)
)
NAMES = st.sampled_from(
    """name namespace labels annotations uid metadata spec status items kind apiVersion ports port targetPort
    selector clusterIP clusterIPs podIP podIPs ip addresses value type listeners endpoints conditions hosts
    containers rules from source data mesh creationTimestamp""".split()  # noqa: SIM905 (shorter than a list)
)
TREES = st.recursive(
    SCALARS,
    lambda inner: st.one_of(st.lists(inner, max_size=3), st.dictionaries(NAMES, inner, max_size=5)),
    max_leaves=12,
)
OBJECTS = st.builds(
    lambda kind, body, metadata, named: {
        **body,
        "apiVersion": f"{kind.group}/{kind.versions[0]}".lstrip("/"),
        "kind": kind.name,
        "metadata": {**metadata, "name": "x"} if named else metadata,
    },
    st.sampled_from(KINDS),
    st.dictionaries(NAMES, TREES, max_size=5),
    st.dictionaries(NAMES, TREES, max_size=4),
    st.booleans(),
)


@given(
    st.one_of(OBJECTS, st.builds(lambda items: {"apiVersion": "v1", "kind": "List", "items": items}, TREES))
)
@settings(max_examples=200)
def test_any_tree_gives_objects_or_complete_problems(tree):
    raw = msgspec.json.encode(tree)
    for path in ("m.json", "m.yaml"):
        try:
            manifest = parse(path, raw, 0.0)
        except UnreadableFileError:
            assert path == "m.yaml"  # YAML knows fewer escapes than JSON
            continue
        for problem in manifest.diagnostics:
            assert problem.where == path
            assert problem.object
            assert problem.field
            assert problem.message
            assert problem.fix
        for (kind, key), value in manifest.objects.items():
            assert type(value).__name__ == kind
            assert value.key == key
            assert value.metadata.uid
            assert value.metadata.creation_timestamp


@given(st.binary(max_size=200))
@settings(max_examples=200)
def test_any_bytes_are_parsed_or_refused(raw):
    for path in ("m.json", "m.yaml"):
        try:
            parse(path, raw, 0.0)
        except UnreadableFileError:
            continue


@pytest.mark.parametrize("value", [b"!!bool x", b"!!timestamp x", b"!!int ''"])
def test_a_value_that_does_not_fit_its_tag_is_reported(value):
    with pytest.raises(UnreadableFileError, match="does not fit its !!tag"):
        parse("m.yaml", b"a: " + value, 0.0)
