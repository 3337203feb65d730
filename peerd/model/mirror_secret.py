"""The Secret that leads istiod to the mirrors, and `/debug/mirrors` (docs/platform/mirrors.md)."""

from collections.abc import Mapping

from peerd.model import keys
from peerd.model.mirror import MIRROR_SECRET
from peerd.model.record import Record

MIRRORS_LABEL = keys.MIRRORS_LABEL
"""Tells peerd's Secret from real remote secrets."""
SECOND_IDS = keys.SECOND_IDS.name
"""An annotation with the clusters whose names must stay free for real remote secrets; `*` means all."""
REPLACE_CREDENTIALS = keys.REPLACE_CREDENTIALS.name
"""An annotation. Each new value makes peerd replace the token and the key."""


def mirror_secret(revision: str) -> str:
    return f"{MIRROR_SECRET}-{revision}" if revision else MIRROR_SECRET


def is_mirror_secret(name: str) -> bool:
    return name == MIRROR_SECRET or name.startswith(f"{MIRROR_SECRET}-")


class MirrorView(Record, frozen=True):
    """The mirror of one peer."""

    cluster: str
    links: tuple[str, ...] = ()
    ids: Mapping[str, int] = {}  # its keys in the Secret, and how many istiods read each
    taken: bool = False  # all istiods read one of them
    settled: bool = False  # it is taken, and no move to another id is under way
    objects: int = 0


class MirrorsView(Record, frozen=True):
    """All mirrors. Readers are counted over all replicas."""

    secret: str = ""  # empty if no mirrors are served
    url: str = ""
    istiods: int = 0
    second_ids: str = ""
    replaced: str = ""  # the value of REPLACE_CREDENTIALS, once no older token or key is left
    error: str = ""  # why the Secret cannot be read or written
    mirrors: tuple[MirrorView, ...] = ()
