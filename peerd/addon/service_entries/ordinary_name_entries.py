"""Gives the endpoints of an ordinary name weights, for waypoints and ingress gateways.

If a ServiceEntry has the host of a Service, istiod keeps the Service with all that is attached to it, and
adds the entry's endpoints. The entry only adds the weights that a mirror cannot give
(peerd/addon/mirrors/same_network_pods.py).
"""

from typing import Any

from peerd.derive import labels
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE
from peerd.derive.names.generated_names import LOCAL, private_selector, service_entry_name
from peerd.derive.objects.placement import EntryPlacements
from peerd.derive.objects.service_entries import EntrySelector
from peerd.derive.problems import keyed
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import GeneratedPort, GeneratedServiceEntry
from peerd.model.keys import AUTO_ALLOCATE, USE_WAYPOINT
from peerd.model.problems.addon import AddonProblem
from peerd.routing.port_plans import PortPlan


class OrdinaryNameEntries:
    """`table` and `targets` are keyed like those of `GlobalServiceEntries`, for the *needed* names.

    An entry gives each endpoint all its ports. So with a plan in *plans*, it has those that all have.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        placement: EntryPlacements,
        needed: Collection[str, Any],
        plans: Collection[str, PortPlan],
    ) -> None:
        self._plans = plans
        self._names = given.global_services.names
        self._hostnames = given.hostnames.table
        self._placement = placement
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
        return keyed(
            [AddonProblem.WeightsNeedPortName(f"Service/{entry.service}", "spec.ports", entry.hosts[0])]
        )

    def _entry(self, ctx: Context, key: str, _needed: object) -> GeneratedServiceEntry | None:
        name, info = ctx.same(self._names), ctx.same(self._hostnames)
        if name is None or info is None or info.source != SERVICE or not info.service.addresses:
            return None
        service, object_name = str(info.object), service_entry_name(name.namespace, name.name, LOCAL)
        protocols, plan = dict(info.protocols), ctx.get(self._plans, key)
        ports = {
            port.service_port: GeneratedPort(
                port.service_port, port_name, protocols.get(port.service_port, "")
            )
            for port, (port_name, _) in zip(info.service.ports, info.port_names, strict=True)
            if port.service_port in (plan.of_each_pod if plan else name.common_ports)
        }
        is_beside_service = self._placement.of(ctx, service, own=False).namespace == name.namespace
        if not (ports and is_beside_service):
            return None
        return GeneratedServiceEntry(
            namespace=name.namespace,
            name=object_name,
            service=service,
            hosts=(name.host,),
            ports=tuple(ports.values()),
            selector=private_selector(name.host),
            subject_alt_names=name.identities,
            labels=labels.freeze({AUTO_ALLOCATE: "false", USE_WAYPOINT: "none"}),
            # `~` hides the entry, but not its endpoints. It has no address, so a sidecar that saw it would
            # send it the connections to all unknown addresses on its TCP ports.
            export_to=("~",),
        )


def _has_port_names(entry: GeneratedServiceEntry) -> bool:
    """Istiod matches the ports of the two objects by name, and a ServiceEntry's port must have one."""
    return all(port.name for port in entry.ports)
