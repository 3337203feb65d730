"""Writes the demo's manifests with the ports of this run, and edits them as a user would."""

import string
from collections.abc import Iterator, Mapping
from importlib.resources import files
from importlib.resources.abc import Traversable
from pathlib import Path

from peerd.model.documents import read_yaml

SERVICE = "catalog"
NAMESPACE = "books"
HOST = f"{SERVICE}.{NAMESPACE}.svc.cluster.local"
GLOBAL_HOST = f"ratings.{NAMESPACE}.mesh.internal"
"""The global name of a Service that only west has."""
SERVICE_PORT = 80
POD_PORT = 8080
_LOCAL_LABELS = "labels: {app: catalog}"
_GLOBAL_LABELS = 'labels: {app: catalog, istio.io/global: "true"}'


def write_manifests(
    cluster: str, target: Path, ports: Mapping[str, int], addresses: Mapping[str, str] | None = None
) -> None:
    """Write the manifests of *cluster* into *target*, and replace each `${…}` with its value in *ports*.

    *addresses* maps prefixes of Pod addresses to new prefixes, so that the demo's Pods can listen on this
    machine.
    """
    _copy(files(__package__) / "manifests" / cluster, target, ports, addresses or {})


def _copy(source: Traversable, target: Path, ports: Mapping[str, int], addresses: Mapping[str, str]) -> None:
    target.mkdir(parents=True, exist_ok=True)
    for entry in source.iterdir():
        if entry.is_dir():
            _copy(entry, target / entry.name, ports, addresses)
        elif entry.name.endswith(".yaml"):
            text = string.Template(entry.read_text("utf-8")).substitute(ports)
            for old, new in addresses.items():
                text = text.replace(old, new)
            (target / entry.name).write_text(text, "utf-8")


def pods(manifests: Path) -> Iterator[tuple[str, str, str]]:
    """Yield namespace, account and address of each application Pod. Its Service has the account's name."""
    for path in sorted(manifests.glob("*/*.yaml")):
        for tree in read_yaml(path.read_bytes()):
            if tree["kind"] == "Pod":
                yield (
                    tree["metadata"]["namespace"],
                    tree["spec"]["serviceAccountName"],
                    tree["status"]["podIP"],
                )


def label(manifests: Path, *, is_global: bool) -> None:
    """Give SERVICE the label istio.io/global, or take it away."""
    path = manifests / NAMESPACE / f"{SERVICE}.yaml"
    old, new = (_LOCAL_LABELS, _GLOBAL_LABELS) if is_global else (_GLOBAL_LABELS, _LOCAL_LABELS)
    path.write_text(path.read_text("utf-8").replace(old, new), "utf-8")
