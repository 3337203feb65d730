"""Closes a service to other clusters if a policy would take our gateway for their callers.

A NetworkPolicy that admits the gateway admits every caller behind it. So it must name the gateway's Pods, or
admit all namespaces anyway. An AuthorizationPolicy with `ipBlocks` sees only the gateway's address.
A service is closed too if its waypoint may not call its Pods, because peers' probes end at the waypoint.
"""

from collections.abc import Iterable, Iterator, Sequence
from ipaddress import ip_network
from itertools import islice
from typing import Any

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import waypoints_of
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.network.ends import Ends, PeerEnds
from peerd.derive.network.openings import find_openings
from peerd.derive.network.rules import (
    Direction,
    Drop,
    End,
    admits_all_pods,
    gateway_without_pods,
    is_peer,
    is_port,
    selects,
)
from peerd.derive.policy.admission import reads_addresses
from peerd.derive.policy.allowed_addresses import AllowedAddresses, allowed_blocks
from peerd.derive.problems import keyed, some_of
from peerd.limits import NETWORK_POLICY_DROPS
from peerd.model.authorization import Action, Authorization
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import GATEWAY_NAME
from peerd.model.kube.gateway import EAST_WEST_CLASS
from peerd.model.kube.networking import NetworkPolicy, NetworkPolicyPeer
from peerd.model.problems.waypoints import ClosedProblem

FIELD = "(NetworkPolicies)"


class ClosedPods:
    """`table` has each closed service with its problems, under `<namespace>/<name>`.

    There is no problem here if a policy drops the calls, because inbound.py reports that.
    """

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._given = given
        self.ends = ends = Ends(engine, given)
        self._addresses = AllowedAddresses(engine, given.policies.wire, given.inputs.pods)
        peers = engine.index("all peers as ends", ends.peers, lambda _key, _peer: (ONLY,))
        self.flat = engine.derive("Pods of peers on our network", peers, _flat_peers)
        policies: list[Collection[str, Any]] = [given.inputs.authorizations, given.inputs.network_policies]
        self._has_any = engine.distinct("whether a policy can refuse calls", policies, lambda _: [ONLY])
        self._has_any.common = True  # every shared service and import reads it
        self.table = engine.derive("services that policies close", given.global_services.scoped, self._check)
        self.diagnostics = engine.derive_many(
            "problems of these services", self.table, lambda _ctx, key, problems: keyed(problems, key)
        )

    def has_policies(self, ctx: Context) -> bool:
        """Return whether this cluster has any AuthorizationPolicy or NetworkPolicy."""
        return ctx.get(self._has_any, ONLY) is not None

    def is_isolated(self, ctx: Context, info: ServiceInfo) -> bool:
        """Return whether NetworkPolicies judge each call of a peer, and none admits all namespaces."""
        guards = [(pods, self._isolating(ctx, pods)) for pods in self._entered(ctx, info)]
        return bool(guards) and all(
            policies and not any(admits_all_pods(each, pods, HBONE_PORT) for each in policies)
            for pods, policies in guards
        )

    def stays_local(self, ctx: Context, info: ServiceInfo) -> list[NetworkPolicy]:
        """Return the NetworkPolicies of a service that do not consent to calls between clusters."""
        unknown = gateway_without_pods(self._given.settings.system_namespace, EAST_WEST_CLASS)
        drops = self._without_consent(ctx, info, self._gateways(ctx) or [unknown])
        return [policy for drop in islice(drops, NETWORK_POLICY_DROPS.value) for policy in drop.policies]

    def admitting_by_address(self, ctx: Context, info: ServiceInfo) -> list[str]:
        """Return the policies of a service's ztunnels that admit some ambient callers by their address."""
        policies = {to for each in self._at_ztunnels(ctx, info) for to in each if allowed_blocks(to)}
        return sorted(to.resource_name for to in policies if self._addresses.holds(ctx, to) == {True, False})

    def _check(self, ctx: Context, key: str, scoped: ScopedService) -> tuple[Diagnostic, ...] | None:
        info, names = scoped.info, self._given.global_services
        if scoped.definition is None or not self.has_policies(ctx) or is_per_pod_or_cluster(key):
            return None
        drops = list(
            islice(self._without_consent(ctx, info, self._gateways(ctx)), NETWORK_POLICY_DROPS.value)
        )
        readers = self._address_readers(ctx, info)
        is_closed = drops or readers or self._is_cut_off_from_waypoint(ctx, info)
        if not is_closed or names.protections.allows_gaps(ctx, info):
            return None
        admitted = (each for each in drops if not self._is_dropped(ctx, each.source, each.destination))
        problems = [
            each.as_problem(ClosedProblem.NetworkPolicyHidesCallers, info.where, FIELD)
            for each in find_openings(admitted)[:1]
        ]
        if readers:
            about = f"AuthorizationPolicy {some_of(readers)}", "ipBlocks"
            edit = "name callers by principals or namespaces"
            problems.append(ClosedProblem.RuleMissesPeers(info.where, "spec.selector", *about, edit))
        return tuple(problems)

    def _is_cut_off_from_waypoint(self, ctx: Context, info: ServiceInfo) -> bool:
        waypoints = self._entered(ctx, info) if info.service.has_waypoint else ()
        return any(self.ends.drops(ctx, each, pods) for each in waypoints for pods in self._pods(ctx, info))

    def _gateways(self, ctx: Context) -> list[End]:
        return [gateway for gateway, _ in self.ends.gateways(ctx)]

    def _direct_callers(self, ctx: Context, info: ServiceInfo) -> Sequence[End]:
        """Return the Pods of all peers, if none of them calls a service through our gateway."""
        flat, are_all_flat = ctx.get(self.flat, ONLY) or ((), False)
        return flat if are_all_flat and not info.service.has_waypoint else ()

    def _entered(self, ctx: Context, info: ServiceInfo) -> list[End]:
        """Return the Pods at which the calls of peers arrive: those of the waypoint, or else the own."""
        ends = self.ends
        if not ends.has_policies(ctx):
            return []
        if info.service.has_waypoint:
            names = self._given.global_services
            services = (key for each in waypoints_of(info) for key in names.waypoint_services(ctx, each))
            groups = [group for key in services for group in ends.of_service(ctx, key)]
            return [ends.of_group(ctx, group) for group in groups]
        return self._pods(ctx, info)

    def _pods(self, ctx: Context, info: ServiceInfo) -> list[End]:
        """Return the ambient Pods that serve a port of a service."""
        return [
            self.ends.of_group(ctx, group)
            for group in self.ends.of_service(ctx, info.key)
            if group.is_ambient
            for entry in ctx.ask(self._given.endpoints.pod, group.shape).services
            if entry.service == info.key and entry.ports
        ]

    def _isolating(self, ctx: Context, pods: End) -> tuple[NetworkPolicy, ...]:
        policies = self.ends.policies_of(ctx, pods)
        return tuple(each for each in policies if selects(each, Direction.INGRESS, pods))

    def _is_dropped(self, ctx: Context, source: End, pods: End) -> bool:
        return any(each.direction is Direction.INGRESS for each in self.ends.drops(ctx, source, pods))

    def _without_consent(self, ctx: Context, info: ServiceInfo, gateways: Sequence[End]) -> Iterator[Drop]:
        """Yield the connections that a NetworkPolicy must name before peers may call a service."""
        for pods in self._entered(ctx, info):
            policies = self._isolating(ctx, pods)
            if direct := self._direct_callers(ctx, info):
                sources = direct if all(self._is_dropped(ctx, each, pods) for each in direct) else ()
            else:
                sources = () if any(_consents(each, pods, gateways) for each in policies) else gateways
            for source in sources if policies else ():
                yield Drop(Direction.INGRESS, source, pods, HBONE_PORT, policies, is_sure=True)

    def _at_ztunnels(self, ctx: Context, info: ServiceInfo) -> Iterator[list[Authorization]]:
        """Yield the policies of each kind of a service's Pods, unless these see only its waypoint."""
        for kind in () if info.service.has_waypoint else ctx.find(self._given.kinds.kinds, info.key):
            if kind.has_ztunnel and kind.entry.ports:
                yield self._given.policies.at(ctx, kind.namespace, kind.policies)

    def _address_readers(self, ctx: Context, info: ServiceInfo) -> set[str]:
        """Return the policies of a service's ztunnels that would misjudge the address of our gateway."""
        readers = set()
        for policies in self._at_ztunnels(ctx, info):
            readers |= {
                *_rely_on_addresses(policies),
                *(to for to in policies if self._favours_gateway(ctx, to)),
            }
        return (
            set() if not readers or self._direct_callers(ctx, info) else {to.resource_name for to in readers}
        )

    def _favours_gateway(self, ctx: Context, policy: Authorization) -> bool:
        """Return whether *policy* allows the address of our gateway, but not those of all ambient Pods."""
        if not (blocks := allowed_blocks(policy)):
            return False
        addresses = [ip_network(each)[0] for gateway in self._gateways(ctx) for each in gateway.ranges]
        return any(
            each in block for each in addresses for block in blocks
        ) and False in self._addresses.holds(ctx, policy)


