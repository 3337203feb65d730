"""Which versions of Istio, Kubernetes and Helm peerd supports, and what older ones lack."""

import re
from collections.abc import Iterator

from peerd.model.mode import RunMode

Version = tuple[int, ...]

KUBERNETES = (1, 30)
OLDEST_KUBERNETES = (1, 28)
HELM = (3, 17)
_ISTIO = (1, 30)
_ISTIO_LACKS = (  # the first version that has something, and what happens without it
    ((1, 26), "its ztunnel cannot call other networks"),
    ((1, 27), "its ztunnel breaks calls to other networks that carry large frames"),
    (_ISTIO, "its ztunnel lacks features (docs/start/compatibility.md#versions)"),
)
_CLEAR_NAMES = (1, 29, 2)


def numbers(text: str) -> Version:
    """Return the numbers of a version such as `v1.34.2-gke.5`, or none."""
    found = re.search(r"(\d+)\.(\d+)(?:\.(\d+))?", text)
    return tuple(int(each) for each in found.groups("0")) if found else ()


def dotted(version: Version) -> str:
    return ".".join(map(str, version))


def istio_warnings(version: str, mode: RunMode) -> Iterator[str]:
    if lack := next((lack for since, lack in _ISTIO_LACKS if numbers(version) < since), ""):
        yield f"version {version}: is not supported: {lack}; use {dotted(_ISTIO)} or later"
    if mode.istiod_is_multi_network and numbers(version) < _CLEAR_NAMES:
        yield f"version {version}: waypoints can confuse two global names; use 1.29.2 or later"
