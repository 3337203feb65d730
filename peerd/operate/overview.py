"""The page `/debug/overview` of a cluster's control plane."""

import msgspec

from peerd.model.federation import GatewayNamespaces
from peerd.model.record import Record
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import PageError, read_page, running_replicas
from peerd.operate.errors import NotDoneError


class _Part(Record, frozen=True, rename="camel"):
    """A part of the page."""


class Certificate(_Part, frozen=True):
    """A CA. `trust_domain` is set for roots."""

    key_sha256: str
    trust_domain: str = ""


class Certificates(_Part, frozen=True):
    """This cluster's CA chain and the roots that the cluster trusts. `chain` starts with the issuing CA."""

    chain: tuple[Certificate, ...] = ()
    roots: tuple[Certificate, ...] = ()


class Entrance(_Part, frozen=True):
    """One address of a gateway. `port` is for HBONE. `control_port` is for control planes, or 0 if absent."""

    type: str
    value: str
    port: int
    control_port: int


class GatewayPart(_Part, frozen=True):
    """The gateway that this cluster announces to its peers. They reach the cluster through it."""

    namespace: str = ""
    service_account: str = ""
    addresses: tuple[Entrance, ...] = ()


class Overview(_Part, frozen=True):
    """The control plane of one cluster. `network` is empty if it is not set. `identity` is a SPIFFE id."""

    cluster: str
    network: str
    trust_domain: str
    version: str
    mode: str
    system_namespace: str
    identity: str
    certificates: Certificates
    gateway: GatewayPart
    gateway_namespaces: GatewayNamespaces
    cluster_domain: str = "cluster.local"
    token_audience: str = "istio-ca"  # noqa: S105 (not a secret)


async def read_overview(cluster: Cluster) -> Overview:
    """Return the page of the first replica that answers.

    Raises:
        NotDoneError: no peerd runs in the cluster, or its peerd is too old.
        PageError: no replica answers.
        ApiError, ApiUnreachableError: the Pods cannot be listed.
    """
    problems = []
    for replica in await running_replicas(cluster):
        try:
            return msgspec.convert(await read_page(cluster, replica, "overview"), Overview)
        except PageError as error:
            problems.append(str(error))
        except msgspec.ValidationError as error:
            raise NotDoneError(
                f"context {cluster.context}: Pod {replica.namespace}/{replica.name} has a peerd that is too"
                f" old for this command ({error}); upgrade it"
            ) from error
    raise PageError(f"context {cluster.context}: {'; '.join(problems)}")
