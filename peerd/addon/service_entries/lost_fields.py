"""Reports the fields and ports of a Service that the ServiceEntry of its global name cannot express."""

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.global_names import GlobalName
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.model.address import Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.addon import AddonProblem
from peerd.model.problems.istiod import IstiodProblem


class UnsupportedServiceFields:
    """Reports the fields of a global Service that its ServiceEntry cannot express."""

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._dual_stack = engine.distinct("dual-stack services", given.workloads, _services_of_dual_stack)
        self.diagnostics = engine.derive_many(
            "fields that istiod loses", given.global_services.scoped, self._check_fields
        )

    def _check_fields(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        """Warn if a Service's global name ignores its `publishNotReadyAddresses` or its single IP family."""
        if scoped.definition is None or is_per_pod_or_cluster(key) or not scoped.has_global_names:
            return {}
        service, host = scoped.info.service, scoped.definition.host
        where = f"Service/{key}"
        problems = []
        field = "spec.publishNotReadyAddresses"
        if service.publishes_unready and not service.has_waypoint:
            problems.append(IstiodProblem.UnreadyPodsSkipped(where, field, host))
        elif service.publishes_unready:
            problems.append(IstiodProblem.WaypointSkipsUnreadyPods(where, field, host))
        if service.ip_families.single and ctx.get(self._dual_stack, service.resource_name) is not None:
            problems.append(IstiodProblem.IpFamilyIgnored(where, "spec.ipFamilies", host))
        return keyed(problems)


def _services_of_dual_stack(workload: Workload) -> list[str]:
    """Return the resource names of the services of *workload* if it has several IP addresses, or none."""
    return [entry.service for entry in workload.services] if len(workload.addresses) > 1 else []


def lost_ports(_ctx: Context, _key: str, name: GlobalName) -> dict[str, Diagnostic]:
    """Report the ports of a global name that only some of the peers that serve it have.

    This is only for hostnames without a local Service, because such a Service reports the conflict itself.
    """
    lost = {str(port.number) for port in name.ports if port.number not in name.common_ports}
    if not lost or name.own or is_per_pod_or_cluster(name.name):
        return {}
    where = f"Namespace/{name.namespace}", "(imports)"
    return keyed([AddonProblem.PortNotInAllPeers(*where, name.host, some_of(lost))], name.host)
