"""The server: it maps paths to the storage, and handles watches and tokens."""

import asyncio
import base64
import json
from collections import defaultdict
from contextlib import aclosing
from dataclasses import dataclass
from random import Random

from peerd.kube.base import ApiError, ApiUnreachableError, Response
from tests.support.fakes.fake_apiserver.apply import ApplyConflict, apply, merge, own_update
from tests.support.fakes.fake_apiserver.faults import Faults, error_event, refused, status
from tests.support.fakes.fake_apiserver.storage import Conflict, Definition, Storage, Tree

BOOKMARK_SECONDS = 60.0
EPOCH = 1_780_000_000.0

_DEFINITIONS = Definition(
    "apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition", namespaced=False
)
_BUILT_IN_GROUPS = ("discovery.k8s.io", "events.k8s.io", "coordination.k8s.io", "networking.k8s.io")
_REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"


@dataclass(frozen=True)
class FakeToken:
    """A token: the identity that it proves, its expiry (Unix seconds), and its audiences."""

    account: str  # namespace/name
    audiences: tuple[str, ...] = ("istio-ca",)
    expires: float = EPOCH * 2
    pod: tuple[str, str] = ("", "")


@dataclass(frozen=True)
class _Place:
    definition: Definition
    namespace: str
    name: str
    subresource: str

    @property
    def key(self):
        return self.namespace, self.name

    @property
    def resource(self):
        """Return the resource as RBAC rules name it."""
        return f"{self.definition.plural}/{self.subresource}".rstrip("/")

    def refused(self, verb):
        return Response(403, refused(verb, self.resource, self.definition.group, self.namespace))


