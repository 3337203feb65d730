"""Warnings about what the istiod in our cluster cannot do, although peerd could."""

from collections.abc import Iterable

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.given import Given
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.istiod_flags import NEEDED_FLAGS
from peerd.derive.local.mesh import ONLY, MeshFacts
from peerd.derive.names.per_pod_names import is_per_pod_or_cluster
from peerd.derive.policy.several_uris import find_misread_rules
from peerd.derive.problems import keyed
from peerd.model.address import Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import IstiodFlags
from peerd.model.kube.istio import AuthorizationPolicy
from peerd.model.problems.istiod import IstiodProblem


def check_flags(flags: IstiodFlags) -> dict[str, Diagnostic]:
    if flags.safe:
        return keyed(flags.warnings)
    needed = " and ".join(f"{each.name}={each.value}" for each in NEEDED_FLAGS if not each.effect)
    where = flags.where or "Deployment/istiod"
    return keyed([IstiodProblem.IstiodFlagsWrong(where, "spec.template", flags.problem, needed)])


class MisreadPolicies:
    """Reports the rules that waypoints and sidecars misread because of peers' placeholders (D63)."""

    def __init__(
        self,
        engine: Engine,
        given: Given,
        *,
        of_peers: Collection[str, tuple[str, ...]],
        sidecars: Collection[str, Total],
    ) -> None:
        self._mesh = given.mesh
        self._of_peers = of_peers
        self._domains = engine.derive("trust domains in certificates", given.mesh.facts, self._find_domains)
        namespaces = engine.derive("namespaces that have sidecars", sidecars, lambda _c, _k, _total: True)
        self._sidecars = engine.index("sidecars in scope", namespaces, lambda name, _has: (name, ONLY))
        self.diagnostics = engine.derive_many("misread policies", given.inputs.authorizations, self._check)

    def _find_domains(self, ctx: Context, _key: str, _mesh: MeshFacts) -> frozenset[str] | None:
        return frozenset(ctx.find(self._of_peers, ONLY)) or None

    def _check(self, ctx: Context, _key: str, policy: AuthorizationPolicy) -> dict[str, Diagnostic]:
        domains, namespace = ctx.get(self._domains, ONLY), policy.metadata.namespace
        if domains is None:
            return {}
        scope = ONLY if namespace == self._mesh.of(ctx).config.root_namespace else namespace
        has_sidecars = ctx.get(self._sidecars, scope) is not None
        if policy.spec.references or has_sidecars:
            return keyed(find_misread_rules(policy, domains))
        return {}


class SidecarCallers:
    """Reports namespaces with sidecars, while a peer has endpoints that sidecars do not reach."""

    def __init__(
        self, engine: Engine, given: GivenNames, *, workloads: tuple[Collection[str, Workload], ...]
    ) -> None:
        imports = given.global_services.offers
        self._has_any = engine.distinct("whether sidecars miss imports", (imports,), self._unreached)
        self.by_namespace = sidecars = engine.aggregate(
            "sidecars by namespace", workloads, _namespace_of_sidecar
        )
        self.diagnostics = engine.derive_many("namespaces with sidecars", sidecars, self._check)

    def _unreached(self, imported: Import) -> Iterable[str]:
        service = imported.service
        has_way = imported.bridged is not None or bool(imported.origin.sidecar_port and service.sidecars)
        is_reached = imported.is_direct or has_way
        return () if is_reached or is_per_pod_or_cluster(service.name) else (ONLY,)

    def _check(self, ctx: Context, namespace: str, _total: Total) -> dict[str, Diagnostic]:
        if ctx.get(self._has_any, ONLY) is None:
            return {}
        place, field = f"Namespace/{namespace}", "metadata.labels[istio-injection]"
        return keyed([IstiodProblem.SidecarsNeedBridge(place, field)])


def _namespace_of_sidecar(_uid: str, workload: Workload) -> Iterable[tuple[str, int]]:
    if workload.sidecar:
        yield workload.namespace, 1
