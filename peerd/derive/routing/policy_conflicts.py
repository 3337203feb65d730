"""Reports the peers that get no calls, or not all, because a policy of theirs or of ours would be lost."""

from peerd.derive.attachments.protections import ATTACHED_FIELD, Pairing
from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.problems import keyed, some_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.waypoints import WaypointProblem
from peerd.model.routing import Reason


class PolicyConflicts:
    """Each problem is on our service. If this cluster has none, it is on the link."""

    def __init__(self, engine: Engine, names: GlobalServices) -> None:
        self._names = names
        by_service = engine.index("imports with conflicting policies", names.guarded_imports, _service_of)
        self.diagnostics = engine.derive_many("conflicts of policies", by_service, self._check)

    def _check(self, ctx: Context, service: str, imports: tuple[Import, ...]) -> dict[str, Diagnostic]:
        own = ctx.get(self._names.scoped, service)
        where = f"Gateway/{imports[0].origin.peer}" if own is None else own.info.where
        serving = [each for each in imports if each.service.capacity or each.service.sidecars]
        concerned = {
            WaypointProblem.PeerMissesCallers: [e for e in serving if e.refusal is Reason.WHOLE_PRINCIPAL],
            WaypointProblem.WaypointHidesCallers: [e for e in serving if not e.pairing.behind_ours],
            WaypointProblem.WaypointNotReplaced: [e for e in serving if not e.pairing.in_place_of_ours],
        }
        problems = (
            problem(where, ATTACHED_FIELD, service, some_of(each.origin.cluster for each in peers))
            for problem, peers in concerned.items()
            if peers and (own is not None or problem is WaypointProblem.PeerMissesCallers)
        )
        return keyed(problems, service)


def _service_of(key: tuple[str, str], imported: Import) -> tuple[str, ...]:
    return key[1:] if imported.pairing != Pairing() or imported.refusal is Reason.WHOLE_PRINCIPAL else ()
