"""What nearly every step reads once the workloads of this cluster are known."""

from dataclasses import dataclass

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.endpoint_kinds import EndpointKinds
from peerd.derive.exports.own_peer_info import OwnPeerInfo
from peerd.derive.gateways.own_gateway import OwnGatewayPaths
from peerd.derive.incremental.engine import Collection
from peerd.derive.policy.policies import Policies
from peerd.derive.workloads.endpoints import Endpoints
from peerd.derive.workloads.ownership import Ownership
from peerd.model.address import Workload


@dataclass(frozen=True)
class GivenWorkloads(GivenNames):
    """Adds this cluster's description for peers, its gateway, its policies and its workloads."""

    info: OwnPeerInfo
    own_gateway: OwnGatewayPaths
    policies: Policies
    endpoints: Endpoints
    ownership: Ownership
    workloads: tuple[Collection[str, Workload], ...]
    kinds: EndpointKinds
