"""What nearly every step of derivation reads. A step names its other inputs as parameters."""

from dataclasses import dataclass

from peerd.derive.incremental.engine import Context
from peerd.derive.inputs import Inputs
from peerd.derive.local.address_rights import AddressRights
from peerd.derive.local.mesh import Mesh
from peerd.derive.local.own_addresses import OwnAddresses
from peerd.derive.local.services import SERVICE, ServiceInfo, Services
from peerd.derive.local.waypoints import Waypoints
from peerd.model.key import Metadata
from peerd.model.kube.meta import ObjectMeta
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

    def metadata_of(self, ctx: Context, info: ServiceInfo) -> ObjectMeta | None:
        """Return the metadata of the Service or ServiceEntry behind *info*."""
        inputs, key = self.inputs, str(info.object)
        own = (
            ctx.get(inputs.services, key) if info.source == SERVICE else ctx.get(inputs.service_entries, key)
        )
        return None if own is None else own.metadata

    def with_namespace(self, ctx: Context, info: ServiceInfo) -> tuple[Metadata | None, Metadata | None]:
        """Return that metadata and the Namespace's, in the order in which their annotations count."""
        return self.metadata_of(ctx, info), ctx.get(self.inputs.namespaces, info.object.namespace)
