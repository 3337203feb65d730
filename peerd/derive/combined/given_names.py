"""What nearly every step reads once the global names are known."""

from dataclasses import dataclass

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.given import Given
from peerd.derive.imports.network_gateways import NetworkGateways
from peerd.derive.local.service_entries import Hostnames


@dataclass(frozen=True)
class GivenNames(Given):
    """Adds the local names, the gateways of other networks, and the global names."""

    hostnames: Hostnames
    gateways: NetworkGateways
    global_services: GlobalServices
