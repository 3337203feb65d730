"""Which Services have a bridge in our gateways, and why one that was asked for stays closed.

The bridge ends the caller's TLS, so the callee's policies see the gateway. Only the annotation's list then
stands between a caller and the Service. So the bridge stays closed whenever that list is in doubt, and
whenever another rule depends on the caller's certificate.
"""

import re

from peerd.derive.exports.audiences import Audiences
from peerd.derive.gateways.gateway_config import is_own
from peerd.derive.imports.network_gateways import gateway_service_account
from peerd.derive.incremental.engine import Collection, Context, Engine, Input
from peerd.derive.local.mesh import ONLY, Mesh
from peerd.derive.local.services import SERVICE
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed
from peerd.limits import BRIDGE_CALLERS, hit
from peerd.model.audience import split_list
from peerd.model.bridge import ANY, BRIDGE, Bridge, Callers
from peerd.model.diagnostic import Diagnostic, annotation_field
from peerd.model.identity import SpiffeId
from peerd.model.kube.core import Service
from peerd.model.kube.gateway import Gateway
from peerd.model.problems.base import Problem
from peerd.model.problems.exports import ExportProblem

_ENTRY = re.compile(r"([a-z0-9][a-z0-9-]{0,62})/(\*|[a-z0-9][a-z0-9.-]{0,252})")


def read_callers(text: str) -> tuple[Callers, ...]:
    """Read the annotation's value. Raises ValueError."""
    entries = split_list(text)
    if entries == (ANY,):
        return (Callers(ANY, ANY),)
    if not entries:
        raise ValueError("it lists no caller")
    if len(entries) > BRIDGE_CALLERS.value:
        hit(BRIDGE_CALLERS)
        raise ValueError(f"it has more than {BRIDGE_CALLERS.value} entries")
    callers = set()
    for entry in entries:
        if (parts := _ENTRY.fullmatch(entry)) is None:
            raise ValueError(f"{entry!r:.80} is not a namespace with a service account")
        callers.add(Callers(*parts.groups()))
    return tuple(sorted(callers))


class Bridges:
    """`table` has the open bridges, under the Service's `<namespace>/<name>`.

    *gateways* has all our east-west gateways under `ONLY`.
    """

    def __init__(
        self,
        engine: Engine,
        *,
        mesh: Mesh,
        objects: Input[str, Service],
        scoped: Collection[str, ScopedService],
        gateways: Collection[str, tuple[Gateway, ...]],
        sidecar_port: Collection[str, int],
        audiences: Audiences,
    ) -> None:
        self._mesh = mesh
        self._scoped = scoped
        self._gateways = gateways
        self._sidecar_port = sidecar_port
        self._audiences = audiences
        asked = engine.derive(
            "bridges asked for", objects, lambda _ctx, _key, each: each.metadata.annotations.get(BRIDGE)
        )
        answers: Collection[str, Bridge | Diagnostic] = engine.derive(
            "bridges, open or closed", asked, self._answer
        )
        self.table = engine.derive("bridges", answers, _open)
        self.diagnostics = engine.derive_many("closed bridges", answers, _closed)

    def _answer(self, ctx: Context, key: str, text: str) -> Bridge | Diagnostic:
        place = f"{SERVICE}/{key}", annotation_field(BRIDGE)
        try:
            callers = read_callers(text)
        except ValueError as problem:
            return ExportProblem.BridgeCallersInvalid(*place, str(problem))
        if obstacle := self._obstacle(ctx, key):
            return obstacle(*place)
        domain = self._mesh.of(ctx).identity_domain
        identities = {
            str(SpiffeId(domain, gateway.metadata.namespace, gateway_service_account(gateway)))
            for gateway in ctx.find(self._gateways, ONLY)
        }
        return Bridge(callers, tuple(sorted(identities)))

    def _obstacle(self, ctx: Context, key: str) -> Problem[()] | None:
        scoped = ctx.get(self._scoped, key)
        if scoped is None or scoped.definition is None or scoped.info.source != SERVICE:
            return ExportProblem.BridgeNotGlobal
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


def _closed(_ctx: Context, _key: str, answer: Bridge | Diagnostic) -> dict[str, Diagnostic]:
    return {} if isinstance(answer, Bridge) else keyed([answer])
