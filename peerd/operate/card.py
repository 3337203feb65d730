"""The card of a cluster has all the data that other clusters need to link to it. It has no secrets."""

import difflib
import re
from collections.abc import Iterator
from typing import Annotated, Any

import msgspec

from peerd.model.documents import DuplicateField, UnreadableFileError, read_settings
from peerd.model.record import Record
from peerd.operate.errors import NotDoneError

KIND = "ClusterCard"
_GROUP, _VERSION = "multicluster.peerd.io", 1
API_VERSION = f"{_GROUP}/v{_VERSION}"


class _Part(Record, frozen=True, rename="camel", omit_defaults=True):
    """A part of a card."""


class Address(_Part, frozen=True):
    """`type` is IPAddress or Hostname, as in a Gateway."""

    type: str
    value: str


class ControlPlane(_Part, frozen=True):
    """The identity of the cluster's peerd."""

    namespace: str
    service_account: str


Port = Annotated[int, msgspec.Meta(ge=1, le=65_535)]


class GatewayCard(_Part, frozen=True):
    """The cluster's east-west gateway. `data_port` is for HBONE, and `control_port` is for control planes.

    `service_type` is `loadbalancer`, `nodeport` or `clusterip`.
    """

    namespace: str
    service_account: str
    service_type: str
    addresses: tuple[Address, ...]
    data_port: Port
    control_port: Port


class CertificatesCard(_Part, frozen=True):
    """SHA-256 hashes of the public keys of the issuing CA and trusted roots, as in `peerd certs show`."""

    issuer: str
    roots: tuple[str, ...]
    roots_pem: str = ""  # the roots themselves, for a cluster that approves them
    root: str = ""  # the one under which the cluster signs


class Card(_Part, frozen=True):
    """One cluster."""

    cluster: str
    network: str
    trust_domain: str
    control_plane: ControlPlane
    gateway: GatewayCard
    certificates: CertificatesCard
    region: str = ""
    zone: str = ""
    uid: str = ""  # of the system Namespace; it tells two clusters of one name apart


def write_card(card: Card) -> dict[str, Any]:
    return {"apiVersion": API_VERSION, "kind": KIND, **msgspec.to_builtins(card)}


def read_card(name: str, raw: bytes) -> tuple[Card, tuple[str, ...]]:
    """Return the card in file *name*, and warnings about its fields; raises NotDoneError."""
    try:
        tree = read_settings(raw)
    except UnreadableFileError as error:
        raise NotDoneError(f"{name}: {error}") from error
    how = "make one with `peerd multicluster card`"
    if not isinstance(tree, dict) or tree.get("kind") != KIND:
        kind = tree.get("kind") if isinstance(tree, dict) else None
        problem = f"is a {kind}, not a card" if kind else "is empty or is not a card"
        raise NotDoneError(f"{name}: {problem}; {how}")
    version = str(tree.get("apiVersion"))
    if version != API_VERSION:
        newer = re.fullmatch(rf"{re.escape(_GROUP)}/v(\d{{1,9}})", version)
        if newer and int(newer[1]) > _VERSION:
            fix = f"this peerd reads {API_VERSION}; use a newer peerd here, or an older one to make the file"
        else:
            fix = f"write {API_VERSION}, or {how}"
        raise NotDoneError(f"{name}: apiVersion is {version}; {fix}")
    warnings = tuple(f"{name}: {text}" for text in _unknown_fields(name, tree, Card))
    try:
        card = msgspec.convert(tree, Card)
    except msgspec.ValidationError as error:
        raise NotDoneError(f"{name}: {error}; {how}") from error
    if not card.gateway.addresses:
        raise NotDoneError(f"{name}: gateway.addresses is empty; write the address of the cluster's gateway")
    gateway = msgspec.structs.replace(card.gateway, service_type=card.gateway.service_type.lower())
    return msgspec.structs.replace(card, gateway=gateway), warnings


def _unknown_fields(name: str, tree: dict[Any, Any], kind: Any) -> Iterator[str]:
    """Yield a warning for each unknown field; raises NotDoneError if any field is written twice."""
    fields = {field.encode_name: field.type for field in msgspec.structs.fields(kind)}
    for key, value in tree.items():
        if isinstance(key, DuplicateField):
            raise NotDoneError(f"{name}: line {key.line}: {key.name} is written twice; remove one of the two")
        if isinstance(value, dict) and hasattr(fields.get(key), "__struct_fields__"):
            yield from _unknown_fields(name, value, fields[key])
        elif key not in {*fields, "apiVersion", "kind"}:
            close = difflib.get_close_matches(str(key), fields, 1)
            yield f"{key} is not a field of a card" + (
                f"; write {close[0]}, if you mean that" if close else ""
            )
