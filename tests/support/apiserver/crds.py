"""Installs the CustomResourceDefinitions of the kinds that peerd reads."""

from collections.abc import Iterable, Set
from functools import partial
from pathlib import Path
from typing import Any

import yaml

from peerd.model.kube.kinds import KINDS
from tests.support.apiserver.client import ApiFailure, Client
from tests.support.helm.build import built
from tests.support.waiting import eventually

OWN = Path(__file__).parents[3] / "manifests" / "crds"
MULTICLUSTER = Path(__file__).parent / "multicluster.yaml"


_CHARTS = {("monitoring.coreos.com", "PodMonitor"), ("monitoring.coreos.com", "PrometheusRule")}
WANTED = {(kind.group, kind.name) for kind in KINDS} | _CHARTS
"""The kinds that peerd reads, and those that the charts create."""


def files(directory: Path) -> list[Path]:
    """Return all CRD files: those in *directory*, OWN and the output of `make helm`, then MULTICLUSTER."""
    folders = (directory, OWN, built() / "crds")
    return [path for folder in folders for path in sorted(folder.glob("*.yaml"))] + [MULTICLUSTER]


def wanted(directory: Path, kinds: Set[tuple[str, str]] = WANTED) -> list[dict[str, Any]]:
    by_kind = {}
    for path in files(directory):
        for tree in yaml.load_all(path.read_bytes(), Loader=yaml.CSafeLoader):
            if tree and tree["kind"] == "CustomResourceDefinition":
                by_kind[tree["spec"]["group"], tree["spec"]["names"]["kind"]] = tree
    return [tree for key, tree in by_kind.items() if key in kinds]


def install(admin: Client, definitions: Iterable[dict[str, Any]]) -> None:
    for tree in definitions:
        admin.create({key: tree[key] for key in tree if key != "status"})
    until_served(admin)


def until_served(admin: Client) -> None:
    for definition in admin.items("apiextensions.k8s.io/v1", "CustomResourceDefinition"):
        spec = definition["spec"]
        for version in spec["versions"]:
            if version["served"]:
                eventually(partial(_served, admin, spec, version["name"]), definition["metadata"]["name"])


def _served(admin: Client, spec: dict[str, Any], version: str) -> bool:
    try:
        admin.items(f"{spec['group']}/{version}", spec["names"]["kind"])
    except LookupError, ApiFailure:
        return False
    return True
