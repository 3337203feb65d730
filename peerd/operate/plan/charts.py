"""Finds the Helm charts that come with peerd."""

from pathlib import Path

import peerd


def own_charts() -> Path:
    """Return the folder with the charts `peerd` and `peering`: in the package, or else in the checkout."""
    package = Path(peerd.__file__).resolve().parent
    shipped = package / "charts"
    return shipped if shipped.is_dir() else package.parent / "manifests" / "charts"
