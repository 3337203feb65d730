"""The settings of one replica of a gateway: one frozen record, from flags (peerd/cli/gateway.py)."""

from peerd.identity.certificate_client import Applicant
from peerd.model.address import Locality
from peerd.model.gateway_config import ANY_IPV4, ANY_IPV6
from peerd.model.identity import SpiffeId
from peerd.model.record import Record
from peerd.transport.address import join_address, split_address


class GatewaySettings(Record, frozen=True):
    """Settings of one `peerd gateway`. Addresses are `host:port`.

    `namespace` and `name` are those of the Gateway, `pod` and `ip` those of the replica (with both IP
    families, separated by a comma). `xds` is peerd's gateway port, and `control_plane` the identity that
    answers there. `peers` is peerd's peer port, to which port 15012 leads. `ca` answers CreateCertificate.
    `roots_file` verifies `ca`, and is trusted for `trust_domain`; `other_roots` (files) and `other_pem` (PEM)
    are for other trust domains. `bind` is the address for the gateway's ports. If it is empty, they listen on
    all addresses of the IP families in `ip`. If `health` and `stats` are empty, the usual ports are used
    there. `directory` holds Envoy's files.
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
    drain_notice_seconds: float = 5.0
    drain_seconds: float = 30.0
    concurrency: int = 0
    envoy: str = ""

    @property
    def own_bind(self) -> str:
        """Return `bind`, or the address that means all IP families of the replica."""
        return self.bind or self._any

    def listening(self, address: str, usual_port: int) -> str:
        """Return the `host:port` to listen on for *address*. An empty host means all IP families."""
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
