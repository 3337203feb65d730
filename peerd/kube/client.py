"""Read and write single objects of an API server."""

from collections.abc import Container, Mapping, Sequence
from http import HTTPStatus
from typing import Any

import msgspec

from peerd.kube.base import ApiError, ApiTransport, ApiUnreachableError, Response, is_absent
from peerd.kube.resources import ACCESS_REVIEW, SERVICE_ACCOUNT, Resource

_WRITE_SECONDS = 60.0
"""An API server times out a webhook after 30 s, and a request after 60 s. Callers set shorter limits."""
_WRITES = {
    "create": ("POST", "application/json"),
    "replace": ("PUT", "application/json"),
    "apply": ("PATCH", "application/apply-patch+yaml"),
    "patch": ("PATCH", "application/merge-patch+json"),
}


class KubeClient:
    """Takes and returns objects as decoded JSON. Every method may raise ApiError and ApiUnreachableError."""

    def __init__(self, transport: ApiTransport, *, is_dry: bool = False) -> None:
        self._transport = transport
        self._dry = {"dryRun": "All"} if is_dry else {}

    def dry_run(self) -> KubeClient:
        """Return a client whose writes the API server judges and answers, but does not store."""
        return KubeClient(self._transport, is_dry=True)

    async def get(self, resource: Resource, namespace: str, name: str) -> dict[str, Any] | None:
        response = await self._transport.request("GET", resource.path(namespace, name))
        return None if is_absent(response) else _decode(f"get {resource.kind} {name}", response)

    async def may(self, verb: str, resource: Resource, namespace: str) -> bool:
        """Ask whether we have a right. Unlike a refused request, a no is not reported as a missing right."""
        asked = {"verb": verb, "group": resource.group, "resource": resource.plural, "namespace": namespace}
        answer = await self.create(ACCESS_REVIEW, {"spec": {"resourceAttributes": asked}})
        return bool(answer["status"]["allowed"])

    async def plurals(self, api_version: str) -> tuple[str, ...]:
        """Return the resources that the server has in *api_version*, or none if it does not say."""
        response = await self._transport.request("GET", f"/apis/{api_version}")
        if response.status != HTTPStatus.OK:
            return ()
        return tuple(each["name"] for each in _decode(f"get {api_version}", response).get("resources") or ())

    async def list(
        self,
        resource: Resource,
        namespace: str = "",
        *,
        labels: str = "",
        fields: str = "",
        page: int = 10_000,
        empty_on: Container[int] = (),
    ) -> list[dict[str, Any]]:
        """Return all objects that match the selectors *labels* and *fields*. *page* is the page size.

        The default page is large, because the API server serves only the first page from memory. It reads
        later pages from its database, and that takes seconds. The statuses in *empty_on* mean that there
        are no objects, such as NOT_FOUND for a kind that is not installed.
        """
        items: list[dict[str, Any]] = []
        selectors = {"labelSelector": labels, "fieldSelector": fields}
        query = {"limit": str(page)} | {key: value for key, value in selectors.items() if value}
        while True:
            response = await self._transport.request("GET", resource.path(namespace), query=query)
            if response.status in empty_on:
                return []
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
        place = *_names(manifest), subresource
        return await self._write("apply", resource, place, _complete(resource, manifest), manager)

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
        return await self._write("patch", resource, (namespace, name, subresource), patch, manager)

    async def create(
        self, resource: Resource, manifest: Mapping[str, Any], *, manager: str = "", subresource: str = ""
    ) -> dict[str, Any]:
        """Create an object. If the name is in use, the ApiError has the reason `AlreadyExists`."""
        metadata = manifest.get("metadata", {})
        place = metadata.get("namespace", ""), metadata["name"] if subresource else "", subresource
        return await self._write("create", resource, place, _complete(resource, manifest), manager)

    async def replace(
        self, resource: Resource, manifest: Mapping[str, Any], *, manager: str = ""
    ) -> dict[str, Any]:
        """Replace an object, but only if it still has the `metadata.resourceVersion` given in *manifest*."""
        return await self._write(
            "replace", resource, _names(manifest), _complete(resource, manifest), manager
        )

    async def delete(self, resource: Resource, namespace: str, name: str, *, uid: str = "") -> bool:
        """Return False if the object did not exist. With *uid*, delete it only if it has that uid."""
        options: dict[str, Any] = {"preconditions": {"uid": uid}} if uid else {}
        if self._dry:  # a deletion with a body ignores the query
            options["dryRun"] = ["All"]
        body = msgspec.json.encode(options) if options else b""
        response = await self._transport.request(
            "DELETE", resource.path(namespace, name), body=body, timeout=_WRITE_SECONDS
        )
        if is_absent(response):
            return False
        _decode(f"delete {resource.kind} {namespace}/{name}", response)
        return True

    async def _write(
        self, verb: str, resource: Resource, place: Sequence[str], tree: Mapping[str, Any], manager: str
    ) -> dict[str, Any]:
        """*place* has the namespace, the name, and perhaps a subresource."""
        method, content_type = _WRITES[verb]
        query = ({"fieldManager": manager} if manager else {}) | (
            {"force": "true"} if verb == "apply" else {}
        )
        path, body = resource.path(*place), msgspec.json.encode(tree)
        response = await self._transport.request(
            method,
            path,
            query=query | self._dry,
            body=body,
            content_type=content_type,
            timeout=_WRITE_SECONDS,
        )
        name = "" if verb == "create" else f" {place[0]}/{place[1]}"
        return _decode(f"{verb} {resource.kind}{name}", response)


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
