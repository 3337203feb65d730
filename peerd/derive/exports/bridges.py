"""Which Services have a bridge in our gateways, and why one that was asked for stays closed.

The bridge ends the caller's TLS, so the callee's policies see the gateway. Only the annotation's list then
stands between a caller and the Service. So the bridge stays closed whenever that list is in doubt, and
whenever another rule depends on the caller's certificate.
"""

from peerd.derive.exports.audiences import Audiences
from peerd.derive.exports.bridge_policies import BridgePolicies
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.gateways.gateway_config import is_own
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import SERVICE
from peerd.derive.names.scope import how_to_share
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.model.bridge import Bridge, Callers
from peerd.model.diagnostic import Diagnostic
from peerd.model.identity import SpiffeId
from peerd.model.keys import BRIDGE
from peerd.model.problems.base import Problem
from peerd.model.problems.exports import ExportProblem


class Bridges:
    """`table` has the open bridges, under the Service's `<namespace>/<name>`."""

    def __init__(self, engine: Engine, given: GivenWorkloads, audiences: Audiences) -> None:
        self._policies = BridgePolicies(engine, given)
        self._kinds = given.kinds.kinds
        self._mesh = given.mesh
        self._per_pod = given.global_services.per_pod.table
        self._scoped = given.global_services.scoped
        self._gateways = given.info.gateways
        self._sidecar_port = given.info.sidecar_port
        self._audiences = audiences
        asked = engine.derive(
            "bridges asked for",
            given.inputs.services,
            lambda _ctx, _key, each: BRIDGE.read(each.metadata) or None,
        )
        answers: Collection[str, Bridge | Diagnostic] = engine.derive(
            "bridges, open or closed", asked, self._answer
        )
        self.table = engine.derive("bridges", answers, _open)
        self.diagnostics = engine.derive_many("problems of bridges", answers, self._check)

    def _answer(self, ctx: Context, key: str, callers: tuple[Callers, ...]) -> Bridge | Diagnostic:
        place = f"{SERVICE}/{key}", BRIDGE.field
        scoped = ctx.get(self._scoped, key)
        if scoped is None or scoped.definition is None or scoped.info.source != SERVICE:
            return ExportProblem.BridgeNotGlobal(*place, how_to_share(scoped.diagnostics if scoped else ()))
        if obstacle := self._obstacle(ctx, scoped):
            return obstacle(*place)
        gateways = [
            Callers(gateway.metadata.namespace, gateway.service_account)
            for gateway in ctx.find(self._gateways, ONLY)
        ]
        if policies := some_of(self._policies.bypassed(ctx, scoped, callers, gateways)):
            return ExportProblem.BridgePastPolicy(*place, policies)
        domain = self._mesh.of(ctx).identity_domain
        identities = {str(SpiffeId(domain, each.namespace, each.account)) for each in gateways}
        return Bridge(callers, tuple(sorted(identities)))

    def _check(self, ctx: Context, key: str, answer: Bridge | Diagnostic) -> dict[str, Diagnostic]:
        if not isinstance(answer, Bridge):
            return keyed([answer])
        problems = []
        pod_hostnames, scoped = ctx.get(self._per_pod, key), ctx.get(self._scoped, key)
        if pod_hostnames is not None and pod_hostnames.services:
            problems.append(ExportProblem.BridgeSkipsNames(f"{SERVICE}/{key}", BRIDGE.field))
        if scoped is not None and (ports := self._undeclared_ports(ctx, scoped)):
            problems.append(ExportProblem.BridgePortUndeclared(f"{SERVICE}/{key}", "spec.ports", ports))
        return keyed(problems)

    def _undeclared_ports(self, ctx: Context, scoped: ScopedService) -> str:
        """Name the ports on which a sidecar learns the protocol from ALPN. The bridge always offers TCP."""
        info = scoped.info
        if scoped.waypoint or not any(kind.has_sidecar for kind in ctx.find(self._kinds, info.key)):
            return ""
        return some_of(str(number) for number, protocol in info.protocols if not protocol)

    def _obstacle(self, ctx: Context, scoped: ScopedService) -> Problem[()] | None:
        if self._audiences.of(ctx, scoped) is not None:
            return ExportProblem.BridgeWithExportTo
        if ctx.get(self._audiences.importers, ONLY) is not None:
            return ExportProblem.BridgeWithImporters
        if not ctx.get(self._sidecar_port, ONLY):
            return ExportProblem.BridgeWithoutPort
        if not all(map(is_own, ctx.find(self._gateways, ONLY))):
            return ExportProblem.BridgeOnIstiodGateway
        return None


def _open(_ctx: Context, _key: str, answer: Bridge | Diagnostic) -> Bridge | None:
    return answer if isinstance(answer, Bridge) else None
