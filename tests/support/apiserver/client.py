"""A plain client for tests: whole manifests, one connection, no cache.

Calls block for a few milliseconds. This client shares no code with peerd's own client, so each can reveal the
other's bugs.
"""

import http.client
import json
import ssl
import threading
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

from tests.support.waiting import eventually

Manifest = Mapping[str, Any]
Resource = tuple[str, str, bool, frozenset[str]]
"""A resource type: the path of its API version, its plural, whether it is namespaced, and its verbs."""
_CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/"
_SERVER_OWNED = ("uid", "resourceVersion", "creationTimestamp", "generation", "managedFields", "selfLink")


class ApiFailure(Exception):  # noqa: N818 (some tests expect a refusal)
    """The API server refused; `status` is the HTTP status."""

    def __init__(self, status: int, what: str) -> None:
        super().__init__(f"{status}: {what}")
        self.status = status


class Client:
    """One user of the API server on 127.0.0.1, with a client certificate or a bearer token."""

    def __init__(
        self,
        port: int,
        ca: Path,
        *,
        certificate: Path | None = None,
        key: Path | None = None,
        token: str = "",
    ) -> None:
        self._port = port
        self._tls = ssl.create_default_context(cafile=str(ca))
        self._tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the test CA has no key identifiers
        if certificate is not None and key is not None:
            self._tls.load_cert_chain(certificate, key)
        self._headers = {"Authorization": f"Bearer {token}"} if token else {}
        self._lock = threading.Lock()
        self._connection: http.client.HTTPSConnection | None = None
        self._plurals: dict[tuple[str, str], tuple[str, bool]] = {}

    # -- requests ----------------------------------------------------------------------------------------

    def request(
        self, method: str, path: str, body: object = None, content_type: str = "application/json"
    ) -> Any:
        """Return the decoded answer. Raises ApiFailure for a refusal, and OSError if no answer comes."""
        text = None if body is None else json.dumps(body)
        headers = {**self._headers, **({"Content-Type": content_type} if body is not None else {})}
        with self._lock:
            status, answer = self._exchange(method, path, text, headers)
        if not 200 <= status < 300:
            raise ApiFailure(status, f"{method} {path}: {answer.decode(errors='replace')[:2000]}")
        return json.loads(answer) if answer.startswith((b"{", b"[")) else answer.decode()

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _exchange(
        self, method: str, path: str, body: str | None, headers: Mapping[str, str]
    ) -> tuple[int, bytes]:
        for attempt in (0, 1):
            fresh = self._connection is None
            if self._connection is None:
                self._connection = http.client.HTTPSConnection(
                    "127.0.0.1", self._port, context=self._tls, timeout=30
                )
            try:
                self._connection.request(method, path, body, dict(headers))
                response = self._connection.getresponse()
                return response.status, response.read()
            except OSError, http.client.HTTPException:
                self.close()
                if fresh or attempt:  # retry only once, and only on a reused connection
                    raise
        raise AssertionError

    # -- manifests ---------------------------------------------------------------------------------------

    def path(self, manifest: Manifest, *, collection: bool = False, subresource: str = "") -> str:
        version, kind, metadata = manifest["apiVersion"], manifest["kind"], manifest.get("metadata", {})
        plural, namespaced = self._plural(version, kind)
        parts = ["/apis" if "/" in version else "/api", version]
        if namespaced:
            parts += ["namespaces", metadata.get("namespace", "default")]
        parts.append(plural)
        if not collection:
            parts.append(metadata["name"])
        return "/".join(parts + ([subresource] if subresource else []))

    def create(self, manifest: Manifest) -> dict[str, Any]:
        """Create the object, then write its `status`. Fields that only the server sets are left out."""
        stored: dict[str, Any] = self.request("POST", self.path(manifest, collection=True), _wanted(manifest))
        if manifest.get("status"):
            return self.set_status(stored, manifest["status"])
        return stored

    def set_status(self, manifest: Manifest, status: Manifest) -> dict[str, Any]:
        path = self.path(manifest, subresource="status")
        body = {"status": status}
        stored: dict[str, Any] = self.request("PATCH", path, body, "application/merge-patch+json")
        return stored

    def get(self, manifest: Manifest) -> dict[str, Any] | None:
        return self._get_path(self.path(manifest))

    def _get_path(self, path: str) -> dict[str, Any] | None:
        try:
            stored: dict[str, Any] = self.request("GET", path)
        except ApiFailure as failure:
            if failure.status == http.client.NOT_FOUND:
                return None
            raise
        return stored

    def patch(self, manifest: Manifest, patch: Manifest) -> dict[str, Any]:
        stored: dict[str, Any] = self.request(
            "PATCH", self.path(manifest), patch, "application/merge-patch+json"
        )
        return stored

    def apply(self, manifest: Manifest, manager: str = "tests") -> dict[str, Any]:
        """Server-side apply with force. Create the object if necessary."""
        stored: dict[str, Any] = self.request(
            "PATCH",
            f"{self.path(manifest)}?fieldManager={manager}&force=true",
            _wanted(manifest),
            "application/apply-patch+yaml",
        )
        return stored

    def items(self, version: str, kind: str, namespace: str = "") -> list[dict[str, Any]]:
        plural, _ = self._plural(version, kind)
        where = f"/namespaces/{namespace}" if namespace else ""
        root = "/apis" if "/" in version else "/api"
        trees: list[dict[str, Any]] = self.request("GET", f"{root}/{version}{where}/{plural}")["items"]
        return trees

    def delete(self, manifest: Manifest) -> None:
        """Delete an object at once, if it exists. A Namespace is deleted with its content."""
        if manifest["kind"] == "Namespace":
            self._empty(manifest["metadata"]["name"])
        self.delete_path(self.path(manifest))
        if manifest["kind"] == "Namespace":
            self.finalize(manifest)

    def delete_path(self, path: str) -> None:
        """Delete the object at a path that `everything` returned.

        The server deletes a CRD in the background, so this waits until the CRD is gone.
        """
        try:
            self.request("DELETE", path, {"gracePeriodSeconds": 0, "propagationPolicy": "Background"})
        except ApiFailure as failure:
            if failure.status != http.client.NOT_FOUND:
                raise
        if path.startswith(_CRDS):
            eventually(lambda: self._get_path(path) is None, f"the end of {path}")

    def _empty(self, namespace: str) -> None:
        """Delete all content of a namespace, as the namespace controller does."""
        for path, tree in self.everything(namespaced=True):
            if tree["metadata"]["namespace"] == namespace:
                self.delete_path(path)

    def finalize(self, manifest: Manifest) -> None:
        """Finish the deletion of an empty Namespace, as the namespace controller does."""
        stored = self.get(manifest)
        if stored is not None:
            stored["spec"] = {"finalizers": []}
            self.request("PUT", self.path(manifest, subresource="finalize"), stored)

    # -- discovery ---------------------------------------------------------------------------------------

    def resources(self) -> list[Resource]:
        groups = self.request("GET", "/apis")["groups"]
        roots = ["/api/v1", *(f"/apis/{group['preferredVersion']['groupVersion']}" for group in groups)]
        return [
            (root, each["name"], each["namespaced"], frozenset(each["verbs"]))
            for root in roots
            for each in self.request("GET", root)["resources"]
            if "/" not in each["name"]
        ]

    def everything(
        self, resources: Collection[Resource] = (), *, namespaced: bool | None = None
    ) -> list[tuple[str, dict[str, Any]]]:
        """Return objects with their paths. Events come last, because deleting objects may create Events."""
        objects = []
        for root, plural, in_namespace, verbs in resources or self.resources():
            if not {"list", "delete"} <= verbs or (namespaced is not None and in_namespace != namespaced):
                continue
            for item in self.request("GET", f"{root}/{plural}")["items"]:
                metadata = item["metadata"]
                where = f"/namespaces/{metadata['namespace']}" if in_namespace else ""
                objects.append((f"{root}{where}/{plural}/{metadata['name']}", item))
        return sorted(objects, key=lambda each: "/events/" in each[0])

    def _plural(self, version: str, kind: str) -> tuple[str, bool]:
        if (version, kind) not in self._plurals:
            root = "/apis" if "/" in version else "/api"
            for each in self.request("GET", f"{root}/{version}")["resources"]:
                if "/" not in each["name"]:
                    self._plurals[version, each["kind"]] = each["name"], each["namespaced"]
        try:
            return self._plurals[version, kind]
        except KeyError:
            raise LookupError(f"the API server has no {version} {kind}") from None


def _wanted(manifest: Manifest) -> dict[str, Any]:
    tree = {key: value for key, value in manifest.items() if key != "status"}
    tree["metadata"] = {
        key: value for key, value in manifest.get("metadata", {}).items() if key not in _SERVER_OWNED
    }
    return tree
