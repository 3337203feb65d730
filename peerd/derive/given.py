"""What nearly every step of derivation reads. A step names its other inputs as parameters."""

from dataclasses import dataclass

from peerd.derive.inputs import Inputs
from peerd.derive.local.address_rights import AddressRights
from peerd.derive.local.mesh import Mesh
from peerd.derive.local.own_addresses import OwnAddresses
from peerd.derive.local.services import Services
from peerd.derive.local.waypoints import Waypoints
from peerd.model.mesh import Settings


@dataclass(frozen=True)
class Given:
    """Later steps get more: combined/given_names.py, and then exports/given_workloads.py."""

    settings: Settings
    inputs: Inputs
    mesh: Mesh
    waypoints: Waypoints
    services: Services
    own_addresses: OwnAddresses
    rights: AddressRights
