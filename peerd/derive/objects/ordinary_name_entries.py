"""Lets waypoints and ingress gateways reach other clusters by a Service's ordinary name.

If a ServiceEntry has the host of a Service, istiod keeps the Service with all that is attached to it, and
adds the entry's endpoints. It cannot be told to prefer the Service's own. So in mode split the entry exists
only while there are none. In mode addon it only adds the weights that a mirror cannot give
(peerd/derive/mirrors/same_network_pods.py).
"""

from typing import Any

from peerd.derive import labels
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.global_entries.placement import EntryPlacements
from peerd.derive.global_entries.service_entries import EntrySelector
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE
from peerd.derive.names.generated_names import LOCAL, label_value, private_selector, service_entry_name
from peerd.derive.names.global_names import GlobalName
from peerd.derive.problems import keyed
from peerd.derive.routing.decision import Routing
from peerd.derive.routing.port_plans import PortPlan
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import GeneratedPort, GeneratedServiceEntry
from peerd.model.key_values import split_list
from peerd.model.keys import AUTO_ALLOCATE, ISTIO_EXPORT_TO, LOCAL_ENTRY_LABEL, USE_WAYPOINT
from peerd.model.problems.addon import AddonProblem
from peerd.model.problems.waypoints import WaypointProblem
from peerd.model.routing import Reason


class OrdinaryNameEntries:
    """`table` and `targets` are keyed like those of `GlobalServiceEntries`, for the *needed* names.

    An entry gives each endpoint all its ports. With the *plans* of mode addon, it has those that all have.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        placement: EntryPlacements,
        needed: Collection[str, Any],
        plans: Collection[str, PortPlan] | None = None,
    ) -> None:
        self._plans = plans
        self._names = given.global_services.names
        self._objects = given.inputs.services
        self._hostnames = given.hostnames.table
        self._placement = placement
        self._is_addon = given.settings.mode.has_mirrors
        joined = self._names, self._hostnames
        wanted = engine.derive("entries of ordinary names", needed, self._entry, joined=joined)
        entries = engine.filter("valid entries of ordinary names", (wanted,), _has_port_names)
        self.table = engine.derive_many(
            "entries of ordinary names by key",
            entries,
            lambda _ctx, _key, entry: {f"ServiceEntry/{entry.namespace}/{entry.name}": entry},
        )
        self.targets = engine.derive(
            "targets of ordinary names",
            entries,
            lambda _c, _k, entry: EntrySelector(entry.namespace, entry.selector, entry.ports),
        )
        self.diagnostics = engine.derive_many("ordinary names without port names", wanted, self._check)

    def _check(self, _ctx: Context, _key: str, entry: GeneratedServiceEntry) -> dict[str, Diagnostic]:
        if _has_port_names(entry):
            return {}
        problem = AddonProblem.WeightsNeedPortName if self._is_addon else WaypointProblem.PortNeedsName
        return keyed([problem(f"Service/{entry.service}", "spec.ports", entry.hosts[0])])

    def _entry(self, ctx: Context, key: str, _needed: object) -> GeneratedServiceEntry | None:
        name, info = ctx.same(self._names), ctx.same(self._hostnames)
        if name is None or info is None or info.source != SERVICE or not info.service.addresses:
            return None
        service, object_name = str(info.object), service_entry_name(name.namespace, name.name, LOCAL)
        protocols, plan = dict(info.protocols), ctx.get(self._plans, key) if self._plans is not None else None
        ports = {
            port.service_port: GeneratedPort(
                port.service_port, port_name, protocols.get(port.service_port, "")
            )
            for port, (port_name, _) in zip(info.service.ports, info.port_names, strict=True)
            if port.service_port in (plan.of_each_pod if plan else name.common_ports)
        }
        is_beside_service = self._placement.of(ctx, service, own=False).namespace == name.namespace
        original = ctx.get(self._objects, service)
        if not (ports and is_beside_service and original):
            return None
        of_split = ((LOCAL_ENTRY_LABEL, label_value(object_name)),)
        return GeneratedServiceEntry(
            namespace=name.namespace,
            name=object_name,
            service=service,
            hosts=(name.host,),
            ports=tuple(ports.values()),
            selector=private_selector(name.host) if self._is_addon else of_split,
            subject_alt_names=name.identities,
            labels=labels.freeze({AUTO_ALLOCATE: "false", USE_WAYPOINT: "none"}),
            # `~` hides the entry, but not its endpoints. It has no address, so a sidecar that saw it would
            # send it the connections to all unknown addresses on its TCP ports.
            export_to=("~",)
            if self._is_addon
            else tuple(split_list(ISTIO_EXPORT_TO.text(original.metadata))),
        )


def idle_names(engine: Engine, given: GivenNames, routing: Routing) -> Collection[str, bool]:
    def is_idle(ctx: Context, key: str, name: GlobalName) -> bool | None:
        return routing.local_state(ctx, f"{name.namespace}/{name.name}", key) is Reason.NO_ENDPOINTS or None

    return engine.derive("names without Pods of ours", given.global_services.names, is_idle)


def _has_port_names(entry: GeneratedServiceEntry) -> bool:
    """Istiod matches the ports of the two objects by name, and a ServiceEntry's port must have one."""
    return all(port.name for port in entry.ports)