class FakeApiServer:
    """One cluster's API server. With *streams_lists*, watches may begin with `sendInitialEvents`."""

    def __init__(self, random=None, *, streams_lists=True):
        self.storage = Storage(random or Random(1), self.now)
        self.streams_lists = streams_lists
        self.tokens: dict[str, FakeToken] = {}
        self.forbidden: set[tuple[str, str]] = set()
        """Missing permissions, as (verb, `plural` or `plural/subresource`). Such requests get 403."""
        self.requests: list[tuple[str, str, str]] = []
        """One tuple for each request: (method or `WATCH`, path, query as text)."""
        self.refuse_tokens = False
        self.admit = lambda _verb, _kind: None
        """May return a refusal to "create", "update" or "delete" an object, but not for its status."""
        self._definitions: dict[tuple[str, str, str], Definition] = {}
        self._changed = defaultdict(asyncio.Event)  # by resource
        self._epoch = 0  # counts restarts; a restart breaks all earlier streams
        self.is_down = False
        self._pages: dict[str, tuple[int, list[Tree]]] = {}

    # -- for tests ---------------------------------------------------------------------------------------

    def transport(self, faults=None):
        return FakeTransport(self, faults or Faults())

    def now(self):
        try:
            return EPOCH + asyncio.get_running_loop().time()
        except RuntimeError:  # called outside an event loop
            return EPOCH

    def define(self, definition):
        self._definitions[definition.group, definition.version, definition.plural] = definition

    def undefine(self, plural, group):
        """Delete all objects of a CustomResourceDefinition, and then the definition itself."""
        for key, _ in list(self.storage.items(f"{plural}.{group}")):
            self.storage.delete(f"{plural}.{group}", key)
        for key, definition in list(self._definitions.items()):
            if (definition.plural, definition.group) == (plural, group):
                del self._definitions[key]
        self._wake()

    def defined(self, kind):
        return any(each.kind == kind for each in self._definitions.values())

    def lose_etcd(self):
        """Lose all objects and CRDs, and reset the version counter. Stop the server first."""
        self.storage.empty()
        for key, definition in list(self._definitions.items()):
            if "." in definition.group and definition.group not in _BUILT_IN_GROUPS:
                del self._definitions[key]

    def put(self, manifest, *, manager="kubectl"):
        """Create or replace an object, including its status; return the object."""
        definition = self._defined(manifest["apiVersion"], manifest["kind"])
        metadata = manifest["metadata"]
        key = (metadata.get("namespace") or "default" if definition.namespaced else "", metadata["name"])
        held = self.storage.get(definition.name, key)
        tree = own_update(held, manifest, manager, "")
        if held is None:
            written = self.storage.create(definition.name, key, tree)
        else:
            tree["metadata"].pop("resourceVersion", None)
            written = self.storage.update(definition.name, key, tree)
        self._wake(definition.name)
        return written

    def delete(self, kind, namespace, name):
        (resource,) = {each.name for each in self._definitions.values() if each.kind == kind}
        gone = self.storage.delete(resource, (namespace, name))
        self._wake(resource)
        return gone is not None

    def objects(self, kind):
        (resource,) = {each.name for each in self._definitions.values() if each.kind == kind}
        return dict(self.storage.items(resource))

    def deny(self, verb, resource, seconds):
        """Remove a right, and restore it after some seconds."""
        self.forbidden.add((verb, resource))
        again = self.forbidden.discard
        asyncio.get_running_loop().call_later(seconds, again, (verb, resource))

    def compact(self):
        """Compact the history, as etcd does. The `continue` tokens of paged lists expire, too."""
        self.storage.compact()
        self._pages.clear()

    def stop(self):
        self.is_down = True
        self._epoch += 1
        self._pages.clear()
        self._wake()

    def start(self):
        self.is_down = False

    def restart(self):
        self.stop()
        self.start()

    # -- requests ----------------------------------------------------------------------------------------

    def answer(self, method, path, query, body, content_type):
        self.requests.append((method, path, json.dumps(dict(query))))
        if self.is_down:
            raise ApiUnreachableError("connection refused")
        if self.refuse_tokens:
            return Response(401, status(401, "Unauthorized", "Unauthorized"))
        if path == _REVIEWS:
            if ("create", "tokenreviews") in self.forbidden:
                return Response(403, refused("create", "tokenreviews", "authentication.k8s.io", ""))
            return self._review(json.loads(body))
        if path.startswith(f"/apis/{_DEFINITIONS.group}/"):
            return self._definition(path.rsplit("/", 1)[1])
        if path.startswith("/apis/") and path.count("/") == 3:
            return self._discovery(*path.split("/")[2:])
        place = self._place(path)
        if place is None:
            return Response(404, status(404, "NotFound", "the server could not find the requested resource"))
        verb = {"GET": "get" if place.name else "list", "POST": "create", "PUT": "update"}.get(
            method, method.lower()
        )
        if (verb, place.resource) in self.forbidden:
            return place.refused(verb)
        if method != "GET" and not place.subresource:
            if method == "PATCH":
                verb = "update" if self.storage.get(place.definition.name, place.key) else "create"
            if refusal := self.admit(verb, place.definition.kind):
                return refusal
        version = self.storage.version
        try:
            return self._serve(method, place, query, body, content_type)
        except Conflict as conflict:
            return Response(409, status(409, str(conflict), "the object has been modified"))
        except ApplyConflict as conflict:
            return Response(409, status(409, "Conflict", str(conflict)))
        finally:
            if self.storage.version != version:
                self._wake(place.definition.name)

    def _discovery(self, group, version):
        resources = [{"name": key[2]} for key in self._definitions if key[:2] == (group, version)]
        if not resources:
            return Response(404, status(404, "NotFound", "the server could not find the requested resource"))
        return Response(200, json.dumps({"resources": resources}).encode())

    def _serve(self, method, place, query, body, content_type):
        resource = place.definition.name
        if method == "GET" and not place.name:
            return self._list(place, query)
        sent = json.loads(body) if body else {}
        manager = query.get("fieldManager", "")
        if method == "POST":
            name = sent["metadata"].get("name") or (
                sent["metadata"]["generateName"] + f"{self.storage.version:05x}"
            )
            tree = own_update(None, sent, manager, "")
            return _answer(201, place, self.storage.create(resource, (place.namespace, name), tree))
        held = self.storage.get(resource, place.key)
        if method == "PATCH" and content_type.startswith("application/apply-patch"):
            force = query.get("force") == "true"
            after = apply(held, sent, manager, place.subresource, force=force)
            if held is None:
                if place.subresource:
                    return _not_found(place)
                if ("create", place.resource) in self.forbidden:
                    return place.refused("create")
                return _answer(201, place, self.storage.create(resource, place.key, after))
            return _answer(200, place, self.storage.update(resource, place.key, after))
        if held is None:
            return _not_found(place)
        if method == "GET":
            return _answer(200, place, held)
        if method == "DELETE":
            uid = sent.get("preconditions", {}).get("uid")
            if uid and uid != held["metadata"]["uid"]:
                raise Conflict("Conflict")
            self.storage.delete(resource, place.key)
            return Response(200, status(200, "", "deleted"))
        after = merge(held, sent) if method == "PATCH" else sent
        if place.subresource == "status":
            after = {**held, "status": after.get("status", {})}
        elif "status" in held and place.definition.kind != "Namespace":
            after = {**after, "status": held["status"]}
        after = own_update(held, after, manager, place.subresource)
        return _answer(200, place, self.storage.update(resource, place.key, after))

    def _list(self, place, query):
        token = query.get("continue", "")
        if token:
            remaining = self._pages.pop(token, None)
            if remaining is None:
                return Response(410, status(410, "Expired", "the provided continue parameter is too old"))
            version, items = remaining
        else:
            version = self.storage.version
            chosen = (
                (key, tree)
                for key, tree in self.storage.items(place.definition.name)
                if not place.namespace or key[0] == place.namespace
            )
            items = [
                _shown(place, tree)
                for key, tree in chosen
                if _selected(query, key, tuple((tree["metadata"].get("labels") or {}).items()))
            ]
        limit = int(query.get("limit", "0")) or len(items)
        page, rest = items[:limit], items[limit:]
        metadata = {"resourceVersion": str(version)}
        if rest:
            after = base64.b64encode(f"{version}/{len(self.requests)}".encode()).decode()
            self._pages[after] = (version, rest)
            metadata["continue"] = after
        tree = {"kind": f"{place.definition.kind}List", "metadata": metadata, "items": page}
        return Response(200, json.dumps(tree).encode())

    def _review(self, sent):
        token = self.tokens.get(sent["spec"]["token"])
        wanted = sent["spec"].get("audiences") or ["https://kubernetes.default.svc"]
        good = [each for each in wanted if token is not None and each in token.audiences]
        if token is None or not good or self.now() >= token.expires:
            sent["status"] = {"authenticated": False, "error": "invalid bearer token"}
            return Response(201, json.dumps(sent).encode())
        namespace, _, account = token.account.partition("/")
        extra = {}
        if token.pod[0]:
            extra = {
                "authentication.kubernetes.io/pod-name": [token.pod[0]],
                "authentication.kubernetes.io/pod-uid": [token.pod[1]],
            }
        sent["status"] = {
            "authenticated": True,
            "audiences": good,
            "user": {
                "username": f"system:serviceaccount:{namespace}:{account}",
                "groups": ["system:serviceaccounts", f"system:serviceaccounts:{namespace}"],
                "extra": extra,
            },
        }
        return Response(201, json.dumps(sent).encode())

    def _definition(self, name):
        if ("get", "customresourcedefinitions") in self.forbidden:
            return Response(403, refused("get", _DEFINITIONS.plural, _DEFINITIONS.group, ""))
        if any(each.name == name for each in self._definitions.values()):
            return Response(200, json.dumps({"metadata": {"name": name}}).encode())
        return Response(404, status(404, "NotFound", f'customresourcedefinitions "{name}" not found'))

    # -- watches -----------------------------------------------------------------------------------------

    async def watch(self, path, query):
        self.requests.append(("WATCH", path, json.dumps(dict(query))))
        if self.is_down:
            raise ApiUnreachableError("connection refused")
        if self.refuse_tokens:
            raise _refused(401, "Unauthorized", "Unauthorized")
        place = self._place(path)
        if place is None:
            raise _refused(404, "NotFound", "the server could not find the requested resource")
        if ("watch", place.resource) in self.forbidden:
            raise ApiError("watch", place.refused("watch"))
        initial = query.get("sendInitialEvents") == "true"
        if initial and not self.streams_lists:
            raise _refused(422, "Invalid", "sendInitialEvents is forbidden for watch")
        epoch = self._epoch
        version = int(query.get("resourceVersion") or 0)
        if initial:
            version = self.storage.version
            for line in self._initial(place, query, version):
                yield line
        elif version < self.storage.compacted:
            yield error_event(410, "Expired", f"too old resource version: {version}")
            return
        async with aclosing(self._follow(place, query, version, epoch)) as lines:
            async for line in lines:
                yield line

    def _initial(self, place, query, version):
        lines = [
            _event("ADDED", json.dumps(_shown(place, tree)).encode())
            for key, tree in self.storage.items(place.definition.name)
            if (not place.namespace or key[0] == place.namespace)
            and _selected(query, key, tuple((tree["metadata"].get("labels") or {}).items()))
        ]
        ends = {"resourceVersion": str(version), "annotations": {"k8s.io/initial-events-end": "true"}}
        kind = place.definition.kind
        return [*lines, _event("BOOKMARK", json.dumps({"kind": kind, "metadata": ends}).encode())]

    async def _follow(self, place, query, version, epoch):
        loop = asyncio.get_running_loop()
        ends = loop.time() + float(query.get("timeoutSeconds", "1800"))
        bookmark = loop.time() + BOOKMARK_SECONDS
        seen = self._selected_at(place, query, version) if query.get("labelSelector") else {}
        while True:
            changed = self._changed[place.definition.name]
            if epoch != self._epoch:
                raise ApiUnreachableError("connection reset by peer")
            for entry in self.storage.since(version):
                version = entry.version
                line = _line(place, query, entry, seen)
                if line is not None:
                    yield line
            if version < self.storage.compacted:
                yield error_event(410, "Expired", f"too old resource version: {version}")
                return
            try:
                async with asyncio.timeout_at(min(ends, bookmark)):
                    await changed.wait()
            except TimeoutError:
                if loop.time() >= ends:
                    return
                bookmark = loop.time() + BOOKMARK_SECONDS
                if changed.is_set() or version < self.storage.compacted:
                    continue  # a bookmark must not come before earlier events
                if query.get("allowWatchBookmarks") == "true" and self.storage.version >= version:
                    version = max(version, self.storage.version)
                    metadata = {"resourceVersion": str(version)}
                    text = json.dumps({"kind": place.definition.kind, "metadata": metadata}).encode()
                    yield _event("BOOKMARK", text)

    def _selected_at(self, place, query, version):
        """Return whether each object matched *query* at *version*, as far as the storage still knows."""
        labels = {
            key: tree["metadata"].get("labels") or {}
            for key, tree in self.storage.items(place.definition.name)
            if int(tree["metadata"]["resourceVersion"]) <= version
        }
        for entry in self.storage.history:
            if entry.resource == place.definition.name and entry.version <= version:
                labels[entry.key] = entry.fields
        return {key: _selected(query, key, each) for key, each in labels.items()}

    def _wake(self, resource=None):
        """Wake the watches of one resource, or of all."""
        for name in [name for name in self._changed if resource in {None, name}]:
            self._changed.pop(name).set()

    # -- paths -------------------------------------------------------------------------------------------

    def _defined(self, api_version, kind):
        for definition in self._definitions.values():
            if definition.kind == kind and definition.group == api_version.rpartition("/")[0]:
                return definition
        raise LookupError(f"{api_version} {kind} is not defined")

    def _place(self, path):
        parts = path.strip("/").split("/")
        group, version, rest = (
            ("", parts[1], parts[2:]) if parts[0] == "api" else (parts[1], parts[2], parts[3:])
        )
        namespace = ""
        if len(rest) > 2 and rest[0] == "namespaces" and rest[2] not in {"status", "finalize"}:
            namespace, rest = rest[1], rest[2:]
        definition = self._definitions.get((group, version, rest[0]))
        if definition is None:
            return None
        name, subresource = (*rest[1:], "", "")[:2]
        return _Place(definition, namespace, name, subresource)


