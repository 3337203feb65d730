"""Tells the status where waypoints and gateways send requests, if subsets or a traffic policy change that.

real_shares.py knows only the weights of the whole Service. Nothing here changes an endpoint.
"""

from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from peerd.addon.routing.assignment import MESH_LOCALITY_RULE, LoadAssignment, PeerAssignment
from peerd.addon.routing.envoy_choice import Endpoint, Fractions, divide_requests, fixed_shares, mix
from peerd.addon.routing.real_shares import with_fractions
from peerd.addon.routing.tables import IstiodTables
from peerd.addon.subsets.records import Member, PeerMembers, SubsetAssignment
from peerd.addon.subsets.weights import can_be_heavy, envoy_weight
from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.traffic_policies import TrafficPolicy, is_within
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.labels import Labels
from peerd.derive.local.mesh import ONLY
from peerd.derive.problems import keyed, some_of
from peerd.limits import STATUS_NAMES
from peerd.model.address import Locality
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import count_healthy
from peerd.model.problems.routing import SteeringProblem
from peerd.model.problems.subsets import SubsetProblem
from peerd.model.routing import Reason
from peerd.routing.traffic_distribution import localities_of, main_locality, pods_by_locality

_TOLERANCE = 0.05  # of a cluster's share
_NEGLIGIBLE = 0.005  # of all requests
_HEALTHY = Reason.SERVING, Reason.STANDBY, Reason.NO_WEIGHT, Reason.FEW_READY
_Found = tuple[LoadAssignment, dict[str, Diagnostic]]


class EnvoyShares:
    """Keeps all `assignments` as the status shows them."""

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        tables: IstiodTables,
        assignments: Collection[str, LoadAssignment],
        subsets: Collection[str, SubsetAssignment],
    ) -> None:
        self._given, self._tables, self._subsets = given, tables, subsets
        names = engine.filter("names whose shares may differ in Envoys", (assignments,), _may_differ)
        found = engine.derive("shares in Envoys", names, self._predict, joined=(subsets,))
        corrected = engine.derive("assignments with these shares", found, lambda _c, _k, to: to[0])
        self.assignments = engine.union("shown assignments", corrected, assignments)
        self.diagnostics = engine.derive_many("problems of these shares", found, lambda _c, _k, to: to[1])

    def _predict(self, ctx: Context, key: str, whole: LoadAssignment) -> _Found | None:
        name, exports = whole.name, self._tables.exports
        scoped = ctx.get(self._given.global_services.scoped, name.service)
        info = scoped.info if scoped else ctx.get(self._given.hostnames.table, key)
        kinds = ctx.get(exports.groups.kinds, name.service) or {}
        if info is None or (name.subsets and name.local_endpoints and not kinds):
            return None
        waypoints = exports.services_of_waypoints(ctx, info)
        callers = [pods.locality for each in waypoints for pods in exports.endpoints(ctx, each)]
        callers = callers or [*ctx.find(self._tables.preferences.zones, ONLY)] or [Locality()]
        envoys = _Envoys(whole, ctx.same(self._subsets), kinds, callers, self._given.mesh.of(ctx).network)
        return envoys.shown(), keyed(envoys.problems(info.where), "in Envoys")


