"""Asks etcd which kinds have new objects.

This takes one request, whereas the API server would need one request per kind.
"""

import base64
import http.client
import json
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import Any

_NAMES = {"minions": "nodes", "specs": "services"}  # maps names in etcd to names in the API


class _Connection(http.client.HTTPConnection):
    def __init__(self, path: Path) -> None:
        super().__init__("etcd")
        self._path = str(path)

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.connect(self._path)


def revision(path: Path) -> int:
    """Return the revision of the etcd that listens at *path*. The revision grows with every write."""
    return int(_range(path, {"key": _encoded(b"/"), "count_only": True})["header"]["revision"])


def created(path: Path, since: int = 0) -> tuple[int, set[str]]:
    """Return etcd's revision, and the plural name of each kind that has objects newer than revision *since*.

    The set also contains other parts of etcd's keys, such as the names of API groups.
    """
    everything = {"key": _encoded(b"/registry/"), "range_end": _encoded(b"/registry0"), "keys_only": True}
    answer = _range(path, {**everything, "min_create_revision": since + 1})
    keys = (base64.b64decode(each["key"]).decode() for each in answer.get("kvs", ()))
    # /registry/pods/shop/web, /registry/services/specs/shop/web, /registry/istio.io/sidecars/shop/web
    words = {word for key in keys for word in key.split("/")[2:4]}
    return int(answer["header"]["revision"]), {_NAMES.get(word, word) for word in words}


def _range(path: Path, wanted: Mapping[str, object]) -> Any:
    connection = _Connection(path)
    try:
        connection.request("POST", "/v3/kv/range", json.dumps(wanted))
        return json.loads(connection.getresponse().read())
    finally:
        connection.close()


def _encoded(key: bytes) -> str:
    return base64.b64encode(key).decode()
