"""Warnings about global names that the istiod in our cluster cannot serve, although peerd could."""

from collections.abc import Iterable

from peerd.derive.generated.istiod_flags import MULTI_NETWORK, SELECT
from peerd.derive.generated.names import service_entry_name
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine, Input, Total
from peerd.derive.labels import USE_WAYPOINT
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import SERVICE, SERVICE_ENTRY
from peerd.derive.names.narrow_names import is_narrow
from peerd.derive.names.scope import TAKEOVER
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, name_of, warning
from peerd.model.address import Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import Generate, IstiodFlags
from peerd.model.kube.istio import AuthorizationPolicy


def check_flags(flags: IstiodFlags, generate: Generate) -> dict[str, Diagnostic]:
    if flags.safe:
        return {}
    multi_network = "true" if generate is Generate.SPLIT else "false"
    fix = (
        f"set {SELECT}=false and {MULTI_NETWORK}={multi_network} on istiod;"
        " until then, global names have no endpoints of this cluster"
    )
    where = flags.where or "Deployment/istiod"
    return keyed((warning(where, "spec.template", flags.problem, fix),), "istiod")


def check_takeover(_ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
    if not scoped.reach.takeover:
        return {}
    text = "beside istiod, the name of a Service is not taken over: istiod gives a Service no identities"
    fix = "call its global name, or delete the Service if all endpoints are in other clusters"
    return keyed((warning(f"Service/{key}", f"metadata.labels[{TAKEOVER}]", text, fix),), "beside")


class LostFields:
    """Reports the fields of a global Service that its ServiceEntry cannot express."""

    def __init__(
        self,
        engine: Engine,
        *,
        generate: Generate,
        scoped: Collection[str, ScopedService],
        workloads: tuple[Collection[str, Workload], ...],
    ) -> None:
        self._generate = generate
        sums = engine.aggregate("dual-stack endpoints", workloads, _services_of_dual_stack)
        self._dual_stack = engine.view("services with dual-stack endpoints", sums, lambda _old, _new: True)
        self.diagnostics = engine.derive_many("fields that istiod loses", scoped, self._check)

    def _check(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        if scoped.definition is None or is_narrow(key):
            return {}
        service, host = scoped.info.service, scoped.definition.host
        where, callers = f"Service/{key}", self._generate.istiods_callers
        problems = []
        if service.publishes_unready:
            text = f"{callers} in this cluster reach only its ready Pods by {host}"
            fix = "let them call the ordinary name; other clusters reach all Pods"
            if service.has_waypoint:
                text = f"its waypoint passes calls to {host} only to ready Pods"
                fix = f"label the Service {USE_WAYPOINT}=none, if unready Pods need calls"
            problems.append(warning(where, "spec.publishNotReadyAddresses", text, fix))
        if service.ip_families.single and ctx.get(self._dual_stack, service.resource_name) is not None:
            text = f"{callers} that call {host} in this network may reach its Pods on the other IP family"
            problems.append(
                warning(where, "spec.ipFamilies", text, "let the program listen on both families")
            )
        return keyed(problems, "istiod")


def _services_of_dual_stack(_uid: str, workload: Workload) -> Iterable[tuple[str, int]]:
    return [(entry.service, 1) for entry in workload.services] if len(workload.addresses) > 1 else ()


class PolicyTargets:
    """Reports each waypoint policy that does not apply to calls from other clusters.

    A policy whose target is a Service applies only to the Service's local name. Other clusters call the
    global name, which istiod and its waypoints see as a ServiceEntry.
    """

    def __init__(
        self,
        engine: Engine,
        *,
        policies: Input[str, AuthorizationPolicy],
        scoped: Collection[str, ScopedService],
    ) -> None:
        self._scoped = scoped
        self.diagnostics = engine.derive_many("targets of policies", policies, self._check)

    def _check(self, ctx: Context, _key: str, policy: AuthorizationPolicy) -> dict[str, Diagnostic]:
        spec, namespace = policy.spec, policy.metadata.namespace
        references = (*spec.target_refs, *(() if spec.target_ref is None else (spec.target_ref,)))
        targets = {(reference.kind, reference.name) for reference in references}
        missing: list[tuple[str, str]] = []
        for kind, name in sorted(targets):
            scoped = ctx.get(self._scoped, f"{namespace}/{name}") if kind == SERVICE else None
            if scoped is None or scoped.definition is None or scoped.info.service.waypoint is None:
                continue
            entry = service_entry_name(namespace, name)
            if (SERVICE_ENTRY, entry) not in targets:
                missing.append((scoped.definition.host, entry))
        if not missing:
            return {}
        hosts, entries = (", ".join(names) for names in zip(*missing, strict=True))
        where = name_of("AuthorizationPolicy", policy)
        text = f"does not apply to calls from other clusters: they call {hosts}"
        return keyed((warning(where, "spec.targetRefs", text, f"add ServiceEntry {entries}"),), "targets")


class SidecarCallers:
    """If there are imports, reports namespaces with sidecars. Sidecars cannot call remote ambient Pods."""

    def __init__(
        self,
        engine: Engine,
        *,
        workloads: tuple[Collection[str, Workload], ...],
        imports: Collection[tuple[str, str], Import],
    ) -> None:
        count = engine.aggregate("number of imports", (imports,), lambda _key, _imported: ((ONLY, 1),))
        self._has_imports = engine.derive("whether there are imports", count, lambda _c, _k, _total: True)
        offered = engine.aggregate("number of imports with sidecars", (imports,), _with_sidecars)
        self._has_sidecars = engine.derive(
            "whether sidecars are offered", offered, lambda _c, _k, _total: True
        )
        sidecars = engine.aggregate("sidecars by namespace", workloads, _namespace_of_sidecar)
        self.diagnostics = engine.derive_many("namespaces with sidecars", sidecars, self._check)

    def _check(self, ctx: Context, namespace: str, _total: Total) -> dict[str, Diagnostic]:
        if not ctx.get(self._has_imports, ONLY):
            return {}
        text = "its Pods with a sidecar reach global names in this cluster only"
        if ctx.get(self._has_sidecars, ONLY):
            text += "; as an exception, they reach Pods with a sidecar in other clusters"
        fix = "move Pods that call other clusters to ambient, or let them use an ingress gateway"
        return keyed((warning(f"Namespace/{namespace}", "metadata.labels[istio-injection]", text, fix),))


def _with_sidecars(_key: tuple[str, str], imported: Import) -> Iterable[tuple[str, int]]:
    if imported.origin.sidecar_port and imported.service.sidecars:
        yield ONLY, 1


def _namespace_of_sidecar(_uid: str, workload: Workload) -> Iterable[tuple[str, int]]:
    if workload.sidecar:
        yield workload.namespace, 1