class _Envoys:
    """The Envoys in the localities *callers*. *kinds* counts our Pods, if the hostname has subsets."""

    def __init__(
        self,
        whole: LoadAssignment,
        subsets: SubsetAssignment | None,
        kinds: Mapping[tuple[Labels, Locality], int],
        callers: Sequence[Locality],
        network: str,
    ) -> None:
        self._whole, self._name, self._callers, self._network = whole, whole.name, callers, network
        name, self._prefers_close = whole.name, whole.name.preference.levels > 1
        self._local = [*kinds.items()] or [(((), to.locality), to.healthy) for to in name.local_endpoints]
        plain = (PeerMembers(to, (), envoy_weight(name, to)) for to in whole.peers)
        self._peers = [to for to in (subsets.peers if subsets else plain) if _is_in_envoys(to.peer)]
        self._subsets = {to.name: to for to in reversed(name.subsets)}
        used = {"", *self._subsets}.intersection(name.requests.subsets)
        self._policies = {to.subset: to for to in reversed(name.requests.policies) if to.subset in used}
        self._shares = {subset: self._divide(self._policies[subset]) for subset in sorted(self._policies)}

    def shown(self) -> LoadAssignment:
        """Return the assignment with our waypoint's real shares, and with those that differ from them."""
        whole, name, shares = self._whole, self._name, self._shares
        for subset, policy in self._policies.items():
            if not shares[subset] and (left_out := {to.cluster for to in self._endpoints(subset)}):
                cause = f"{_author(policy)} distributes no requests to the localities of {some_of(left_out)}"
                return replace(whole, cut_off=f"waypoints and gateways have no endpoint, because {cause}")
        # Unless somebody has set the shares, numbers would only change the status with each Pod.
        is_set = name.plan or name.distributes or any(to.call_share.part for to in whole.call_shares)
        has_numbers = bool(is_set or self._woken())

        def differs(real: Fractions) -> bool:
            told = whole.fractions
            return bool(real) and (_differ(real, told) if has_numbers else real.keys() != told.keys())

        usual = name.requests.usual if name.has_waypoint else ()
        has_endpoints = all(shares.get(subset) for subset, _ in usual)
        if has_endpoints and differs(real := mix((shares[subset], weight) for subset, weight in usual)):
            known = {to.cluster for subset, _ in usual for to in self._endpoints(subset)}
            whole = with_fractions(whole, real, known, has_numbers=has_numbers)
        other = [subset for subset in shares if differs(shares[subset])][: STATUS_NAMES.value]
        return replace(whole, other_shares=tuple(self._describe(to, has_numbers=has_numbers) for to in other))

    def problems(self, where: str) -> Iterator[Diagnostic]:
        if woken := self._woken():
            named = (to for to in self._subsets.values() if to.is_named)
            subsets = {f"subset {s.name}" for s in named for to in woken if any(m.weight for m in to.of(s))}
            clusters = some_of(to.peer.cluster for to in woken)
            yield SubsetProblem.StandbyGetsOtherRequests(where, ATTACHED_FIELD, some_of(subsets), clusters)
        if stuck := next(filter(self._lacks_standby, self._policies.values()), None):
            which = f"subset {stuck.subset}" if stuck.subset else "the Service"
            cause = f"no Pod here serves {which}, and waypoints and gateways have only one peer for it"
            remedy = "give a second peer a weight, or remove the steering annotations"
            yield SteeringProblem.NoFailoverOnErrors(where, ATTACHED_FIELD, stuck.rule, cause, remedy)
        for policy in self._name.requests.policies:
            if omitted := max((self._omitted(policy, caller) for caller in self._callers), key=len):
                yield SteeringProblem.DistributeOmitsPeers(
                    where, ATTACHED_FIELD, some_of(omitted), _author(policy)
                )
                return

    def _woken(self) -> list[PeerMembers]:
        """Return the standbys that get requests without a subset, because a subset needs their Pods."""
        shares = self._shares.get("", {})
        stays_here = self._name.serves_locally and not (self._name.is_ordinary or self._name.is_mixed)
        standbys = (to for to in self._peers if stays_here or not to.peer.weight)
        return [to for to in standbys if to.peer.cluster in shares and any(m.weight for m in to.members)]

    def _lacks_standby(self, policy: TrafficPolicy) -> bool:
        """Return whether Envoys that eject their only peer lack another one that could answer.

        lost_shares.py reports the same for Envoys that have only our Pods.
        """
        if not (policy.detects_outliers and self._name.is_steered):
            return False
        endpoints, subset = list(self._endpoints(policy.subset)), self._subsets.get(policy.subset)
        if any(to.cluster == self._name.cluster for to in endpoints):
            return False
        if shares := fixed_shares(policy, self._callers[0], prefers_close=self._prefers_close):
            endpoints = [to for to in endpoints if any(is_within(to.locality, area) for area, _ in shares)]
        known = {to.cluster for to in endpoints}
        others = (
            to for to in self._peers if to.peer.cluster not in known and to.peer.call_share.reason in _HEALTHY
        )
        return len(known) == 1 and any(
            any(member.pods for member in to.of(subset)) if subset else to.peer.ready_pods for to in others
        )

    def _omitted(self, policy: TrafficPolicy, caller: Locality) -> list[str]:
        """Return the peers that `distribute` leaves out, if a fail-over could give Envoys only these."""
        shares, omitted = fixed_shares(policy, caller, prefers_close=self._prefers_close), []
        for peer in self._whole.peers if shares else ():
            imported = peer.facts.imported
            places = [*localities_of(imported)] or [imported.origin.locality]
            if not any(is_within(place, pattern) for place in places for pattern, _ in shares):
                omitted.append(peer.cluster)
        has_order = self._name.is_steered or self._name.preference.scopes
        return omitted if has_order or len(omitted) == len(self._whole.peers) else []

    def _divide(self, policy: TrafficPolicy) -> Fractions:
        """Return the mean of all callers, or nothing if one of them has no endpoint."""
        endpoints = list(self._endpoints(policy.subset))
        callers = (Endpoint(self._name.cluster, place, 1) for place in self._callers)
        every = [divide_requests(endpoints, policy, to, prefers_close=self._prefers_close) for to in callers]
        mean = mix((each, 1) for each in every) if all(every) else {}
        return {to: part for to, part in mean.items() if part > _NEGLIGIBLE or to in self._whole.fractions}

    def _endpoints(self, subset_name: str) -> Iterator[Endpoint]:
        name, subset = self._name, self._subsets.get(subset_name)
        weights, ready = name.local_weights, max(1, count_healthy(name.local_endpoints))
        of_pod = 1 + weights.in_envoys / ready
        duplicates = (weights.duplicates_in_subsets if subset else weights.duplicates) / ready
        for (labels, place), pods in self._local:
            if not subset or (
                subset.selects(dict(labels)) and subset.area.has(place, name.cluster, self._network)
            ):
                yield Endpoint(name.cluster, place, pods * of_pod, duplicates=pods * duplicates)
        for each in self._peers:
            # The whole Service has the entry of a Pod on our network both with and without its labels.
            twice = {to.workload.uid for to in each.members if to.workload and to.weight and not subset}
            for member in each.of(subset) if subset else self._whole_service(each):
                if member.weight:
                    yield from self._of_member(each.peer, member, twice)

    def _whole_service(self, each: PeerMembers) -> list[Member]:
        """Return a peer's members, and its endpoints that are in no subset."""
        peer, name = each.peer, self._name
        if not peer.is_direct:
            keeps_locality = (peer.envoy.entry or peer.envoy).keeps_locality and bool(peer.weight)
            return [*each.members, Member((), 0, each.rest, keeps_locality=keeps_locality)]
        is_listed = name.is_ordinary or name.is_mixed or not name.serves_locally
        weights = peer.pod_weights_in_envoys if is_listed else {}
        pods = [Member((), 1, weights[pod.uid], workload=pod) for pod in peer.pods if weights.get(pod.uid)]
        return pods + [to for to in each.members if to.workload and not weights.get(to.workload.uid)]

    def _of_member(self, peer: PeerAssignment, member: Member, twice: set[str]) -> Iterator[Endpoint]:
        if member.workload:
            weight = member.weight if can_be_heavy(self._name, peer) else 1
            place, duplicates = member.workload.locality or Locality(), 0
            if weight > 1 or not self._name.is_ordinary:
                # istiod keeps an entry's locality apart from that of the mirrored Pod, which Envoy drops.
                if self._name.is_ordinary:
                    yield Endpoint(peer.cluster, place, 0, duplicates=1)
                place = replace(place, subzone="entries")
                duplicates = weight if member.workload.uid in twice and not member.labels else 0
            yield Endpoint(peer.cluster, place, weight, duplicates=duplicates)
            return
        imported = peer.facts.imported
        places = pods_by_locality(imported) if member.keeps_locality else []
        if not (peer.status.splitting_rule and places) or member.address:
            main = main_locality(places)
            if imported.service.may_serve_http or self._name.detects_outliers:
                main = replace(main, subzone="gateway")  # apart from the Pods of its zone (spreading.py)
            places = [(main if self._name.distributes else Locality(main.region), 1)]
        yield from (
            Endpoint(peer.cluster, to, member.weight / len(places), is_gateway=True) for to, _ in places
        )

    def _describe(self, subset: str, *, has_numbers: bool) -> str:
        shares = {
            "this cluster" if to == self._name.cluster else to: n for to, n in self._shares[subset].items()
        }
        largest = sorted(shares.items(), key=lambda each: (-each[1], each[0]))[: STATUS_NAMES.value]
        parts = ", ".join(f"{round(100 * part, 2):g} % to {to}" for to, part in largest)
        parts = parts if has_numbers else f"all to {some_of(shares)}"
        which = f"for subset {subset}" if subset else "without a subset"
        return f"of the requests {which}, waypoints and gateways send {parts}"


