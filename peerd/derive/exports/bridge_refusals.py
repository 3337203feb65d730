"""Finds why calls over an open bridge fail: policies refuse the gateway, or its Envoy is too old."""

from itertools import product

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.refusals import Refusals, policy_names
from peerd.derive.exports.summaries import waypoints_of
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.policy.admission import Connection, verdict
from peerd.model.authorization import Action, Authorization
from peerd.model.bridge import Bridge
from peerd.model.diagnostic import Diagnostic
from peerd.model.gateway_config import is_older_envoy
from peerd.model.identity import parse_spiffe_id
from peerd.model.keys import BRIDGE
from peerd.model.printable import some
from peerd.model.problems.exports import ReachProblem

_READS_SERIALS = 37  # the first minor version that can read the serial number of a sidecar's certificate


class BridgeRefusals:
    """`table` has the obstacles of each such Service, under its `<namespace>/<name>`."""

    def __init__(
        self, engine: Engine, given: GivenWorkloads, bridges: Collection[str, Bridge], refusals: Refusals
    ) -> None:
        self._scoped = refusals.scoped
        self._endpoints = given.kinds
        self._at_endpoints = given.policies.at
        self._inexact = given.policies.inexact  # the policies that ztunnels do not get as written
        self._has_revocations = given.inputs.has_revocations
        self._is_envoy_old = is_older_envoy(given.settings.envoy_image, _READS_SERIALS)
        self.table = engine.derive("refusals of bridges", bridges, self._obstacles)

    def _obstacles(self, ctx: Context, key: str, bridge: Bridge) -> tuple[Diagnostic, ...] | None:
        scoped = ctx.get(self._scoped, key)
        if scoped is None:
            return None
        found = self._by_policies(ctx, scoped, bridge), self._by_envoy(ctx, scoped)
        return tuple(filter(None, found)) or None

    def _by_envoy(self, ctx: Context, scoped: ScopedService) -> Diagnostic | None:
        if not self._is_envoy_old or not ctx.get(self._has_revocations, ONLY):
            return None
        # Sidecars need the bridge only on their way to a waypoint or a ztunnel.
        kinds = ctx.find(self._endpoints.kinds, scoped.info.key)
        if not waypoints_of(scoped.info) and not any(each.has_ztunnel for each in kinds):
            return None
        return ReachProblem.BridgeEnvoy(scoped.info.where, BRIDGE.field, _READS_SERIALS)

    def _by_policies(self, ctx: Context, scoped: ScopedService, bridge: Bridge) -> Diagnostic | None:
        if waypoints_of(scoped.info):
            return None
        gateways = [parse_spiffe_id(each) for each in bridge.identities]
        refusing: list[Authorization] = []
        principals = set()
        for kind in ctx.find(self._endpoints.kinds, scoped.info.key):
            if not kind.has_ztunnel and not kind.has_sidecar:
                continue
            policies = self._at_endpoints(ctx, kind.namespace, kind.policies)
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
        denies = any(policy.action is Action.DENY for policy in refusing)
        problem = ReachProblem.BridgeDenied if denies else ReachProblem.BridgeNotAllowed
        names = some(policy_names(refusing)), some(sorted(principals))
        return problem(scoped.info.where, "spec.selector", *names) if refusing else None
