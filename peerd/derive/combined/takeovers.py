"""Takeovers: ordinary names that also reach other clusters (decision D23).

Our own Service, its Namespace or a mesh rule can request a takeover. A peer can request one too, if our
Gateway for that peer allows it. The request of a Service is recorded, because the takeover must continue
after the Service is deleted, for as long as peers have the name.
"""

import msgspec

from peerd.derive.given import Given
from peerd.derive.imports.imported_services import Import, definition_of
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import NamespaceFacts
from peerd.derive.local.service_entries import Hostnames
from peerd.derive.local.services import SERVICE, ServiceInfo, hostname
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names import scope
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.global_names import Definition, GlobalName
from peerd.derive.names.istiod_scope import IstiodScope
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Takeover
from peerd.model.key import BareMetadata
from peerd.model.keys import TAKEOVER
from peerd.model.problems.names import NameProblem
from peerd.model.record import Record, shared


class TakeoverPolicy(Record, frozen=True):
    """This cluster's decision about the takeover of an ordinary name."""

    requested: bool  # by our Service or Namespace
    by_rule: bool = False  # a mesh rule requested it
    peers_may_request: bool = True  # if our Gateway for the peer allows it too


_NO_TAKEOVER = TakeoverPolicy(requested=False)


class Takeovers:
    """The definitions of ordinary names that are taken over, keyed like the table of imports."""

    def __init__(
        self,
        engine: Engine,
        given: Given,
        *,
        hostnames: Hostnames,
        scoped: Collection[str, ScopedService],
        imports: Collection[tuple[str, str], Import],
    ) -> None:
        self._settings = given.settings
        self._istiod_scope = IstiodScope(given)
        self._hostnames = hostnames
        self._scoped = scoped
        self._recorded = given.inputs.takeovers
        self._usual = engine.derive(
            "takeover policies of namespaces", given.inputs.namespaces, self._of_namespace
        )
        # Peers have thousands of names, but very few of them are in these tables.
        self._decided = engine.union(
            "takeover policies",
            engine.derive_many("takeover policies of services", hostnames.table, self._of_service),
            engine.derive("takeover policies after services", given.inputs.takeovers, self._of_record),
        )
        self.definitions = engine.derive("definitions of ordinary names", imports, self._definition)
        peers, imported = given.inputs.views.values, imports.values
        self._decided.read_by(
            self.definitions,
            lambda service: [(peer, service) for peer in peers if (peer, service) in imported],
        )
        self._usual.read_by(
            self.definitions,
            lambda namespace: [key for key, each in imported.items() if each.service.namespace == namespace],
        )
        other_domain = engine.filter(
            "imports with another cluster domain",
            (imports,),
            lambda each: each.origin.same_names and not self._has_our_local_host(each),
        )
        self.diagnostics = engine.derive_many("takeover diagnostics", other_domain, self._check_domain)

    def policy(self, ctx: Context, service: str) -> TakeoverPolicy:
        """Return the policy for the ordinary name of *service*, `<namespace>/<name>`."""
        decided = ctx.get(self._decided, service)
        if decided is None:
            decided = ctx.get(self._usual, shared(service.partition("/")[0]))
        return decided or _NO_TAKEOVER

    def to_record(self, engine: Engine, names: Collection[str, GlobalName]) -> Collection[str, Takeover]:
        """Return the takeovers to record. A taken-over name stays in *names* while a peer serves it."""
        possible = engine.filter("names that may be taken over", (names,), self._may_be_taken_over)
        return engine.derive_many("takeovers to record", possible, self._to_record)

    def local_host(self, name: str, namespace: str) -> str:
        return hostname(name, namespace, self._settings.domain)

    def _of_service(self, ctx: Context, _key: str, own: ServiceInfo) -> dict[str, TakeoverPolicy]:
        """Return the policy for the ordinary name of a Service or ServiceEntry in this cluster."""
        namespace, host = own.service.namespace, own.service.hostname
        name = host.removesuffix(f".{namespace}.svc.{self._settings.domain}")
        if name == host:
            return {}
        service = f"{namespace}/{name}"
        if not self._can_have_peers(ctx, own):
            return {service: shared(TakeoverPolicy(requested=False, peers_may_request=False))}
        scoped = ctx.get(self._scoped, service)
        reach = scope.Reach() if scoped is None else scoped.reach
        return {service: shared(TakeoverPolicy(reach.takeover, reach.by_rule, not reach.opted_out))}

    def _can_have_peers(self, ctx: Context, own: ServiceInfo) -> bool:
        """Return whether a local host name can get the endpoints of peers.

        The host of a user's ServiceEntry never can.
        """
        if self._settings.mode.has_istiod:
            return self._istiod_scope.is_global(ctx, own)
        # A waypoint's Service would take the calls of unshared services along. Shared ones fail over by name.
        is_waypoint = any(port.service_port == HBONE_PORT for port in own.service.ports)
        return own.source == SERVICE and not is_waypoint

    def _of_record(self, ctx: Context, service: str, recorded: Takeover) -> TakeoverPolicy | None:
        """Return the policy if the Service that requested the takeover is gone, but peers have its name."""
        usual = ctx.get(self._usual, service.partition("/")[0]) or _NO_TAKEOVER
        if usual.requested or not usual.peers_may_request:
            return None
        return shared(TakeoverPolicy(requested=True, by_rule=recorded.by_rule))

    def _of_namespace(self, _ctx: Context, _key: str, facts: NamespaceFacts) -> TakeoverPolicy | None:
        reach = scope.read_reach(BareMetadata(), facts)
        policy = TakeoverPolicy(reach.takeover, peers_may_request=not reach.opted_out)
        return None if policy == _NO_TAKEOVER else shared(policy)

    def _may_be_taken_over(self, name: GlobalName) -> bool:
        is_addon = self._settings.mode.has_istiod  # a request is recorded while a peer has any of the names
        return name.peers and (is_addon or name.host == self.local_host(name.name, name.namespace))

    def _to_record(self, ctx: Context, _key: str, name: GlobalName) -> dict[str, Takeover]:
        """Record a Service's request for a takeover, and keep the record until no peer has the name."""
        local_host = self.local_host(name.name, name.namespace)
        service = shared(f"{name.namespace}/{name.name}")
        if ctx.get(self._hostnames.table, f"{name.namespace}/{local_host}") is not None:
            scoped = ctx.get(self._scoped, service)
            if scoped is None or not scoped.requests_takeover:
                return {}
            return {service: Takeover(scoped.reach.by_rule)}
        recorded = ctx.get(self._recorded, service)
        return {} if recorded is None or not self.policy(ctx, service).requested else {service: recorded}

    def _definition(self, ctx: Context, key: tuple[str, str], imported: Import) -> Definition | None:
        """Return how a peer defines an ordinary name, if that name is taken over."""
        # In another tenant's segment, the same ordinary name means another service (D25).
        if not imported.origin.same_names or not self._has_our_local_host(imported):
            return None
        policy = self.policy(ctx, key[1])
        peer_requests = (
            policy.peers_may_request and imported.origin.may_take_over and imported.service.takeover
        )
        if not policy.requested and not peer_requests:
            return None
        host, definition = imported.service.local_host, definition_of(imported)
        return msgspec.structs.replace(definition, key=f"{definition.namespace}/{host}", host=host)

    def _has_our_local_host(self, imported: Import) -> bool:
        service = imported.service
        return service.local_host == self.local_host(service.name, service.namespace)

    def _check_domain(self, ctx: Context, key: tuple[str, str], imported: Import) -> dict[str, Diagnostic]:
        """Report a takeover that fails because the peer has another cluster domain."""
        if is_per_pod_or_cluster(key[1]) or not self.policy(ctx, key[1]).requested:
            return {}
        service, cluster = imported.service, imported.origin.cluster
        problem = NameProblem.TakeoverOtherDomain(
            f"Service/{service.namespace}/{service.name}",
            TAKEOVER.field,
            cluster,
            service.local_host,
            service.global_host,
        )
        return keyed([problem], cluster)
