"""Read kubeconfigs as kubectl does: merge the files, pick a context, and choose the proxy (D44)."""

import os
from collections.abc import Iterator, Mapping
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

from peerd.files import read_file
from peerd.model.documents import UnreadableFileError, read_settings
from peerd.model.record import Record

Fields = dict[str, Any]

_PATHS = ("certificate-authority", "client-certificate", "client-key", "tokenFile")


class CredentialsError(Exception):
    """There is no usable configuration. The message says where peerd looked, and what is wrong there."""


class Kubeconfig(Record, frozen=True):
    """The entries of all files, by name. Their paths are absolute, and their empty fields are left out."""

    current: str
    contexts: dict[str, Fields]
    clusters: dict[str, Fields]
    users: dict[str, Fields]

    def choose(self, name: str) -> tuple[Fields, Fields]:
        """Return the cluster and the user of a context, or of the current one; raises ValueError."""
        name = name or self.current
        if name not in self.contexts:
            raise ValueError(f"has no context {name}" if name else "has no current context")
        context = self.contexts[name]
        cluster = dict(self.clusters.get(str(context.get("cluster")), {}))
        user = dict(self.users.get(str(context.get("user")), {}))
        if "server" not in cluster:
            raise ValueError(f"context {name}: its cluster {context.get('cluster', '')} has no server")
        has_ca = any(key.startswith("certificate-authority") for key in cluster)
        has_certificate = any(key.startswith("client-certificate") for key in user)
        if has_ca and "insecure-skip-tls-verify" in cluster:
            raise ValueError(f"context {name}: has a CA and insecure-skip-tls-verify; remove one of the two")
        if "://" not in cluster["server"]:
            raise ValueError(f"context {name}: its server has no scheme; write https://HOST:PORT")
        if "tokenFile" in user and Path(user["tokenFile"]).exists():
            user.pop("token", None)  # the file is the one that gets renewed
        if has_certificate or user.keys() & {"token", "tokenFile", "username"}:
            user.pop("exec", None)  # a plug-in runs only if there are no other credentials
        return cluster, user


def read_kubeconfig(files: str) -> Kubeconfig:
    """Merge *files*, a list like $KUBECONFIG; raises CredentialsError.

    Missing and empty files are skipped. The first file that sets a name or the current context wins.
    """
    paths = [Path(each).expanduser() for each in files.split(os.pathsep) if each]
    current = ""
    merged: dict[str, dict[str, Fields]] = {"context": {}, "cluster": {}, "user": {}}
    for path in [each for each in paths if each.exists()] or paths:
        try:
            tree = read_settings(read_file(path), strict=False) or {}
            current = current or str(tree.get("current-context") or "")
            for kind, known in merged.items():
                merged[kind] = _entries(tree, kind, path.absolute().parent) | known
        except OSError as error:
            raise CredentialsError(f"kubeconfig {path}: {error.strerror}") from error
        except (UnreadableFileError, ValueError, LookupError, TypeError, AttributeError) as error:
            raise CredentialsError(f"kubeconfig {path}: is not a kubeconfig: {error}") from error
    return Kubeconfig(current, merged["context"], merged["cluster"], merged["user"])


def _entries(tree: Fields, kind: str, folder: Path) -> dict[str, Fields]:
    entries: dict[str, Fields] = {}
    for entry in tree.get(f"{kind}s") or ():
        name = str(entry["name"])
        if name in entries:
            raise ValueError(f"it has the {kind} {name} twice")
        fields = {key: value for key, value in (entry.get(kind) or {}).items() if value}
        fields |= {key: str(folder / fields[key]) for key in _PATHS if key in fields}
        # A command without a slash is looked up in $PATH.
        if os.sep in (command := fields.get("exec", {}).get("command") or ""):
            fields["exec"] = {**fields["exec"], "command": str(folder / command)}
        entries[name] = fields
    return entries


def impersonation(user: Fields) -> Iterator[tuple[str, str]]:
    """Yield the headers for the user's `as` fields; raises ValueError."""
    if "as" not in user:
        if others := sorted(key for key in user if key.startswith("as-")):
            raise ValueError(f"the user has {others[0]}, but no `as`; name the user to impersonate")
        return
    yield "Impersonate-User", str(user["as"])
    if "as-uid" in user:
        yield "Impersonate-Uid", str(user["as-uid"])
    lists = [("as-groups", "Impersonate-Group", user.get("as-groups", []))]
    for key, values in user.get("as-user-extra", {}).items():
        lists.append((f"as-user-extra.{key}", f"Impersonate-Extra-{quote(key, safe='')}", values))
    for field, header, values in lists:
        if not isinstance(values, list):
            raise ValueError(f"{field} is not a list; write it as [a, b]")  # noqa: TRY004 (the user's input)
        yield from ((header, str(value)) for value in values)


def choose_proxy(server: str, named: str, environment: Mapping[str, str]) -> str:
    """Return the URL of the proxy for *server*, or "". *named* is the cluster's `proxy-url`.

    Raises ValueError for a proxy that does not speak HTTP.
    """
    origin, proxy = "proxy-url", named
    if not proxy:
        url = urlsplit(server)
        origin = f"{url.scheme.upper()}_PROXY"
        proxy = environment.get(origin) or environment.get(origin.lower(), "")
        exceptions = environment.get("NO_PROXY") or environment.get("no_proxy", "")
        port = url.port or (443 if url.scheme == "https" else 80)
        if not proxy or _is_direct(url.hostname or "", port, exceptions):
            return ""
        proxy = proxy if "://" in proxy else f"http://{proxy}"
    if (scheme := urlsplit(proxy).scheme) not in {"http", "https"}:
        raise ValueError(
            f"{origin}: peerd cannot use a proxy of the kind {scheme or 'without a scheme'}; name an http://"
            " or https:// proxy, or run `kubectl proxy --reject-paths='^$'` and use its address as the server"
        )
    return proxy


def _is_direct(host: str, port: int, exceptions: str) -> bool:
    """NO_PROXY lists addresses, ranges and domains, with or without a port. Loopback needs no entry."""
    entries = [each.strip().lower() for each in exceptions.split(",")]
    names = {each.removesuffix(f":{port}").strip("[]") for each in entries} - {""}
    if host == "localhost" or "*" in names:
        return True
    try:
        address = ip_address(host)
    except ValueError:
        # `example.com` covers the domain and the names in it; `.example.com` covers only the names in it.
        return any(host == name or host.endswith(f".{name.lstrip('*.')}") for name in names)
    for name in names:
        try:
            if address in ip_network(name, strict=False):
                return True
        except ValueError:
            continue  # a domain
    return address.is_loopback
