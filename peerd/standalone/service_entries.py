"""Generates the ServiceEntries of mode standalone. They only record addresses and takeovers."""

from collections.abc import Sequence

from peerd.derive.incremental.engine import Context
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.global_names import GlobalName
from peerd.derive.objects.service_entries import EntryHost, GlobalServiceEntries, own_ports
from peerd.model.federation import FederatedPort


class RecordingEntries(GlobalServiceEntries):
    """Hostnames share an entry where they can, and only that of the global name selects our Pods."""

    def _may_select(self, host: EntryHost) -> bool:
        return not host.closed and not host.role

    def _service_ports(
        self, _ctx: Context, name: GlobalName, local: ServiceInfo | None
    ) -> Sequence[FederatedPort]:
        """Return the ports that all clusters have. If there are none, a waypoint keeps its own ports."""
        if name.common_ports:
            return [port for port in name.ports if port.number in name.common_ports]
        return own_ports(local) if local and local.service.has_waypoint else name.ports

    def _can_share_entry(self, ctx: Context, main: EntryHost, other: EntryHost) -> bool:
        """Return whether two hostnames can share a ServiceEntry.

        They need the same peers, ports and traffic distribution, and must both be open or both be closed.
        """
        names = main.name, other.name
        definitions = self._global_services.definitions
        peers, other_peers = ({each.peer for each in ctx.find(definitions, name.key)} for name in names)
        distributions = {
            self._traffic_distribution(ctx, name, self._global_services.own_service(ctx, name))
            for name in names
        }
        return (
            peers == other_peers
            and main.closed == other.closed
            and len(distributions) == 1
            and main.name.ports == other.name.ports
            and main.name.common_ports == other.name.common_ports
        )
