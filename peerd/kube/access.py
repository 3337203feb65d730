"""The address, certificates and token of an API server: from the Pod's service account, or a kubeconfig."""

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from time import monotonic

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
    """Let kubernetes_asyncio load the certificates and tokens. It raises errors of many types."""
    from kubernetes_asyncio import client, config  # noqa: PLC0415 (35 MiB that a Pod does not need)

    alone = {
        "contexts": [{"name": "the", "context": {"cluster": "the", "user": "the"}}],
        "clusters": [{"name": "the", "cluster": cluster}],
        "users": [{"name": "the", "user": user or {"token": ""}}],  # the library fails on an empty user
    }
    loaded = client.Configuration()
    await config.load_kube_config_from_dict(alone, "the", loaded)
    return Access(
        str(loaded.host),
        partial(loaded.get_api_key_with_prefix, "BearerToken"),
        loaded.ssl_ca_cert,
        loaded.cert_file,
        loaded.key_file,
        loaded.verify_ssl,
        loaded.tls_server_name,
    )