class FakeTransport:
    def __init__(self, server, faults):
        self._server = server
        self.faults = faults
        self.streams = 0
        """The number of open watches."""

    async def request(
        self,
        method,
        path,
        *,
        query=None,
        body=b"",
        content_type="application/json",
        timeout=30.0,  # noqa: ASYNC109 (required by the interface)
        protobuf=False,  # noqa: ARG002 (it always answers with JSON)
    ):
        await asyncio.sleep(0)
        try:
            async with asyncio.timeout(timeout):
                answer = await self.faults.before(method, path)
        except TimeoutError:
            raise ApiUnreachableError("time-out") from None
        if answer is not None:
            return answer
        served = self._server.answer(method, path, query or {}, body, content_type)
        return self.faults.after(method, path, served)

    async def stream(self, path, *, query):
        await asyncio.sleep(0)
        answer = await self.faults.before("WATCH", path)
        if answer is not None and answer.status != 200:
            raise ApiError(f"watch {path}", answer)
        self.streams += 1
        try:
            async with (
                aclosing(self._server.watch(path, query)) as lines,
                aclosing(self.faults.mangle(path, lines)) as mangled,
            ):
                async for line in mangled:
                    yield [line]
        finally:
            self.streams -= 1

    async def close(self):
        """Do nothing: no connection is kept open between requests."""


