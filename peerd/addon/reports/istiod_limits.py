"""Warnings about what the istiod in our cluster cannot do, although peerd could."""

from collections.abc import Iterable

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.istiod_flags import NEEDED_FLAGS
from peerd.derive.local.mesh import ONLY
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.policy.several_uris import find_misread_rules
from peerd.derive.problems import keyed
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


class EnvoyLimits:
    """Reports sidecars that miss the endpoints of a peer, and rules that waypoints and sidecars misread.

    The cause of the latter are the placeholders (D63) of peers, whose trust domains are in *of_peers*.
    """

    def __init__(
        self, engine: Engine, given: GivenWorkloads, *, of_peers: Collection[str, tuple[str, ...]]
    ) -> None:
        self._mesh, self._of_peers = given.mesh, of_peers
        imports = given.global_services.offers
        self._unreached = engine.distinct("whether sidecars miss imports", (imports,), _if_unreached)
        namespaces = engine.distinct(
            "namespaces that have sidecars", given.workloads, lambda to: [to.namespace] if to.sidecar else ()
        )
        self._sidecars = engine.index("sidecars in scope", namespaces, lambda name, _name: (name, ONLY))
        self.diagnostics = (
            engine.derive_many("namespaces with sidecars", namespaces, self._check_sidecars),
            engine.derive_many("misread policies", given.inputs.authorizations, self._check_policy),
        )

    def _check_sidecars(self, ctx: Context, _key: str, namespace: str) -> dict[str, Diagnostic]:
        if ctx.get(self._unreached, ONLY) is None:
            return {}
        place, field = f"Namespace/{namespace}", "metadata.labels[istio-injection]"
        return keyed([IstiodProblem.SidecarsNeedBridge(place, field)])

    def _check_policy(self, ctx: Context, _key: str, policy: AuthorizationPolicy) -> dict[str, Diagnostic]:
        domains, namespace = frozenset(ctx.find(self._of_peers, ONLY)), policy.metadata.namespace
        if not domains:
            return {}
        scope = ONLY if namespace == self._mesh.of(ctx).config.root_namespace else namespace
        has_sidecars = ctx.get(self._sidecars, scope) is not None
        return keyed(find_misread_rules(policy, domains)) if policy.spec.references or has_sidecars else {}


def _if_unreached(imported: Import) -> Iterable[str]:
    service = imported.service
    has_way = imported.bridged is not None or bool(imported.origin.sidecar_port and service.sidecars)
    return () if imported.is_direct or has_way or is_per_pod_or_cluster(service.name) else (ONLY,)