def _may_differ(whole: LoadAssignment) -> bool:
    """Return whether Envoys call a hostname, and could divide its requests otherwise than its status says."""
    name = whole.name
    if name.override_shares or name.lacks_scope_rule or name.preference.stays_on_node:
        return False
    if not name.istiod_has_flags or any(to.hop.balances or to.envoy.sidecar_weight for to in whole.peers):
        return False
    is_called = name.requests.subsets or any(rule.distributes for rule in name.attached_rules)
    has_rule = any(to.locality and not to.locality.is_of_mesh for to in name.requests.policies)
    has_cause = name.plan or name.has_named_subsets or name.detects_outliers or has_rule or name.distributes
    has_local = name.local_endpoints or name.subsets or not name.serves_locally  # or else we do not know them
    return bool(whole.peers and is_called and has_cause and has_local)


def _is_in_envoys(peer: PeerAssignment) -> bool:
    is_known = peer.facts.sync_gap is not Reason.NOT_TAKEN
    return is_known and peer.envoy.is_eligible and not peer.envoys_lack_family


def _author(policy: TrafficPolicy) -> str:
    return MESH_LOCALITY_RULE if policy.locality and policy.locality.is_of_mesh else policy.rule


def _differ(real: Fractions, told: Fractions) -> bool:
    pairs = ((real.get(cluster, 0), told.get(cluster, 0)) for cluster in real | told)
    return any(abs(got - said) > max(_NEGLIGIBLE, _TOLERANCE * said) for got, said in pairs)
