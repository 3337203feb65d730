"""Lets the ServiceEntry of each global name select the local Pods, the peers or both, in mode addon.

One selector cannot take both: with the Pods' labels, the peers' WorkloadEntries would become endpoints of
Services too. But for Envoys, istiod merges the endpoints of all ServiceEntries of one host. So a mixed name
gets a second one. ztunnels see only the first, and need its synthetic waypoint. While the local Pods have
entries for their weights, the first selects all entries instead, and there is no second. While they are
listed (local_weights/listed_pods.py), it selects their entries.
"""

from msgspec.structs import replace

from peerd.addon.routing.assignment import LoadAssignment, LocalWeights
from peerd.addon.service_entries.synthetic_waypoints import SyntheticWaypoints
from peerd.derive import labels
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.generated_names import listed_host, private_selector, second_entry_name
from peerd.model import keys
from peerd.model.generated import GeneratedServiceEntry, SecondServiceEntry


class RoutedEntries:
    """Keeps the *entries* in `table` as routing needs them now, and the mixed names' others in `second`."""

    def __init__(
        self,
        engine: Engine,
        entries: Collection[str, GeneratedServiceEntry],
        synthetic: SyntheticWaypoints,
        assignments: Collection[str, LoadAssignment],
        written: Collection[str, LocalWeights],
    ) -> None:
        self._listed = engine.filter("Pods that entries replace", (written,), lambda to: to.replaces_pods)
        self._synthetic = synthetic
        self._mixed = engine.filter("assignments of mixed names", (assignments,), lambda to: to.name.is_mixed)
        self.table = engine.derive("entries with their synthetic waypoints", entries, self._first_entry)
        self.second = engine.derive_many("second entries", entries, self._second_entry)

    def _first_entry(self, ctx: Context, _key: str, entry: GeneratedServiceEntry) -> GeneratedServiceEntry:
        """Return *entry* bound to its synthetic waypoint, if ztunnels must call peers behind gateways.

        Without a ready local Pod, it selects the peers. Those on the local network then replace the synthetic
        waypoint.
        """
        if not entry.ports:
            return entry
        if self._synthetic.has_no_local_endpoints(ctx, entry):
            entry = replace(entry, selector=private_selector(entry.hosts[0]), outside=None)
            needs_synthetic = ctx.get(self._synthetic.near, entry.name_key) is None
        else:
            mixed = ctx.get(self._mixed, entry.name_key)
            needs_synthetic = mixed is not None and any(
                to.cluster in mixed.fractions for to in mixed.peers if not to.is_direct
            )
            if mixed is not None and mixed.name.local_weights.replaces_pods:
                # For a peer's call, ztunnel can no longer look up a named port in the Pod's endpoint.
                targets = dict(mixed.name.local_weights.target_ports)
                ports = tuple(
                    replace(port, target=targets.get(port.number, port.target)) for port in entry.ports
                )
                entry = replace(entry, selector=private_selector(entry.hosts[0]), ports=ports)
            elif ctx.get(self._listed, entry.service):
                entry = replace(entry, selector=private_selector(listed_host(entry.service)))
        if not needs_synthetic or (synthetic := ctx.get(self._synthetic.by_name, entry.name_key)) is None:
            return entry
        bound = {keys.USE_WAYPOINT: synthetic.name, keys.INGRESS_USE_WAYPOINT: "false"}
        return replace(entry, labels=labels.freeze(bound))

    def _second_entry(
        self, ctx: Context, key: str, first: GeneratedServiceEntry
    ) -> dict[str, SecondServiceEntry]:
        """Return the ServiceEntry that selects the peers of a mixed name, if Envoys may call that name."""
        mixed = ctx.get(self._mixed, first.name_key)
        if (
            mixed is None
            or not mixed.name.has_entries
            or mixed.name.local_weights.replaces_pods
            or not first.ports
        ):
            return {}
        entry = replace(
            first.hidden(second_entry_name(first.hosts[0])), selector=private_selector(first.hosts[0])
        )
        return {f"ServiceEntry/{entry.namespace}/{entry.name}": SecondServiceEntry(entry, key)}