def _consents(policy: NetworkPolicy, pods: End, gateways: Sequence[End]) -> bool:
    """Return whether *policy* admits the gateway on purpose, or admits all Pods of the cluster.

    An `ipBlock` that holds the gateway counts for all Pods. A new Pod of the gateway has no address yet.
    """
    running = [each for each in gateways if each.ranges] or gateways
    return admits_all_pods(policy, pods, HBONE_PORT) or any(
        is_peer(peer, policy.metadata.namespace, gateway, where) is not False
        for rule in policy.spec.ingress
        if not rule.ports or any(is_port(entry, HBONE_PORT, pods) for entry in rule.ports)
        for peer in rule.peers
        for gateway in running
        if peer.ip_block is not None or _names(peer, gateway)
        for where in gateway.ranges or ("",)
    )


def _names(peer: NetworkPolicyPeer, gateway: End) -> bool:
    """Return whether *peer* asks for a label of *gateway* that an ingress gateway would not have."""
    if (selector := peer.pod_selector) is None:
        return False
    listed = (value for each in selector.match_expressions if each.operator == "In" for value in each.values)
    name = dict(gateway.labels).get(GATEWAY_NAME)
    return any(
        value == name or "eastwest" in value.replace("-", "")
        for value in (*selector.match_labels.values(), *listed)
    )


def _rely_on_addresses(policies: Iterable[Authorization]) -> Iterator[Authorization]:
    """Yield the policies that refuse an address. ALLOW policies do that too if they admit only addresses."""
    enforced = [policy for policy in policies if not policy.dry_run]
    only_addresses = all(
        any(clause.matches and all(match.source_ips for match in clause.matches) for clause in rule.clauses)
        for policy in enforced
        if policy.action is Action.ALLOW
        for rule in policy.rules
    )
    for policy in filter(reads_addresses, enforced):
        matches = (match for rule in policy.rules for clause in rule.clauses for match in clause.matches)
        if policy.action is Action.DENY or only_addresses or any(each.not_source_ips for each in matches):
            yield policy


def _flat_peers(_ctx: Context, _key: str, peers: tuple[PeerEnds, ...]) -> tuple[tuple[End, ...], bool]:
    """Return the Pods of the peers on our network, and whether all peers are there."""
    return tuple(peer.pods for peer in peers if peer.pods), all(peer.pods for peer in peers)
