"""Writes kubeconfigs."""

from collections.abc import Mapping
from pathlib import Path

import yaml

from peerd.operate.trees import Tree


def write(path: Path, contexts: Mapping[str, tuple[Tree, Tree]], current: str | None = None) -> Path:
    """Write a file with a cluster and a user for each context. By default, the first context is current."""
    tree = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": name, "cluster": cluster} for name, (cluster, _) in contexts.items()],
        "users": [{"name": name, "user": user} for name, (_, user) in contexts.items()],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}} for name in contexts],
        "current-context": next(iter(contexts)) if current is None else current,
    }
    path.write_text(yaml.safe_dump(tree))
    path.chmod(0o600)
    return path
