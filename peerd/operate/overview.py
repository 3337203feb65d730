"""The page `/debug/overview` of a cluster's control plane."""

from peerd.model.audience import KnownCluster
from peerd.model.federation import GatewayNamespaces
from peerd.model.mode import RunMode
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import PageError, running_replicas, with_emergency_stop
from peerd.operate.errors import NotDoneError
from peerd.operate.pages import OtherVersionError, Page, Part, TrustedDomain


class Certificate(Part, frozen=True):
    """A CA. `trust_domain` is set for roots."""

    key_sha256: str
    trust_domain: str = ""
    subject: str = ""
    not_before: str = ""
    not_after: str = ""


class Holder(Part, frozen=True):
    """A program that has certificates from before the last change of roots or issuer."""

    holder: str
    certificates: int
    until: str


class Certificates(Part, frozen=True):
    """This cluster's CA chain and the roots that the cluster trusts. `chain` starts with the issuing CA."""

    chain: tuple[Certificate, ...] = ()
    roots: tuple[Certificate, ...] = ()
    roots_pem: str = ""  # of its own trust domain
    root: str = ""  # the one above `chain`
    outdated: tuple[Holder, ...] = ()


class ShownAddress(Part, frozen=True):
    """One address of a gateway. `port` is for HBONE. `control_port` is for control planes, or 0 if absent."""

    type: str
    value: str
    port: int
    control_port: int


class GatewayPart(Part, frozen=True):
    """The gateway that this cluster announces to its peers. They reach the cluster through it."""

    namespace: str = ""
    service_account: str = ""
    addresses: tuple[ShownAddress, ...] = ()
    sidecar_port: int = 0


class Writer(Part, frozen=True):
    """What a replica writes into its cluster. `here` says that it holds the Lease."""

    here: bool
    leftover_secrets: tuple[str, ...] = ()
    lists_secrets: bool = True


class Basics(Part, frozen=True, kw_only=True):
    """What can be read even if the mode is not known. `network` is empty if it is not set."""

    cluster: str
    network: str
    trust_domain: str
    lineage: str = ""
    version: str = ""
    writer: Writer | None = None  # None: there is no API server
    ztunnel_accounts: tuple[str, ...] = ()
    resources: dict[str, int] = {}  # how many it serves, by the short names of their types
    memory_bytes: int = 0  # 0: not known
    shared_services: int | None = None  # None: this peerd is too old to say


class Overview(Basics, frozen=True, kw_only=True):
    """The control plane of one cluster. `identity` is a SPIFFE id."""

    mode: RunMode
    system_namespace: str
    identity: str
    certificates: Certificates
    gateway: GatewayPart
    gateway_namespaces: GatewayNamespaces
    cluster_domain: str = "cluster.local"
    global_names: bool = True
    only_asked_names: bool = False
    closing_rules: int = 0
    ca_address: str = ""  # of the CA that signs; empty if peerd does
    token_audience: str = "istio-ca"  # noqa: S105 (not a secret)
    importers: tuple[str, ...] = ()
    linked_from: tuple[KnownCluster, ...] | None = None  # None: this peerd admits clusters without a link
    trusted_domains: tuple[TrustedDomain, ...] = ()

    def roots_of(self, trust_domain: str) -> tuple[str, ...]:
        """Return the SHA-256 of the roots that the CA or the mesh configuration has for *trust_domain*."""
        return tuple(each.key_sha256 for each in self.certificates.roots if each.trust_domain == trust_domain)

    def trusted_roots(self, trust_domain: str) -> set[str]:
        """Return the same, and also the roots under which *trust_domain* is listed."""
        roots = set(self.roots_of(trust_domain))
        for each in self.trusted_domains:
            if each.name == trust_domain:
                roots.update((each.root,) if each.root else self.roots_of(self.trust_domain))
        return roots


BASICS = Page("overview", Basics)
OVERVIEW = Page("overview", Overview)


async def read_overview(cluster: Cluster) -> Overview:
    """Return the page of the first replica that answers.

    Raises:
        NotDoneError: no peerd runs in the cluster, or its peerd is too old.
        PageError: no replica answers.
        ApiError, ApiUnreachableError: the Pods cannot be listed.
    """
    problems, replicas = [], await running_replicas(cluster)
    for replica in replicas:
        try:
            return await OVERVIEW.read(cluster, replica)
        except OtherVersionError as error:
            raise NotDoneError(
                f"context {cluster.context}: Pod {replica.namespace}/{replica.name}: {error}"
            ) from error
        except PageError as error:
            problems.append(str(error))
    raise PageError(with_emergency_stop(f"context {cluster.context}: {'; '.join(problems)}", replicas))
