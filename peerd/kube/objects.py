"""Objects that peerd writes: references to them, their live state, and the API requests for them."""

from collections import Counter
from collections.abc import Awaitable, Mapping
from typing import Any

from peerd.kube.client import KubeClient
from peerd.kube.resources import Resource
from peerd.model.generated import FIELD_MANAGER, GENERATED_VALUE, is_generated
from peerd.model.keys import GENERATED_LABEL
from peerd.model.record import Record

SortKey = tuple[str, str, str, str]


class Ref(Record, frozen=True):
    """A reference to one object. If `subresource` is `status`, only the object's status is meant."""

    resource: Resource
    namespace: str
    name: str
    subresource: str = ""

    def __str__(self) -> str:
        """As in diagnostics: `<Kind>/<namespace>/<name>`."""
        return "/".join(filter(None, (self.resource.kind, self.namespace, self.name)))

    @property
    def sort_key(self) -> SortKey:
        return self.resource.plural, self.namespace, self.name, self.subresource


class LiveObject(Record, frozen=True):
    """An object as the API server has it. `tree` is its decoded JSON, or the part that peerd writes.

    `resource_version` is empty if the watch does not keep versions. The writer then cannot distinguish an
    edit from a late event. So it waits until 5 s after its own last write before it reverts an edit.
    """

    uid: str
    resource_version: str
    tree: Mapping[str, Any]
    applied: bool = False
    """Whether peerd created the object, even if someone has removed peerd's label (`is_generated`)."""

    @property
    def generated(self) -> bool:
        """Whether peerd generated the object: it has peerd's label (decision D36), or peerd applied it."""
        labels = (self.tree.get("metadata") or {}).get("labels") or {}
        return self.applied or labels.get(GENERATED_LABEL) == GENERATED_VALUE

    @property
    def terminating(self) -> bool:
        """Whether the object is being deleted and only waits for its finalizers."""
        return bool((self.tree.get("metadata") or {}).get("deletionTimestamp"))


def live_object(tree: Mapping[str, Any]) -> LiveObject:
    meta = tree.get("metadata") or {}
    return LiveObject(meta.get("uid", ""), meta.get("resourceVersion", ""), tree, is_generated(meta))


class ObjectRequests:
    """Sends requests as peerd's field manager, and counts them.

    Every method may raise ApiError or ApiUnreachableError.
    """

    def __init__(self, client: KubeClient) -> None:
        self._client = client
        self.counts: Counter[tuple[str, str, str]] = Counter()
        """Counts requests by kind, verb (`get`, `apply`, `merge`, `delete`) and outcome (`ok`, `error`)."""

    async def get(self, ref: Ref) -> LiveObject | None:
        tree = await self._count(ref, "get", self._client.get(ref.resource, ref.namespace, ref.name))
        return None if tree is None else live_object(tree)

    async def list_generated(self, resource: Resource, namespace: str) -> list[dict[str, Any]]:
        """Return every object with peerd's label; an empty *namespace* means all namespaces."""
        label = f"{GENERATED_LABEL}={GENERATED_VALUE}"
        return await self._client.list(resource, namespace, labels=label)

    async def apply(self, ref: Ref, manifest: Mapping[str, Any]) -> dict[str, Any]:
        request = self._client.apply(
            ref.resource, manifest, manager=FIELD_MANAGER, subresource=ref.subresource
        )
        return await self._count(ref, "apply", request)

    async def merge(self, ref: Ref, patch: Mapping[str, Any]) -> dict[str, Any]:
        """Send a merge patch, which can delete a field even if another field manager owns it."""
        request = self._client.merge(ref.resource, ref.namespace, ref.name, patch, manager=FIELD_MANAGER)
        return await self._count(ref, "merge", request)

    async def delete(self, ref: Ref, uid: str) -> None:
        """Delete the object, if it still has *uid*."""
        request = self._client.delete(ref.resource, ref.namespace, ref.name, uid=uid)
        await self._count(ref, "delete", request)

    async def _count[T](self, ref: Ref, verb: str, request: Awaitable[T]) -> T:
        outcome = "error"
        try:
            answer = await request
            outcome = "ok"
        finally:
            self.counts[ref.resource.kind, verb, outcome] += 1
        return answer
