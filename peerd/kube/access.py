"""The address, certificates and token of an API server: from the Pod's service account, or a kubeconfig."""

import asyncio
import atexit
import base64
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from tempfile import NamedTemporaryFile
from time import monotonic

lazy from kubernetes_asyncio import client, config  # takes 35 MiB, and a third of a second

from peerd.files import read_file
from peerd.kube.kubeconfig import CredentialsError, Fields
from peerd.transport.address import join_address

_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_TOKEN_SECONDS = 60.0  # the kubelet replaces the token before it expires


async def _anonymous() -> str | None:
    return None


@dataclass(frozen=True, slots=True)
class Access:
    """`authorization` returns the present value of the header `Authorization`."""

    host: str
    authorization: Callable[[], Awaitable[str | None]] = _anonymous
    ca_file: str | None = None
    cert_file: str | None = None
    key_file: str | None = None
    verify_ssl: bool = True
    tls_server_name: str | None = None


def from_service_account(environment: Mapping[str, str]) -> Access:
    """Return the access of this Pod's account.

    Raises CredentialsError or OSError outside a Pod, and in a Pod without a token.
    """
    host, port = (environment.get(f"KUBERNETES_SERVICE_{name}") for name in ("HOST", "PORT"))
    if not host or not port:
        raise CredentialsError("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set")
    token, read_at = _read("token"), monotonic()
    _read("ca.crt")

    async def authorization() -> str:
        nonlocal token, read_at
        if monotonic() - read_at >= _TOKEN_SECONDS:
            with suppress(OSError, CredentialsError):  # if the old token is refused, `renew` names the cause
                token, read_at = _read("token"), monotonic()
        return f"Bearer {token}"

    return Access(f"https://{join_address(host, int(port))}", authorization, str(_ACCOUNT / "ca.crt"))


def _read(name: str) -> str:
    if not (text := (_ACCOUNT / name).read_text()):
        raise CredentialsError(f"{_ACCOUNT / name} is empty")
    return text


async def from_kubeconfig(cluster: Fields, user: Fields) -> Access:
    """Load the certificates and the token. Raises OSError, ValueError, and an auth-provider's own errors."""
    host = str(cluster["server"]).rstrip("/")
    header = await (_ask_provider(user) if "auth-provider" in user else asyncio.to_thread(_header, user))
    wanted = (cluster, "certificate-authority"), (user, "client-certificate"), (user, "client-key")
    ca, certificate, key = (_file(*each) if host.startswith("https") else None for each in wanted)

    async def authorization() -> str | None:
        return header

    is_verified = "insecure-skip-tls-verify" not in cluster
    return Access(host, authorization, ca, certificate, key, is_verified, cluster.get("tls-server-name"))


def _header(user: Fields) -> str | None:
    if token := user.get("token") or ("tokenFile" in user and read_file(user["tokenFile"]).decode()):
        return f"Bearer {token}"
    if "username" in user and "password" in user:
        return f"Basic {base64.b64encode('{username}:{password}'.format_map(user).encode()).decode()}"
    return None


async def _ask_provider(user: Fields) -> str | None:
    """Let kubernetes_asyncio get or renew the token of an OIDC or GCP user."""
    alone = {
        "contexts": [{"name": "the", "context": {"cluster": "the", "user": "the"}}],
        "clusters": [{"name": "the", "cluster": {"server": ""}}],
        "users": [{"name": "the", "user": user}],
    }
    loaded = client.Configuration()
    await config.load_kube_config_from_dict(alone, "the", loaded)
    return await loaded.get_api_key_with_prefix("BearerToken")


def _file(fields: Fields, name: str) -> str | None:
    data = fields.get(f"{name}-data")
    return _temporary_file(base64.b64decode(data)) if data else fields.get(name)


@cache
def _temporary_file(content: bytes) -> str:
    """Return a private file that is deleted when we exit. The module ssl reads keys only from files."""
    with NamedTemporaryFile(delete=False) as file:
        atexit.register(Path(file.name).unlink, missing_ok=True)
        file.write(content)
    return file.name
