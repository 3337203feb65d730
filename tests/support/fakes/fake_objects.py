"""In-memory objects of any kind, for tests of writers. For watches and tokens, use `fake_apiserver`."""

import json
import re

from peerd.kube.base import Response
from tests.support.fakes.fake_apiserver.apply import apply, merge
from tests.support.fakes.fake_apiserver.storage import copied

PATH = re.compile(
    r"^/(?:api|apis/(?P<group>[^/]+))/(?P<version>[^/]+)(?:/namespaces/(?P<namespace>[^/]+))?"
    r"/(?P<plural>[^/]+)(?:/(?P<name>[^/]+))?(?:/(?P<subresource>[^/]+))?$"
)


class RecordedApi:
    """`peerd.kube.base.ApiTransport` without streams: it records requests, and fails them on demand."""

    def __init__(self):
        self.requests = []  # (method, plural, namespace, name, subresource)
        self.bodies = []
        self.fail = []  # responses or exceptions for the next requests; None lets a request succeed
        self.before = None  # awaited with each request
        self.changed = None  # called after each change with (plural, namespace, name, tree or None)

    @property
    def writes(self):
        return [each for each in self.requests if each[0] != "GET"]

    async def request(self, method, path, **options):
        match = PATH.match(path)
        assert match, path
        key = (match["plural"], match["namespace"] or "", match["name"] or "")
        subresource = match["subresource"] or ""
        self.requests.append((method, *key, subresource))
        self.bodies.append(options.get("body", b""))
        if self.before is not None:
            await self.before()
        if self.fail:
            failure = self.fail.pop(0)
            if isinstance(failure, Exception):
                raise failure
            if failure is not None:
                return failure
        return await self.answer(method, path, key, subresource, **options)


class FakeObjects(RecordedApi):
    def __init__(self):
        super().__init__()
        self.objects = {}  # (plural, namespace, name) -> tree
        self._version = 100
        self.allows = True  # the answer when a client asks whether it has a right

    # -- for tests

    def put(self, plural, tree):
        meta = tree["metadata"]
        meta.setdefault("uid", f"uid-{self._next()}")
        meta["resourceVersion"] = str(self._next())
        self._store((plural, meta.get("namespace", ""), meta["name"]), tree)

    def namespace(self, name):
        """Do nothing: in this fake, namespaces do not have to be created."""

    def drop(self, plural, namespace, name):
        self._store((plural, namespace, name), None)

    def get(self, plural, namespace, name):
        return self.objects.get((plural, namespace, name))

    # -- what a server does

    async def answer(
        self, method, _path, key, subresource, *, query=None, body=b"", content_type="application/json", **_
    ):
        if method == "GET" and not key[2]:
            return self._list(key[0], key[1], query or {})
        if method == "GET":
            return self._answer(self.objects.get(key))
        if key[0] == "selfsubjectaccessreviews":
            return self._answer({"status": {"allowed": self.allows}}, 201)
        if method == "POST":
            tree = json.loads(body)
            meta = tree["metadata"]
            name = meta.get("name") or f"{meta['generateName']}{self._next()}"
            if (key[0], key[1], name) in self.objects:
                return status(409, "AlreadyExists")
            self.put(key[0], {**tree, "metadata": {**meta, "name": name}})
            return self._answer(self.objects[key[0], key[1], name], 201)
        if method == "PUT":
            return self._replace(key, json.loads(body))
        if method == "DELETE":
            return self._delete(key, json.loads(body) if body else {})
        if content_type.startswith("application/merge-patch"):
            return self._merge(key, json.loads(body))
        return self._apply(key, subresource, (query or {})["fieldManager"], json.loads(body))

    def _apply(self, key, subresource, manager, tree):
        held = self.objects.get(key)
        if held is None and subresource:
            return status(404, "NotFound")
        after = apply(held, tree, manager, subresource, force=True)
        if held is None:
            named = {"namespace": key[1]} if key[1] else {}
            after["metadata"] |= {**named, "name": key[2], "uid": f"uid-{self._next()}"}
        if after != held:
            after = {"apiVersion": tree["apiVersion"], "kind": tree["kind"], **after}
            after["metadata"]["resourceVersion"] = str(self._next())
            self._store(key, after)
        return self._answer(self.objects[key], 201 if held is None else 200)

    def _merge(self, key, patch):
        held = self.objects.get(key)
        if held is None:
            return status(404, "NotFound")
        after = copied(merge(held, patch))
        after["metadata"]["resourceVersion"] = str(self._next())
        self._store(key, after)
        return self._answer(after)

    def _replace(self, key, tree):
        held = self.objects.get(key)
        if held is None:
            return status(404, "NotFound")
        if tree["metadata"].get("resourceVersion") != held["metadata"]["resourceVersion"]:
            return status(409, "Conflict")
        tree["metadata"] = {
            **tree["metadata"], "uid": held["metadata"]["uid"], "resourceVersion": str(self._next())
        }  # fmt: skip
        self._store(key, tree)
        return self._answer(tree)

    def _delete(self, key, options):
        held = self.objects.get(key)
        if held is None:
            return status(404, "NotFound")
        uid = (options.get("preconditions") or {}).get("uid")
        if uid and uid != held["metadata"]["uid"]:
            return status(409, "Conflict")
        self._store(key, None)
        return self._answer(held)

    def _list(self, plural, namespace, query):
        wanted = dict(each.split("=") for each in query.get("labelSelector", "").split(",") if each)
        name = query.get("fieldSelector", "").removeprefix("metadata.name=")
        items = [
            tree
            for key, tree in sorted(self.objects.items())
            if key[0] == plural
            and name in {"", key[2]}
            and (not namespace or key[1] == namespace)
            and wanted.items() <= tree["metadata"].get("labels", {}).items()
        ]
        return Response(200, json.dumps({"items": items, "metadata": {}}).encode())

    def _store(self, key, tree):
        if tree is None:
            self.objects.pop(key, None)
        else:
            self.objects[key] = tree
        if self.changed is not None:
            self.changed(*key, copied(tree))

    def _answer(self, tree, code=200):
        return status(404, "NotFound") if tree is None else Response(code, json.dumps(tree).encode())

    def _next(self):
        self._version += 1
        return self._version


def status(code, reason, retry_after=0.0):
    body = {"kind": "Status", "reason": reason, "message": f"the server says {reason}"}
    return Response(code, json.dumps(body).encode(), retry_after)
