"""Which callers the waypoints and sidecars of our services can judge."""

from collections.abc import Iterable

from msgspec.structs import replace

from peerd.derive.attachments.closed_ports import misjudged_ports
from peerd.derive.attachments.enforcements import enforcement_of, rule_sets
from peerd.derive.attachments.envoy_policies import EnvoyPolicies, PolicyGroup, admits_by_name
from peerd.derive.given import Given
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.service_entries import Hostnames
from peerd.derive.local.services import ServiceInfo
from peerd.derive.policy.conditions import Condition
from peerd.derive.policy.normal_forms import hash_of
from peerd.derive.policy.several_uris import whole_principals
from peerd.derive.policy.targets import entry_target
from peerd.derive.policy.trust_domains import DEFAULT_DOMAIN
from peerd.limits import STATUS_NAMES
from peerd.model.diagnostic import Diagnostic
from peerd.model.identity import parse_spiffe_id
from peerd.model.keys import POLICY_GAPS
from peerd.model.problems.waypoints import WaypointProblem
from peerd.model.protection import UNPROTECTED, Enforcement, Protection
from peerd.model.record import Record

ATTACHED_FIELD = "(attached objects)"


class OwnProtection(Record, frozen=True):
    """One of our services that has policies at a waypoint, or policies for callers at a sidecar."""

    told: Protection  # to peers, without the closed hosts
    digest: int
    meaning: int
    names_callers: bool = False
    allows_gaps: bool = False
    closed_ports: tuple[int, ...] = ()
    misjudged: tuple[Diagnostic, ...] = ()  # the rules that mean something else for calls through the gateway


class Protections:
    """`table` is keyed like `hostnames.table`. Only the Envoys of an istiod misread placeholders."""

    def __init__(self, engine: Engine, given: Given, hostnames: Hostnames) -> None:
        self._given = given
        self._mesh = given.mesh
        self._settings = given.settings
        self._hostnames = hostnames
        self.policies = EnvoyPolicies(engine, given)
        self.table = engine.derive("protections", hostnames.table, self._protection)

    def hosts_of(self, ctx: Context, info: ServiceInfo) -> tuple[ServiceInfo, ...]:
        """Return a record for each host of the object behind *info*. A ServiceEntry may have several."""
        return ctx.find(self._hostnames.by_object, (info.source, str(info.object))) or (info,)

    def allows_gaps(self, ctx: Context, info: ServiceInfo) -> bool:
        return POLICY_GAPS.read(*self._given.with_namespace(ctx, info)) == "allow"

    def enforcement(self, ctx: Context, info: ServiceInfo) -> Enforcement:
        """Return what the policies at a service's waypoint do with a request."""
        own = ctx.get(self.table, info.key) or OwnProtection(UNPROTECTED, 0, 0)
        mesh, (common, *names) = self._mesh.of(ctx), self.at_waypoint(ctx, info)
        groups = [group for each in (common, *names) for group in each]
        found = enforcement_of(info, groups, mesh, needs_caller=own.told.needs_caller)
        rules = rule_sets([common + each for each in names], mesh.identity_domain)
        found = replace(found, policies=own.meaning, closed_ports=own.closed_ports, rules=rules)
        if self.allows_gaps(ctx, info):
            return replace(found, allows_gaps=True, reads=0, reads_locally=0)
        return found

    def refuses_waypoint(self, ctx: Context, info: ServiceInfo, identity: str) -> bool:
        """Return whether a service's policies refuse requests because a peer's waypoint has sent them."""
        if (own := ctx.get(self.table, info.key)) is None:
            return False
        caller = parse_spiffe_id(identity)
        policies = [
            policy for each in self.at_waypoint(ctx, info) for group in each for policy in group.by_caller
        ]
        allows = [all(each.verdicts_against(caller)) for each in policies if each.allows]
        denials = (each for each in policies if each.conditions and not each.allows)
        return (
            (bool(allows) and all(allows))
            or any(all(each.verdicts_against(caller)) for each in denials)
            or any(each.code == WaypointProblem.RuleRefusesPeers.code for each in own.misjudged)
        )

    def at_waypoint(
        self, ctx: Context, info: ServiceInfo, policies: EnvoyPolicies | None = None
    ) -> tuple[list[PolicyGroup], ...]:
        """Return the policies at a waypoint: for every name, for the ordinary one, and for the global one."""
        policies = policies or self.policies
        of_entry = policies.at(ctx, entry_target(info.object)) if info.service.has_waypoint else []
        return *policies.of_service(ctx, info), of_entry

    def misjudged(self, info: ServiceInfo, groups: list[PolicyGroup]) -> list[tuple[set[int], Diagnostic]]:
        """Return the problems of calls through the gateway, with the ports that each closes; most first."""
        return sorted(misjudged_ports(info, ATTACHED_FIELD, groups), key=lambda each: -len(each[0]))

    def _protection(self, ctx: Context, _key: str, info: ServiceInfo) -> OwnProtection | None:
        common, own, of_entry = self.at_waypoint(ctx, info)
        sidecars = self.policies.of_sidecars(ctx, info, over_hbone=True)
        if not (common or own or of_entry or sidecars):
            return None
        by_caller = [policy for group in (*common, *own, *of_entry) for policy in group.by_caller]
        conditions = [each for policy in by_caller for each in policy.of_caller]
        # To istiod, cluster.local means its own trust domain.
        is_relative = any(value.startswith(DEFAULT_DOMAIN) for each in conditions for value in each.values)
        domain = is_relative and self._mesh.of(ctx).identity_domain
        totals = (
            [sum(g.total[reading] for g in (*common, *each)) for each in (own, of_entry)]
            for reading in (0, 1)
        )
        digest, meaning = (hash_of(each, domain) if any(each) else 0 for each in totals)
        told = UNPROTECTED
        if self._settings.sends_digests:
            told = Protection(waypoint_digest=digest, waypoint_meaning=0 if meaning == digest else meaning)
        if self.allows_gaps(ctx, info):
            return OwnProtection(told, digest, meaning, allows_gaps=True)
        joining = (*by_caller, *sidecars) if self._settings.mode.has_istiod else ()
        told = replace(
            told,
            needs_caller=not all(map(admits_by_name, conditions)) or self._names_waypoint(info, conditions),
            needs_single_uri=any(
                c.refuses and whole_principals(c) for each in joining for c in each.of_caller
            ),
        )
        found = self.misjudged(info, [*common, *own, *of_entry])
        return OwnProtection(
            told,
            digest,
            meaning,
            bool(conditions),
            closed_ports=tuple(sorted({port for ports, _ in found for port in ports})),
            misjudged=tuple(problem for _, problem in found[: STATUS_NAMES.value]),
        )

    def _names_waypoint(self, info: ServiceInfo, conditions: Iterable[Condition]) -> bool:
        """Return whether a rule lists our waypoint. Peers' waypoints have that identity, whoever calls them.

        Only mode addon leads equal waypoints past ours. In standalone, such a rule admits them.
        """
        waypoints = info.waypoints if self._settings.mode.has_istiod else ()
        endings = [f"/{to.namespace}{part}{to.service_account}" for to in waypoints for part in ("/", "/sa/")]
        values = (f"/{value}".removesuffix(",*") for each in conditions for value in each.values)
        return any(value.endswith(tuple(endings)) for value in values)
