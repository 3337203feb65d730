"""Clusters that a source can read: files, a fake API server, and a real one."""

import asyncio
import copy
import json
import zlib
from collections.abc import AsyncGenerator, Mapping
from contextlib import AsyncExitStack, aclosing
from pathlib import Path
from typing import Protocol

import pytest
import yaml
from aiohttp import web

from peerd.kube.http import HttpTransport
from peerd.operate.trees import Tree
from peerd.sources import http_feed
from peerd.sources.base import Source
from peerd.sources.choose import choose
from peerd.sources.directory import DirectorySource
from peerd.sources.joined import JoinedSource
from tests.support.apiserver import ApiServer
from tests.support.fakes.fake_apiserver import FakeApiServer
from tests.support.fakes.http_server import serving
from tests.support.rigs.kube_read import connect, source


class Rig(Protocol):
    validates: bool
    """Whether the cluster refuses malformed objects, so that they never reach a source."""

    async def put(self, *manifests: Tree) -> None: ...

    async def delete(self, manifest: Tree) -> None: ...

    async def source(self) -> Source: ...

    async def close(self) -> None: ...


class DirectoryRig:
    validates = False

    def __init__(self, root: Path) -> None:
        self._root = root

    async def put(self, *manifests: Tree) -> None:
        for manifest in manifests:
            self._path(manifest).write_text(yaml.safe_dump(manifest))

    async def delete(self, manifest: Tree) -> None:
        self._path(manifest).unlink()

    async def source(self) -> Source:
        return DirectorySource(self._root)

    async def close(self) -> None:
        """Do nothing: nothing is open."""

    def _path(self, manifest: Tree) -> Path:
        metadata = manifest["metadata"]
        return self._root / f"{manifest['kind']}-{metadata.get('namespace', '')}-{metadata['name']}.yaml"


class HttpRig:
    """An HTTP endpoint with everything in one `List`."""

    validates = False

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(http_feed, "POLL_SECONDS", 0.05)
        self._trees: dict[tuple[str, str, str], Tree] = {}
        self._server = AsyncExitStack()
        self._url = ""

    async def put(self, *manifests: Tree) -> None:
        if not self._url:
            self._url = await self._server.enter_async_context(serving({"/objects": self._answer}))
        for manifest in manifests:
            self._trees[_key(manifest)] = manifest

    async def _answer(self, request: web.Request) -> web.Response:
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": list(self._trees.values())})
        tag = f'"{zlib.crc32(text.encode())}"'
        if request.headers.get("If-None-Match") == tag:
            return web.Response(status=304)
        return web.Response(text=text, headers={"ETag": tag})

    async def delete(self, manifest: Tree) -> None:
        del self._trees[_key(manifest)]

    async def source(self) -> Source:
        return choose(f"{self._url}/objects")

    async def close(self) -> None:
        await self._server.aclose()


class JoinedRig:
    """Namespaces come from a directory, and all other objects from an HTTP endpoint."""

    validates = False

    def __init__(self, root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self._parts = DirectoryRig(root), HttpRig(monkeypatch)

    def _part(self, manifest: Tree) -> Rig:
        return self._parts[manifest["kind"] != "Namespace"]

    async def put(self, *manifests: Tree) -> None:
        for manifest in manifests:
            await self._part(manifest).put(manifest)

    async def delete(self, manifest: Tree) -> None:
        await self._part(manifest).delete(manifest)

    async def source(self) -> Source:
        await self._parts[1].put()
        return JoinedSource([await part.source() for part in self._parts])

    async def close(self) -> None:
        await self._parts[1].close()


class FakeRig:
    validates = False

    def __init__(self, server: FakeApiServer) -> None:
        self._server = server

    async def put(self, *manifests: Tree) -> None:
        for manifest in manifests:
            self._server.put(manifest)

    async def delete(self, manifest: Tree) -> None:
        metadata = manifest["metadata"]
        assert self._server.delete(manifest["kind"], metadata.get("namespace", ""), metadata["name"])

    async def source(self) -> Source:
        return source(self._server.transport())

    async def close(self) -> None:
        """Do nothing: nothing is open."""


class PagingTransport(HttpTransport):
    """Makes the API server refuse streamed lists. test_rbac.py uses a server that really cannot stream."""

    async def stream(self, path: str, *, query: Mapping[str, str]) -> AsyncGenerator[bytes]:
        if "sendInitialEvents" in query:
            query = {**query, "resourceVersionMatch": "Exact"}  # not allowed together
        async with aclosing(super().stream(path, query=query)) as events:
            async for event in events:
                assert "sendInitialEvents" not in query, "the API server should refuse this"
                yield event


class RealRig:
    validates = True

    def __init__(self, server: ApiServer, transport: type[HttpTransport] = HttpTransport) -> None:
        self._server = server
        self._transport = transport
        self._transports: list[HttpTransport] = []

    async def put(self, *manifests: Tree) -> None:
        for manifest in manifests:
            await asyncio.to_thread(self._put, _complete(manifest))

    def _put(self, manifest: Tree) -> None:
        admin = self._server.admin
        held = admin.get(manifest)
        if held is None:
            admin.create(manifest)
            return
        admin.patch(manifest, {key: value for key, value in manifest.items() if key != "status"})
        if "status" in manifest:
            admin.set_status(manifest, manifest["status"])

    async def delete(self, manifest: Tree) -> None:
        await asyncio.to_thread(self._server.admin.delete, manifest)

    async def source(self) -> Source:
        self._transports.append(await connect(self._server.kubeconfig(), self._transport))
        return source(self._transports[-1])

    async def close(self) -> None:
        for transport in self._transports:
            await transport.close()


def _key(manifest: Tree) -> tuple[str, str, str]:
    metadata = manifest["metadata"]
    return manifest["kind"], metadata.get("namespace", ""), metadata["name"]


def _complete(manifest: Tree) -> Tree:
    """Add the fields that an API server requires but peerd does not read."""
    manifest = copy.deepcopy(manifest)
    if manifest["kind"] == "Pod":
        for container in manifest["spec"]["containers"]:
            container["image"] = "none"
    if manifest["kind"] == "Service":
        del manifest["spec"]["clusterIP"]  # the server chooses one
    return manifest
