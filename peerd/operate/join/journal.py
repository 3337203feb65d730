"""What `join` has changed in a cluster, and what is left to do.

Each change is noted before it is made. After an interruption, `join` can finish it and `leave` can undo it.
"""

import base64
from collections.abc import Mapping
from typing import Any, Literal

import msgspec

from peerd.kube.base import CONFLICT, ApiError
from peerd.kube.resources import SECRET
from peerd.operate.clusters import Cluster
from peerd.operate.errors import NotDoneError
from peerd.operate.plan.steps import MANAGER

NAME = "peerd-join"
"""The name of the journal's Secret, and of the ProxyConfig."""

Part = Literal["istiod", "ztunnels", "gateways"]


class Peer(msgspec.Struct):
    """What was changed for one other cluster."""

    roots: set[str] = set()
    """The SHA-256 of the roots that we trust for its sake."""
    linked: bool = False
    secret_key: str = ""
    """The key that decrypts our former remote secret, which that cluster keeps."""
    uid: str = ""
    """The UID of its system Namespace."""


class Journal(msgspec.Struct):
    """A stored format: fields may be added, but not renamed."""

    name: str = ""
    network: str = ""
    peers: dict[str, Peer] = {}
    made_cacerts: bool = False
    flags: dict[str, dict[str, str | None]] = {}
    """The former values of istiod's flags, by Deployment. None: the flag was not set."""
    stale: set[Part] = set()
    """The parts that have not been restarted since `changed_at`."""
    changed_at: str = ""
    served_since: float = 0.0
    """Since when all new certificates come with the current roots."""
    image: str = ""
    """Empty unless `join` has begun to install peerd's releases."""
    values: dict[str, Any] = {}
    """The last `--values`."""
    applied: dict[str, Any] | None = None
    """Until Helm has got `values`: what it still has from former files."""
    choices: dict[str, str] = {}
    """What flags such as --local-hop have chosen, by their names."""
    moves: bool = False
    """The gateway gets another address."""
    old_service: str = ""
    """The UID of the gateway's Service, if a new one must replace it."""
    was_named_without_flags: bool = False
    """Whether the run of `named_together` had only contexts, so that such a run is its repetition."""
    named_together: set[str] = set()
    """The clusters that the last run named, if it left some unlinked. Repeating that run adds no link."""
    awaits_mirrors: bool = False
    lost_cluster: bool = False
    """A remote cluster has left an istiod that must restart after that."""
    installed: str = ""
    """A digest of the releases, once they are ready."""


async def read_journal(cluster: Cluster, namespace: str) -> Journal:
    stored = await read_secret(cluster, namespace, NAME, "journal")
    try:
        return msgspec.json.decode(stored or b"{}", type=Journal)
    except msgspec.DecodeError as error:
        raise NotDoneError(
            f"{cluster}: Secret {namespace}/{NAME} is damaged: {error}; restore it from a backup"
        ) from error


async def journal_version(cluster: Cluster, namespace: str) -> str:
    tree = await cluster.client.get(SECRET, namespace, NAME)
    return str(tree["metadata"]["resourceVersion"]) if tree else ""


async def write_journal(cluster: Cluster, namespace: str, journal: Journal, version: str) -> str:
    """Write only over *version*, so that two administrators cannot undo each other. Return the new one."""
    tree = secret_of(namespace, NAME, {"journal": msgspec.json.encode(journal, order="sorted")})
    try:
        if version:
            tree["metadata"]["resourceVersion"] = version
            tree = await cluster.client.merge(SECRET, namespace, NAME, tree, manager=MANAGER)
        else:
            tree = await cluster.client.create(SECRET, tree, manager=MANAGER)
    except ApiError as error:
        if error.status != CONFLICT:
            raise
        raise NotDoneError(
            f"{cluster}: Secret {namespace}/{NAME} has changed since this plan was made; wait until the other"
            " `peerd join` or `peerd leave` has ended"
        ) from None
    return str(tree["metadata"]["resourceVersion"])


async def read_secret(cluster: Cluster, namespace: str, name: str, key: str) -> bytes:
    tree = await cluster.client.get(SECRET, namespace, name) or {}
    return base64.b64decode((tree.get("data") or {}).get(key) or "")


def secret_of(namespace: str, name: str, files: Mapping[str, bytes]) -> dict[str, Any]:
    data = {key: base64.b64encode(value).decode() for key, value in files.items()}
    return {"metadata": {"name": name, "namespace": namespace}, "data": data}
