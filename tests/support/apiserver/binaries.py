"""Finds kube-apiserver, etcd and the CustomResourceDefinitions."""

import json
import os
import shutil
import tempfile
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from tests.support.apiserver.build import _CRDS, RECIPE, built


class MissingError(Exception):
    """There is no API server to start. The message says what to do."""


@dataclass(frozen=True)
class Binaries:
    """The commands that start etcd and kube-apiserver (without flags), and a directory of CRDs."""

    etcd: tuple[str, ...]
    kube_apiserver: tuple[str, ...]
    crds: Path


def find() -> Binaries:
    """Find kube-apiserver and etcd in envtest's `KUBEBUILDER_ASSETS`, else in the build of `make apiserver`.

    The CRDs come from Go modules. Without Go, `PEERD_CRDS` names their directory. Raises MissingError.
    """
    build_directory = built()
    crds = Path(os.environ["PEERD_CRDS"]) if os.environ.get("PEERD_CRDS") else build_directory / "crds"
    if assets := os.environ.get("KUBEBUILDER_ASSETS"):
        names = [str(Path(assets).absolute() / name) for name in ("etcd", "kube-apiserver")]
        if missing := [name for name in names if not os.access(name, os.X_OK)]:
            raise MissingError(f"KUBEBUILDER_ASSETS is set, but {missing[0]} cannot be run")
        if not crds.is_dir() and shutil.which("go") and not os.environ.get("PEERD_CRDS"):
            crds = _download_crds(build_directory.with_suffix(".crds"))
        if not crds.is_dir():
            raise MissingError(
                "KUBEBUILDER_ASSETS is set, but there are no CRDs: install Go, or name a"
                " directory with those of Istio and the Gateway API in PEERD_CRDS"
            )
        return Binaries((names[0],), (names[1],), crds)
    binary = str(build_directory / "apiserver")
    if os.access(binary, os.X_OK):
        return Binaries((binary, "etcd"), (binary, "kube-apiserver"), crds)
    if shutil.which("go"):
        raise MissingError("run `make apiserver` first, it builds kube-apiserver and etcd")
    raise MissingError("Go is not installed, and KUBEBUILDER_ASSETS is not set")


def _download_crds(target: Path) -> Path:
    if not target.is_dir():
        target.parent.mkdir(parents=True, exist_ok=True)
        draft = Path(tempfile.mkdtemp(dir=target.parent))
        for module, where in _CRDS.items():
            source = Path(json.loads(RECIPE.go("mod", "download", "-json", module))["Dir"]) / where
            for path in source.glob("*.yaml") if source.is_dir() else [source]:
                shutil.copyfile(path, draft / path.name)
        with suppress(OSError):  # another worker was faster
            draft.rename(target)
    return target
