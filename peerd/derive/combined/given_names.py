"""What nearly every step reads once the global names are known."""

from dataclasses import dataclass

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.given import Given
from peerd.derive.imports.network_gateways import NetworkGateways
from peerd.derive.imports.peers import Peers
from peerd.derive.local.claims import Claims
from peerd.derive.local.service_entries import Hostnames, ServiceEntries


@dataclass(frozen=True)
class GivenNames(Given):
    """Adds the ordinary names, the peers and their gateways, and the global names."""

    claims: Claims
    entries: ServiceEntries
    hostnames: Hostnames
    peers: Peers
    gateways: NetworkGateways
    global_services: GlobalServices
