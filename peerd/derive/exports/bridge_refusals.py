"""Finds policies that do not admit the gateway. All calls over the Service's bridge then fail."""

from itertools import product

from peerd.derive.exports.endpoint_kinds import EndpointKinds
from peerd.derive.exports.refusals import Refusals, policy_names
from peerd.derive.exports.summaries import waypoints_of
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.policy.admission import Connection, verdict
from peerd.model.authorization import Action, Authorization
from peerd.model.bridge import Bridge
from peerd.model.identity import parse_spiffe_id
from peerd.model.obstacles import Cause, Obstacle
from peerd.model.printable import some


class BridgeRefusals:
    """`table` has an Obstacle under the `<namespace>/<name>` of each such Service without a waypoint.

    *inexact* has the policies that ztunnels do not get as written.
    """

    def __init__(
        self,
        engine: Engine,
        *,
        scoped: Collection[str, ScopedService],
        bridges: Collection[str, Bridge],
        endpoints: EndpointKinds,
        refusals: Refusals,
        inexact: Collection[str, bool],
    ) -> None:
        self._scoped = scoped
        self._endpoints = endpoints
        self._refusals = refusals
        self._inexact = inexact
        self.table = engine.derive("refusals of bridges", bridges, self._refusal)

    def _refusal(self, ctx: Context, key: str, bridge: Bridge) -> Obstacle | None:
        scoped = ctx.get(self._scoped, key)
        if scoped is None or waypoints_of(scoped.info):
            return None
        gateways = [parse_spiffe_id(each) for each in bridge.identities]
        refusing: list[Authorization] = []
        principals = set()
        for kind in ctx.find(self._endpoints.kinds, scoped.info.key):
            if not kind.has_ztunnel and not kind.has_sidecar:
                continue
            policies = self._refusals.policies_of(ctx, kind)
            # A sidecar also sees HTTP, so it may admit what a ztunnel would refuse.
            inexact = (ctx.get(self._inexact, each.resource_name) for each in policies)
            if kind.has_sidecar and any(inexact):
                return None
            for who, port in product(gateways, kind.entry.ports):
                call = Connection(who, None, None, port.target_port)
                answer = verdict(policies, call)
                if answer.admitted is not False:
                    return None
                refusing += answer.policies
                principals.add(call.principal)
        return _obstacle(refusing, some(sorted(principals))) if refusing else None


def _obstacle(policies: list[Authorization], gateway: str) -> Obstacle:
    names = some(policy_names(policies))
    text = f"AuthorizationPolicy {names} does not admit the gateway, so calls over the bridge fail"
    fix = f"allow the principal {gateway}"
    if any(policy.action is Action.DENY for policy in policies):
        fix = f"narrow the DENY rule: it matches {gateway}"
    return Obstacle(Cause.BRIDGE_POLICY, "spec.selector", text, fix)
