"""Read and write single objects of an API server."""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from peerd.kube.base import ApiError, ApiTransport, ApiUnreachableError, Response, is_absent
from peerd.kube.resources import SERVICE_ACCOUNT, Resource

_WRITE_SECONDS = 60.0
"""An API server times out a webhook after 30 s, and a request after 60 s. Callers set shorter limits."""


class KubeClient:
    """Takes and returns objects as decoded JSON. Every method may raise ApiError and ApiUnreachableError."""

    def __init__(self, transport: ApiTransport) -> None:
        self._transport = transport

    async def get(self, resource: Resource, namespace: str, name: str) -> dict[str, Any] | None:
        response = await self._transport.request("GET", resource.path(namespace, name))
        return None if is_absent(response) else _decode(f"get {resource.kind} {name}", response)

    async def list(
        self,
        resource: Resource,
        namespace: str = "",
        *,
        labels: str = "",
        fields: str = "",
        page: int = 10_000,
    ) -> list[dict[str, Any]]:
        """Return all objects that match the selectors *labels* and *fields*. *page* is the page size.

        The default page is large, because the API server serves only the first page from memory. It reads
        later pages from its database, and that takes seconds.
        """
        items: list[dict[str, Any]] = []
        selectors = {"labelSelector": labels, "fieldSelector": fields}
        query = {"limit": str(page)} | {key: value for key, value in selectors.items() if value}
        while True:
            response = await self._transport.request("GET", resource.path(namespace), query=query)
            answer = _decode(f"list {resource.plural}", response)
            items += answer.get("items") or ()
            token = (answer.get("metadata") or {}).get("continue", "")
            if not token:
                return items
            query["continue"] = token

    async def apply(
        self, resource: Resource, manifest: Mapping[str, Any], *, manager: str, subresource: str = ""
    ) -> dict[str, Any]:
        """Apply *manifest* (server-side apply): *manager* takes over fields that others own."""
        namespace, name = _names(manifest)
        return await self._write(
            f"apply {resource.kind} {namespace}/{name}",
            "PATCH",
            resource.path(namespace, name, subresource),
            _complete(resource, manifest),
            query={"fieldManager": manager, "force": "true"},
            content_type="application/apply-patch+yaml",
        )

    async def merge(
        self,
        resource: Resource,
        namespace: str,
        name: str,
        patch: Mapping[str, Any],
        *,
        manager: str,
        subresource: str = "",
    ) -> dict[str, Any]:
        """Send a JSON merge patch. A field set to None is deleted, even if another manager owns it."""
        return await self._write(
            f"patch {resource.kind} {namespace}/{name}",
            "PATCH",
            resource.path(namespace, name, subresource),
            patch,
            query={"fieldManager": manager},
            content_type="application/merge-patch+json",
        )

    async def create(
        self, resource: Resource, manifest: Mapping[str, Any], *, manager: str = "", subresource: str = ""
    ) -> dict[str, Any]:
        """Create an object. If the name is in use, the ApiError has the reason `AlreadyExists`."""
        metadata = manifest.get("metadata", {})
        name = metadata["name"] if subresource else ""
        return await self._write(
            f"create {resource.kind}",
            "POST",
            resource.path(metadata.get("namespace", ""), name, subresource),
            _complete(resource, manifest),
            query={"fieldManager": manager} if manager else {},
        )

    async def replace(
        self, resource: Resource, manifest: Mapping[str, Any], *, manager: str = ""
    ) -> dict[str, Any]:
        """Replace an object, but only if it still has the `metadata.resourceVersion` given in *manifest*."""
        namespace, name = _names(manifest)
        return await self._write(
            f"replace {resource.kind} {namespace}/{name}",
            "PUT",
            resource.path(namespace, name),
            _complete(resource, manifest),
            query={"fieldManager": manager} if manager else {},
        )

    async def delete(self, resource: Resource, namespace: str, name: str, *, uid: str = "") -> bool:
        """Return False if the object did not exist. With *uid*, delete it only if it has that uid."""
        body = msgspec.json.encode({"preconditions": {"uid": uid}}) if uid else b""
        response = await self._transport.request(
            "DELETE", resource.path(namespace, name), body=body, timeout=_WRITE_SECONDS
        )
        if is_absent(response):
            return False
        _decode(f"delete {resource.kind} {namespace}/{name}", response)
        return True

    async def _write(
        self,
        request: str,
        method: str,
        path: str,
        body: Mapping[str, Any],
        *,
        query: Mapping[str, str],
        content_type: str = "application/json",
    ) -> dict[str, Any]:
        response = await self._transport.request(
            method,
            path,
            query=query,
            body=msgspec.json.encode(body),
            content_type=content_type,
            timeout=_WRITE_SECONDS,
        )
        return _decode(request, response)


def _names(manifest: Mapping[str, Any]) -> tuple[str, str]:
    metadata = manifest["metadata"]
    return metadata.get("namespace", ""), metadata["name"]


def _complete(resource: Resource, manifest: Mapping[str, Any]) -> dict[str, Any]:
    return {"apiVersion": resource.api_version, "kind": resource.kind, **manifest}


def _decode(request: str, response: Response) -> dict[str, Any]:
    if not 200 <= response.status < 300:
        raise ApiError(request, response)
    try:
        return msgspec.json.decode(response.body, type=dict[str, Any])
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ApiUnreachableError(f"{request}: the response is not an object: {error}") from error


async def request_token(
    client: KubeClient, namespace: str, account: str, *, audiences: Sequence[str], seconds: int
) -> str:
    """Return a new token of an account; raises ApiError and ApiUnreachableError.

    The API server may choose a lifetime that differs from *seconds*.
    """
    wanted = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "metadata": {"namespace": namespace, "name": account},
        "spec": {"audiences": list(audiences), "expirationSeconds": seconds},
    }
    response = await client.create(SERVICE_ACCOUNT, wanted, subresource="token")
    return str(response["status"]["token"])
