"""The settings of one replica of a gateway: one frozen record, from flags (peerd/cli/gateway.py)."""

from peerd.identity.certificate_client import Applicant
from peerd.model.address import Locality
from peerd.model.gateway_config import ANY_IPV4, ANY_IPV6, DRAIN_NOTICE_SECONDS, DRAIN_SECONDS, MEMORY_BYTES
from peerd.model.identity import SpiffeId
from peerd.model.record import Record
from peerd.transport.address import join_address, split_address


class GatewaySettings(Record, frozen=True):
    """Settings of one `peerd gateway`. Addresses are `host:port`.

    `namespace` and `name` identify the Gateway. `pod` and `ip` identify the replica. If the replica has both
    IP families, `ip` has two addresses, separated by a comma. `xds` is peerd's gateway port, and
    `control_plane` is the identity that peerd must have on that port. `peers` is peerd's peer port, to which
    the gateway forwards its port 15012. `ca` answers CreateCertificate. The roots in `roots_file` verify the
    server at `ca`, and also the callers from `trust_domain`. `other_roots` (files) and `other_pem` (PEM) have
    the roots of other trust domains. `bind` is the address for the gateway's ports. If `bind` is empty, the
    gateway listens on all addresses of the IP families in `ip`. If `health` or `stats` is empty, that
    listener uses its default port on all these addresses. `directory` holds Envoy's files.
    """

    namespace: str
    name: str
    directory: str
    xds: str
    ca: str
    peers: str
    roots_file: str
    token_file: str
    control_plane: SpiffeId
    service_account: str = ""
    trust_domain: str = "cluster.local"
    cluster_id: str = "Kubernetes"
    pod: str = "gateway"
    ip: str = "127.0.0.1"
    bind: str = ""
    health: str = ""
    stats: str = ""
    locality: Locality = Locality()
    ca_server_name: str = ""
    other_roots: tuple[tuple[str, str], ...] = ()
    other_pem: tuple[tuple[str, str], ...] = ()
    trusted_domains: tuple[str, ...] = ()  # these have our own roots, besides those in `other_roots`
    drain_notice_seconds: float = DRAIN_NOTICE_SECONDS
    drain_seconds: float = DRAIN_SECONDS
    memory_bytes: int = MEMORY_BYTES
    concurrency: int = 0
    envoy: str = ""

    @property
    def own_bind(self) -> str:
        return self.bind or self._any

    def listening(self, address: str, usual_port: int) -> str:
        """Return the `host:port` to listen on for *address*. An empty host means all addresses."""
        host, port = split_address(address) if address else ("", usual_port)
        return join_address(host or self._any, port)

    @property
    def _any(self) -> str:
        return ANY_IPV6 if ":" in self.ip else ANY_IPV4

    @property
    def applicant(self) -> Applicant:
        return Applicant(
            identity=self.identity,
            ca=self.ca,
            roots_file=self.roots_file,
            token_file=self.token_file,
            cluster_id=self.cluster_id,
            ca_server_name=self.ca_server_name,
        )

    @property
    def identity(self) -> SpiffeId:
        return SpiffeId(self.trust_domain, self.namespace, self.service_account or self.name)
