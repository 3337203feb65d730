"""Keeps a peer's accounts out of the namespaces that we do not import from it (`--mode=addon`).

istiod learns an identity only from a Pod in that identity's namespace, where selectors can pick the Pod up.
So in such a namespace, a peer may use only the accounts that our own Gateways name.
"""

from msgspec.structs import replace

from peerd.derive.given import Given
from peerd.derive.imports.network_gateways import NetworkGateways
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.policy.targets import WAYPOINT_CLASS
from peerd.derive.problems import keyed
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedService
from peerd.model.identity import parse_spiffe_id
from peerd.model.keys import IMPORT_NAMESPACES
from peerd.model.kube.gateway import Gateway
from peerd.model.problems.links import LinkProblem


class ForeignAccounts:
    """Judges the services that have an identity outside their own namespace."""

    def __init__(self, engine: Engine, given: Given, gateways: NetworkGateways) -> None:
        self._settings = given.settings
        self._links = gateways.remote
        self._gateways = given.inputs.gateways
        received = (given.inputs.imports,) if given.settings.mode.has_istiod else ()
        services = engine.filter("imports with foreign accounts", received, _has_foreign_accounts)
        self.diagnostics = engine.derive_many("refused accounts", services, self._report)

    def allowed(self, ctx: Context, peer: str, service: FederatedService) -> FederatedService | None:
        """Return what may be imported of *service*. Without one of its identities, calls would fail."""
        if not self._settings.mode.has_istiod or not _has_foreign_accounts(service):
            return service
        link = ctx.get(self._links, peer)
        if link is None or self._refused(ctx, link, service):
            return None
        return replace(service, bridge=tuple(uri for uri in service.bridge if self._allows(link, uri, link)))

    def refused(self, ctx: Context, peer: str, service: FederatedService) -> str:
        """Return the identity because of which *service* is not imported from *peer*, or the empty string."""
        link = ctx.get(self._links, peer) if self._settings.mode.has_istiod else None
        return "" if link is None else self._refused(ctx, link, service)

    def _refused(self, ctx: Context, link: Gateway, service: FederatedService) -> str:
        ours = ctx.get(self._gateways, service.waypoint) if service.waypoint else None
        if ours is not None and ours.spec.gateway_class_name != WAYPOINT_CLASS:
            ours = None
        return next((uri for uri in service.identities if not self._allows(link, uri, ours)), "")

    def _allows(self, link: Gateway, uri: str, named_by: Gateway | None) -> bool:
        who = parse_spiffe_id(uri)
        if self._is_open(link, who.namespace):
            return True
        named = named_by and (named_by.metadata.namespace, named_by.service_account)
        return named == (who.namespace, who.service_account)

    def _is_open(self, link: Gateway, namespace: str) -> bool:
        listed = IMPORT_NAMESPACES.read(link.metadata)
        return namespace != self._settings.system_namespace if listed is None else namespace in listed

    def _report(self, ctx: Context, key: tuple[str, str], service: FederatedService) -> dict[str, Diagnostic]:
        """Report one service for each link, because thousands may share a waypoint."""
        link = ctx.get(self._links, key[0])
        if link is None or not self._is_open(link, service.namespace):
            return {}
        if not (uri := self._refused(ctx, link, service)):
            return {}
        who, where = parse_spiffe_id(uri), (f"Gateway/{key[0]}", IMPORT_NAMESPACES.field)
        return keyed([LinkProblem.AccountNotImported(*where, key[1], who.service_account, who.namespace)])


def _has_foreign_accounts(service: FederatedService) -> bool:
    own = f"/ns/{service.namespace}/sa/"
    return bool(service.bridge) or any(own not in uri for uri in service.identities)
