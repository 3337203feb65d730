"""The page `/debug/overview` of a cluster's control plane."""

import msgspec

from peerd.model.federation import GatewayNamespaces
from peerd.model.mode import RunMode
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
    roots_pem: str = ""  # of its own trust domain
    root: str = ""  # the one above `chain`


class TrustedDomain(_Part, frozen=True):
    """An entry of the cluster's list. `root` is a SHA-256, or empty for the cluster's own roots."""

    name: str
    root: str = ""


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
    mode: RunMode
    system_namespace: str
    identity: str
    certificates: Certificates
    gateway: GatewayPart
    gateway_namespaces: GatewayNamespaces
    cluster_domain: str = "cluster.local"
    global_names: bool = True
    follows_renewals: bool = False
    ca_address: str = ""  # of the CA that signs; empty if peerd does
    token_audience: str = "istio-ca"  # noqa: S105 (not a secret)
    importers: tuple[str, ...] | None = None  # None: this peerd is too old to restrict them
    trusted_domains: tuple[TrustedDomain, ...] | None = None  # None: its peerd is too old for the list

    def roots_of(self, trust_domain: str) -> tuple[str, ...]:
        """Return the SHA-256 of the roots that the CA or the mesh configuration has for *trust_domain*."""
        return tuple(each.key_sha256 for each in self.certificates.roots if each.trust_domain == trust_domain)

    def trusted_roots(self, trust_domain: str) -> set[str]:
        """Return the same, and also the roots under which *trust_domain* is listed."""
        roots = set(self.roots_of(trust_domain))
        for each in self.trusted_domains or ():
            if each.name == trust_domain:
                roots.update((each.root,) if each.root else self.roots_of(self.trust_domain))
        return roots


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
