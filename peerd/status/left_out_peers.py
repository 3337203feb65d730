"""Finds out why a Service without local Pods gets no endpoint from the peers that have ready Pods.

Without this, its status would blame its selector, although a Service that only calls other clusters is meant
to select no Pod.
"""

from collections.abc import Iterable

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import some_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedService, count_healthy
from peerd.model.identity import parse_spiffe_id
from peerd.model.keys import BRIDGE, IMPORT_NAMESPACES
from peerd.model.problems.exports import ReachProblem
from peerd.model.record import Record
from peerd.model.routing import FAULT_FIXES, Health, Reason
from peerd.routing.backends import Backends

_Key = tuple[str, str]  # the key of the link, and the service's `<namespace>/<name>`
_SEE_THERE = "the status of the Service in {cluster} has the fix"


class _UnusualOffer(Record, frozen=True):
    """A service that has ready Pods in a peer, and that is refused or may get no calls."""

    link: str
    service: FederatedService
    imported: Import | None  # None if this cluster refuses to import it


class _LeftOutPeer(Record, frozen=True, order=True):
    """Why one peer's ready Pods get no calls."""

    cluster: str
    cause: str  # the end of a sentence that begins with the cluster's name
    fix: str


class LeftOutPeers:
    """Says what the peers offer for a Service that has no local endpoint."""

    def __init__(self, engine: Engine, given: GivenNames, backends: Backends) -> None:
        self._lacks_istiod = given.settings.lacks_istiod
        self._names = names = given.global_services
        self._views = given.inputs.views
        self._links = given.gateways.remote
        self._backends = backends
        offers = engine.derive(
            "unusual offers",
            given.inputs.imports,
            self._unusual_offer,
            joined=(names.imports, names.flat_endpoints),
        )
        self._offers = engine.index("unusual offers by service", offers, lambda key, _offer: key[1:])
        self._with_pods = engine.distinct("services with Pods in peers", (names.offers,), _service_with_pods)

    def explain(self, ctx: Context, scoped: ScopedService, local: Diagnostic) -> Diagnostic | None:
        """Return the problem that replaces *local*, which says why the Service has no endpoint here.

        The result is None if no peer is known to have a ready Pod for it.
        """
        place, service = (local.object, local.field), str(scoped.info.object)
        keys = (scoped.definition.key, scoped.info.key) if scoped.definition else (scoped.info.key,)
        if any(self._backends.has(ctx, key) for key in keys):
            return ReachProblem.OnlyElsewhere(*place, local.message, local.fix)
        peers = []
        for offer in ctx.find(self._offers, service):
            if offer.imported is None:
                peers += self._why_refused(ctx, offer)
            elif peer := self._why_unused(ctx, offer.imported, scoped):
                peers.append(peer)
            elif any(to.origin.peer == offer.link for key in keys for to in self._names.imports_of(ctx, key)):
                return ReachProblem.OnlyElsewhere(*place, local.message, local.fix)
        if peers:
            first = min(peers)
            cause = f"{first.cluster} {first.cause}"
            clusters = some_of({peer.cluster for peer in peers})
            return ReachProblem.PeersLeftOut(local.object, "(imports)", clusters, cause, first.fix)
        if ctx.get(self._with_pods, service) is None:
            return None
        cause, fix = "none of its names leads there", "the other conditions of the Service have the fix"
        return ReachProblem.PeersLeftOut(local.object, "(imports)", "other clusters", cause, fix)

    def _unusual_offer(self, ctx: Context, key: _Key, service: FederatedService) -> _UnusualOffer | None:
        """Return a peer's service if it has ready Pods that may get no calls. For most, return None."""
        imported = ctx.same(self._names.imports)
        if not _has_ready_pods(service):
            return None
        is_usual = (
            imported is not None
            and imported.origin.same_names
            and not imported.refusal
            and imported.service.local_host not in imported.service.protection.closed
            and imported.health is not Health.NO_ADDRESS
            and count_healthy(imported.service.capacity)
            and not (imported.is_direct and ctx.same(self._names.flat_endpoints) is None)
        )
        return None if is_usual else _UnusualOffer(key[0], service, imported)

    def _why_refused(self, ctx: Context, offer: _UnusualOffer) -> list[_LeftOutPeer]:
        """Return why this cluster does not import a peer's service, or nothing if its link is gone."""
        link, view = ctx.get(self._links, offer.link), ctx.get(self._views, offer.link)
        if link is None or view is None or view.info is None:
            return []
        service, gateway = offer.service, f"Gateway {offer.link}"
        listed = IMPORT_NAMESPACES.read(link.metadata)
        allow = f"let an operator list it in the annotation {IMPORT_NAMESPACES} of {gateway}"
        if listed is not None and service.namespace not in listed:
            cause, fix = f"has a link that does not import the namespace {service.namespace}", allow
        elif identity := self._names.foreign_accounts.refused(ctx, offer.link, service):
            who = parse_spiffe_id(identity)
            through = f"the waypoint {service.waypoint}" if service.waypoint else who.service_account
            cause = f"serves it through {through}, and the namespace {who.namespace} is not imported"
            fix = f"{allow}, with all others that are imported"
            fix += "" if self._lacks_istiod else "; or run the same waypoint in this cluster"
        else:
            cause = "offers it with a segment, domain or trust domain that its link does not accept"
            fix = f"let an operator read the status of {gateway}, or run `peerd check`"
        return [_LeftOutPeer(view.info.cluster, cause, fix)]

    def _why_unused(self, ctx: Context, imported: Import, scoped: ScopedService) -> _LeftOutPeer | None:
        """Return why ztunnels cannot call an imported service by the local Service's names, or None."""
        cluster, service = imported.origin.cluster, imported.service
        if not imported.origin.same_names:
            cause = "is in another segment, where this name means another service"
            return _LeftOutPeer(cluster, cause, f"call {service.global_host}, or run its Pods here")
        reason = imported.refusal or (Reason.NO_GATEWAY if imported.health is Health.NO_ADDRESS else None)
        if imported.is_closed(scoped.info.key):
            reason = Reason.CLOSED
        if reason is not None:
            fix = FAULT_FIXES.get(reason, _SEE_THERE).format(cluster=cluster)
            return _LeftOutPeer(cluster, reason.text, fix)
        if imported.is_direct:
            if ctx.get(self._names.flat_endpoints, (imported.origin.peer, service.resource_name)):
                return None  # sidecars with HBONE, which are not among the announced endpoints
            if count_healthy(service.capacity):
                fix = "if that lasts, run `peerd check`"
                return _LeftOutPeer(cluster, "has not sent the addresses of its Pods yet", fix)
        cause = "has only Pods with a sidecar, which ambient callers cannot reach"
        return _LeftOutPeer(cluster, cause, f"list the callers in the annotation {BRIDGE} there")


def _has_ready_pods(service: FederatedService) -> bool:
    """Return whether a peer announces a ready Pod of a service, in ambient mode or with a sidecar."""
    return service.has_own_pods or bool(count_healthy(service.sidecars))


def _service_with_pods(imported: Import) -> Iterable[str]:
    """Return the `<namespace>/<name>` of an imported service, if the peer has a ready Pod of it."""
    return (imported.service.resource_name,) if _has_ready_pods(imported.service) else ()
