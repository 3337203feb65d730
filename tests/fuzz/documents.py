"""Text from a user, at the reader of YAML and JSON and at everything that takes its values.

Each may raise only its own error. What the reader returns must be within its limits.
"""

from contextlib import suppress
from pathlib import Path

import msgspec

from peerd import limits
from peerd.derive.local.mesh import parse_mesh
from peerd.gateway import parameters
from peerd.gateway.manifests import ParameterError
from peerd.model.documents import UnreadableFileError, read_json, read_yaml
from peerd.model.json_depth import is_too_deep, shallow
from peerd.model.kube.core import ConfigMap
from peerd.operate.card import read_card
from peerd.operate.errors import NotDoneError
from peerd.operate.install.install_file import InvalidInstallFileError, read_install_file
from peerd.sources.manifests import parse

ROOT = Path(__file__).parents[2]


def size(value, depth):
    """Return the number of values, with aliases expanded."""
    if not isinstance(value, dict | list):
        return 1
    assert depth <= limits.DOCUMENT_DEPTH.value
    return 1 + sum(size(each, depth + 1) for each in (value.values() if isinstance(value, dict) else value))


def manifests(read, name):
    def check(raw):
        assert size(read(raw), 0) <= (limits.SOURCE_ALIASES.value + 2) * len(raw) + 1
        manifest = parse(name, raw, 0.0)
        msgspec.json.encode([manifest.diagnostics, *manifest.objects.values()])  # as the debug pages do

    return check


def from_api_server(raw):
    """Valid JSON stays valid and loses only its deepest levels, whatever its strings contain."""
    levels = limits.DOCUMENT_DEPTH.value - 3
    try:
        value = msgspec.json.decode(raw)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        shallow(raw)
        return
    cut = msgspec.json.decode(shallow(b"[" * levels + raw + b"]" * levels))
    size(cut, 1)
    for _ in range(levels):
        (cut,) = cut
    assert cut == value or is_too_deep(b"[" * levels + raw + b"]" * levels)


def mesh(raw):
    parse_mesh(
        msgspec.convert(
            {"metadata": {"name": "istio"}, "data": {"mesh": raw.decode(errors="replace")}}, ConfigMap
        )
    )


READERS = (
    (manifests(read_yaml, "m.yaml"), UnreadableFileError),
    (manifests(read_json, "m.json"), UnreadableFileError),
    (lambda raw: read_card("card", raw), NotDoneError),
    (read_install_file, InvalidInstallFileError),
    (mesh, ()),
    (lambda raw: parameters.read({"deployment": raw.decode(errors="replace")}), ParameterError),
    (from_api_server, ()),
)
WORDS = (
    *(
        "&a ",
        "*a",
        "<<: ",
        "? ",
        "- ",
        "---\n",
        "\n  ",
        "[]",
        "{}",
        "null",
        "true",
        ".nan",
        "0x",
        "1e9",
        "|\n",
    ),
    *("!!binary ", "!!timestamp 2026-01-01", "!!set ", "!!int ", "!!float ", "!!str ", "\\ud800", "\ufeff"),
)
"""The fuzzer's dictionary, because it cannot see into libyaml."""


def check(data):
    read, errors = READERS[int.from_bytes(data[:1]) % len(READERS)]
    with suppress(errors):
        read(data[1:])


def seeds():
    for path in sorted((ROOT / "peerd/demo/manifests/west").rglob("*.yaml")):
        for document in path.read_bytes().split(b"\n---\n"):
            yield b"\0" + document
    yield b"\0a: &a {b: [1, 2.0, ~, !!binary eA==]}\nc: {<<: [*a], d: *a, d: x}"
    yield b"\0" + POLICY
    yield b"\6" + msgspec.json.encode([read_yaml(POLICY), '\\"]{'])
    yield b"\1" + msgspec.json.encode(read_yaml(POLICY)[0])
    for number, name in ((2, "card.yaml"), (3, "description.yaml"), (3, "description-controller.yaml")):
        yield bytes([number]) + (ROOT / "tests/promises/e8cff3d2" / name).read_bytes()
    yield b"\4trustDomain: a\ndiscoverySelectors: [{matchLabels: {a: b}}]\ncaCertificates: [{pem: x}]"
    yield b"\5spec: {replicas: 2, template: {spec: {containers: [{name: a, resources: {}}]}}}"


POLICY = b"""kind: AuthorizationPolicy
apiVersion: security.istio.io/v1
metadata: {name: a, labels: {a: b}}
spec:
  action: DENY
  rules: [{from: [{source: {namespaces: [a]}}], to: [{operation: {ports: ["80"]}}]}]
"""