def _line(place, query, entry, seen):
    if entry.resource != place.definition.name or (place.namespace and entry.key[0] != place.namespace):
        return None
    # If compaction removed the earlier labels, assume that they matched, so that no DELETED event is lost.
    possible = _selected({**query, "labelSelector": ""}, entry.key, ())
    before = entry.type != "ADDED" and seen.get(entry.key, possible)
    chosen = seen[entry.key] = entry.type != "DELETED" and _selected(query, entry.key, entry.fields)
    if not chosen and not before:
        return None
    type_ = "MODIFIED" if before and chosen else "ADDED" if chosen else "DELETED"
    tree = json.loads(entry.text)
    return _event(type_, json.dumps(_shown(place, tree)).encode())


def _selected(query, key, labels):
    for term in filter(None, query.get("fieldSelector", "").split(",")):
        field, _, value = term.partition("=")
        is_equal = {"metadata.name": key[1], "metadata.namespace": key[0]}[field.rstrip("!")] == value
        if is_equal == field.endswith("!"):
            return False
    held = dict(labels)
    for term in filter(None, query.get("labelSelector", "").split(",")):
        label, equals, value = term.partition("=")
        if label.endswith("!"):
            if held.get(label[:-1]) == value:
                return False
        elif label not in held or (equals and held[label] != value):
            return False
    return True


def _shown(place, tree):
    return {"apiVersion": place.definition.api_version, "kind": place.definition.kind, **tree}


def _event(type_, text):
    return b'{"type":"' + type_.encode() + b'","object":' + text + b"}"


def _answer(code, place, tree):
    return Response(code, json.dumps(_shown(place, tree)).encode())


def _not_found(place):
    return Response(404, status(404, "NotFound", f'{place.definition.name} "{place.name}" not found'))


def _refused(code, reason, message):
    return ApiError("watch", Response(code, status(code, reason, message)))
