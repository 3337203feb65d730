"""Reads and writes the versions of programs, charts and images."""

import re

Version = tuple[int, ...]
"""Major, minor and patch. It is empty if the version is unknown."""

_VERSION = re.compile(r"v?([0-9]{1,9})\.([0-9]{1,9})(?:\.([0-9]{1,9}))?")


def numbers(text: str, *, at_start: bool = False, needs_patch: bool = False) -> Version:
    """Return the first version in a text such as `v1.34.2-gke.5`, or none. A missing patch counts as 0."""
    found = _VERSION.match(text) if at_start else _VERSION.search(text)
    return tuple(map(int, found.groups("0"))) if found and (found[3] or not needs_patch) else ()


def tag_of(image: str) -> str:
    return image.partition("@")[0].rpartition("/")[2].partition(":")[2]


def dotted(version: Version) -> str:
    return ".".join(map(str, version))
