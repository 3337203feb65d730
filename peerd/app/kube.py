"""The API server of peerd's own cluster."""

import asyncio
from collections import Counter
from dataclasses import dataclass, field
from random import Random

import structlog

from peerd.app import first_start, unused_namespace
from peerd.identity.ca_bundle import BundleError
from peerd.kube.base import ApiError, ApiTransport, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.http import Credentials, HttpTransport
from peerd.kube.kubeconfig import CredentialsError
from peerd.kube.messages import MalformedResponseError
from peerd.kube.permissions import Permissions, PermissionsTransport
from peerd.kube.reflector import RETRY_FIRST, RETRY_LONGEST
from peerd.kube.watched_server import WatchedServer
from peerd.model.clock import Clock
from peerd.model.config import ServeConfig
from peerd.model.forms import ConfigError
from peerd.model.retry import Backoff
from peerd.sources.base import Source
from peerd.sources.kubernetes import KubernetesSource
from peerd.standalone.ca_secret import CaSecret, open_ca

log = structlog.get_logger("peerd.kube")


@dataclass(frozen=True, slots=True)
class Kube:
    """The connection to the API server. It is created after the server has responded."""

    transport: ApiTransport
    server: WatchedServer
    lineage: str
    """The uid of the system Namespace (decision D18)."""
    ca: CaSecret | None
    """The CA from a Secret. It is None if `--ca-dir` is set or another CA signs."""
    permissions: Permissions
    """Tracks the permissions that peerd lacks, based on the refused requests on `transport`."""
    global_names: str = "on"
    """The value of that setting, which may depend on whether this installation is new."""
    events: dict[str, Counter[str]] = field(default_factory=dict)
    """How many objects were added, updated and deleted since the start, by kind."""
    installed: set[str] = field(default_factory=set)
    """The kinds that the source has found on the API server so far."""

    def source(self, config: ServeConfig, random: Random) -> Source:
        source = KubernetesSource(
            self.transport,
            system_namespace=config.system_namespace,
            revision=config.revision,
            has_istiod=config.mode.has_istiod,
            random=random,
            events=self.events,
            installed=self.installed,
        )
        chosen = config.system_namespace, *config.gateway_namespaces
        if unused_namespace.NAMESPACE in set(config.trusted_gateway_namespaces).difference(chosen):
            return unused_namespace.UnusedNamespace(
                source, KubeClient(self.transport), config.system_namespace
            )
        return source


async def connect(config: ServeConfig, clock: Clock, random: Random) -> Kube:
    """Find the API server, and wait until it responds.

    Raises:
        ConfigError: there are no credentials, or the CA in a Secret is invalid.
    """
    credentials = Credentials(config.source.partition(":")[2], config.kube_context)
    try:
        await credentials.load()
    except CredentialsError as error:
        raise ConfigError(
            "--source",
            config.source,
            str(error),
            "run in a Pod with a service account, or write kube:PATH, where PATH is a kubeconfig file",
        ) from error
    try:
        return await join(HttpTransport(credentials), config, clock, random)
    except BaseException:
        await credentials.close()
        raise


async def join(transport: ApiTransport, config: ServeConfig, clock: Clock, random: Random) -> Kube:
    """Wait until the API server behind *transport* responds."""
    permissions = Permissions(clock)
    transport = PermissionsTransport(transport, permissions)
    server = WatchedServer(transport, config.system_namespace, random)
    backoff = Backoff(random, first=RETRY_FIRST, longest=RETRY_LONGEST)
    while True:
        try:
            if uid := await server.cluster_uid():
                is_in_secret = not config.ca_dir and not config.external_ca
                ca = await open_ca(server, config.cluster_id, clock) if is_in_secret else None
                names = await first_start.global_names(KubeClient(transport), config)
                return Kube(transport, server, uid, ca, permissions, names)
            problem, wait = f"there is no Namespace {config.system_namespace}", backoff.next()
        except BundleError as error:
            raise ConfigError(
                "--source", config.source, str(error), "correct the Secret, or give --ca-dir"
            ) from error
        except ApiError as error:
            problem, wait = str(error), backoff.next(error.retry_after)
        except (ApiUnreachableError, MalformedResponseError) as error:
            problem, wait = str(error), backoff.next()
        log.warning("api_server_not_ready", reason=problem, retry_seconds=round(wait, 1))
        await asyncio.sleep(wait)
