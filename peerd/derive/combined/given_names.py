"""What nearly every step reads once the global names are known."""

from dataclasses import dataclass

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.given import Given
from peerd.derive.imports.network_gateways import NetworkGateways
from peerd.derive.imports.peers import Peers
from peerd.derive.local.claims import Claims
from peerd.derive.local.service_entries import Hostnames, ServiceEntries
from peerd.derive.names.segments import Segments


@dataclass(frozen=True)
class GivenNames(Given):
    """Adds the segment, the ordinary names, the peers and their gateways, and the global names."""

    segments: Segments
    claims: Claims
    entries: ServiceEntries
    hostnames: Hostnames
    peers: Peers
    gateways: NetworkGateways
    global_services: GlobalServices
