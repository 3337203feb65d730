"""Finds the port by which a peer's Pods count, if they differ in their ports.

One Service orders the ports for all clusters: ours, or else the oldest. With each peer's own order, two
clusters could count different Deployments.
"""

from collections.abc import Callable

from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.port_order import PortOrder, main_first, order_of_own, order_of_peer
from peerd.derive.local.services import ServiceInfo, hostname
from peerd.derive.names.scoped_services import ScopedService
from peerd.model.federation import FederatedService
from peerd.model.kube.meta import oldest_first

_Key = tuple[str, str]  # the Gateway's key and the service's `<namespace>/<name>`


class MainPorts:
    """`uneven` has the received services whose Pods differ. *cluster* names the peer of an accepted one."""

    def __init__(
        self,
        engine: Engine,
        given: Given,
        *,
        scoped: Collection[str, ScopedService],
        hostnames: Collection[str, ServiceInfo],
        cluster: Callable[[Context, str, FederatedService], str | None],
    ) -> None:
        self._scoped, self._hostnames, self._cluster = scoped, hostnames, cluster
        self._domain, self._received = given.settings.domain, given.inputs.imports
        self.uneven = engine.filter(
            "received services with uneven Pods", (self._received,), lambda to: bool(to.port_sets)
        )
        received = engine.while_any(self.uneven, self._received)
        links = engine.derive("links of received services", received, lambda _ctx, key, _service: key[0])
        self._links = engine.index("these links by service", links, lambda key, _link: key[1:])
        self._oldest = engine.memo("orders of the oldest services", self._of_oldest)

    def own_order(self, ctx: Context, service: str) -> PortOrder:
        """Return the order of our Service with this `<namespace>/<name>`. It is empty without one."""
        namespace, _, name = service.partition("/")
        scoped, key = ctx.get(self._scoped, service), f"{namespace}/{hostname(name, namespace, self._domain)}"
        info = scoped.info if scoped else ctx.get(self._hostnames, key)
        return order_of_own(info) if info else {}

    def of(self, ctx: Context, service: FederatedService) -> int:
        """Return the first port that a peer's *service* serves."""
        own = self.own_order(ctx, service.resource_name)
        oldest = () if own else ctx.ask(self._oldest, service.resource_name)
        orders = own, dict(oldest), order_of_peer(service.ports)
        return next(iter(main_first(service.served_ports, service.new_ports, *orders)), 0)

    def _of_oldest(self, ctx: Context, service: str) -> tuple[tuple[int, bool], ...]:
        found = ((link, ctx.get(self._received, (link, service))) for link in ctx.find(self._links, service))
        by_age = {
            (oldest_first(to.created), cluster): to.ports
            for link, to in found
            if to and (cluster := self._cluster(ctx, link, to))
        }
        return tuple(order_of_peer(by_age[min(by_age)]).items()) if by_age else ()
