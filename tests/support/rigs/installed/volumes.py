"""The volumes of one Pod, as directories: emptyDir, ConfigMap, Secret, projected."""

import base64
import os
import shutil
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

from peerd.operate.trees import Tree
from tests.support.apiserver import ApiServer
from tests.support.apiserver.server import ISSUER
from tests.support.builders.kube_objects import kube_object

ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"


class NotYetError(Exception):
    """A mounted object does not exist yet, and the kubelet waits for it."""


class Volumes:
    """A Pod's volumes, created in *root* at its start. `refresh` updates them from ConfigMaps and Secrets."""

    def __init__(self, api: ApiServer, pod: Tree, root: Path) -> None:
        self._api = api
        self._pod = pod
        self._root = root
        self._user = _user(pod["spec"])
        self._group = pod["spec"].get("securityContext", {}).get("fsGroup")
        self._tokens: dict[str, str] = {}
        self._all = {each["name"]: each for each in pod["spec"].get("volumes", ())}
        if pod["spec"].get("automountServiceAccountToken", True):
            self._all["account"] = _ACCOUNT
        self.refresh()

    def mounts(self, container: Tree) -> dict[str, tuple[str, Path]]:
        """Map each mount path of the container to a pair: (`ro` or `rw`, directory on this machine)."""
        by_path = {
            each["mountPath"]: ("ro" if each.get("readOnly") else "rw", self._root / each["name"])
            for each in container.get("volumeMounts", ())
        }
        if "account" in self._all:
            by_path.setdefault(ACCOUNT, ("ro", self._root / "account"))
        return by_path

    def refresh(self) -> None:
        """Write the files that have changed. Raises NotYetError."""
        for name, volume in self._all.items():
            place = self._root / name
            if "emptyDir" in volume:
                if not place.exists():
                    place.mkdir()
                    os.chown(place, -1, -1 if self._group is None else self._group)
                    place.chmod(0o2777)
                continue
            sources = volume["projected"]["sources"] if "projected" in volume else [volume]
            self._publish(place, {path: text for each in sources for path, text in self._files(each)})

    def _files(self, source: Tree) -> Iterator[tuple[str, bytes]]:
        if token := source.get("serviceAccountToken"):
            yield token["path"], self._token(token).encode()
        if "downwardAPI" in source:
            for each in source["downwardAPI"]["items"]:
                yield each["path"], field(self._pod, each["fieldRef"]["fieldPath"]).encode()
        for kind, key in (("ConfigMap", "configMap"), ("Secret", "secret")):
            if key in source:
                wanted = source[key]
                name = wanted.get("name") or wanted["secretName"]
                tree = self._api.admin.get(kube_object(kind, name, self._pod["metadata"]["namespace"]))
                if tree is None:
                    if not wanted.get("optional"):
                        raise NotYetError(f"{kind} {name} is mounted and does not exist")
                    continue
                data = {path: text.encode() for path, text in tree.get("data", {}).items()}
                if kind == "Secret":
                    data = {path: base64.b64decode(text) for path, text in data.items()}
                items = {each["key"]: each["path"] for each in wanted.get("items", ())} or {
                    p: p for p in data
                }
                yield from ((path, data[name]) for name, path in items.items())

    def _token(self, wanted: Tree) -> str:
        audience = wanted.get("audience") or ISSUER
        if audience not in self._tokens:
            spec, metadata = self._pod["spec"], self._pod["metadata"]
            self._tokens[audience] = self._api.token(
                metadata["namespace"],
                spec.get("serviceAccountName", "default"),
                audiences=[audience],
                pod=self._pod,
                seconds=wanted.get("expirationSeconds", 3600),
            )
        return self._tokens[audience]

    def _publish(self, place: Path, files: Mapping[str, bytes]) -> None:
        """Replace all files at once by swapping the link `..data`, as the kubelet does."""
        place.mkdir(exist_ok=True)
        data = place / "..data"
        if data.exists() and {each.name: each.read_bytes() for each in data.iterdir()} == files:
            return
        old = data.resolve() if data.exists() else None
        new = place / f"..{time.time_ns()}"
        new.mkdir()
        for name, text in files.items():
            path = new / name
            path.write_bytes(text)
            if name not in {"token", "istio-token"} or (self._user is None and self._group is None):
                path.chmod(0o644)
            else:
                path.chmod(0o600 if self._group is None else 0o640)
                os.chown(path, (self._user or 0) if self._group is None else 0, self._group or 0)
            if not (place / name).is_symlink():
                (place / name).symlink_to(f"..data/{name}")
        (place / "..new").symlink_to(new.name)
        (place / "..new").rename(data)
        if old is not None:
            shutil.rmtree(old)


def _user(spec: Tree) -> int | None:
    """Return the `runAsUser` that all containers of a Pod share, or None if it differs or is not set."""
    of_pod = spec.get("securityContext", {}).get("runAsUser")
    users = {each.get("securityContext", {}).get("runAsUser", of_pod) for each in spec["containers"]}
    return users.pop() if len(users) == 1 else None


def field(pod: Tree, path: str) -> str:
    """Return a field of the downward API."""
    meta, spec, status = pod["metadata"], pod["spec"], pod.get("status", {})
    known = {
        "metadata.name": meta["name"],
        "metadata.namespace": meta["namespace"],
        "metadata.uid": meta["uid"],
        "spec.nodeName": spec.get("nodeName", ""),
        "spec.serviceAccountName": spec.get("serviceAccountName", "default"),
        "status.podIP": status.get("podIP", ""),
        "status.podIPs": ",".join(each["ip"] for each in status.get("podIPs", ())),
        "status.hostIP": status.get("hostIP", ""),
    }
    for kind in ("labels", "annotations"):
        values = meta.get(kind, {})
        known[f"metadata.{kind}"] = "\n".join(f'{key}="{value}"' for key, value in values.items())
        known |= {f"metadata.{kind}['{key}']": value for key, value in values.items()}
    return str(known.get(path, "") if path.endswith("']") else known[path])


_ACCOUNT = {
    "name": "account",
    "projected": {
        "sources": [
            {"serviceAccountToken": {"path": "token", "expirationSeconds": 3607}},
            {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
            {
                "downwardAPI": {
                    "items": [{"path": "namespace", "fieldRef": {"fieldPath": "metadata.namespace"}}]
                }
            },
        ]
    },
}
