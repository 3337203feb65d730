"""Plans ports for istiod's proxies. These mostly cannot choose, so a peer that lacks a port is a danger."""

from collections.abc import Container, Sequence

from msgspec.structs import replace

from peerd.addon.routing.backends import IstiodBackends
from peerd.derive.incremental.engine import Context
from peerd.derive.local.port_order import PortOrder
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.global_names import GlobalName
from peerd.model.dangers import Danger, Proxies, Verdict, unusable_ports
from peerd.model.routing import OWN_CLUSTER, WHOLE
from peerd.routing.port_plans import Offer, Offers, PortPlan, PortPlans, Ports


class IstiodPortPlans(PortPlans):
    """Finds the main port, and the dangers of the peers that lack a port."""

    _backends: IstiodBackends

    def _concerned(self, _ctx: Context, key: str, name: GlobalName) -> tuple[str, ...]:
        """Our Service may define only the global name, so the ordinary one does not show the difference."""
        return tuple({key, f"{name.namespace}/{self._names.local_host(name.name, name.namespace)}"})

    def _service_of_ports(
        self, ctx: Context, name: GlobalName, local: ServiceInfo | None
    ) -> ServiceInfo | None:
        own = local or self._names.own_service(ctx, name)
        return own if own and self._exports.keeps_own_ports(ctx, own) else None

    def _choose(self, ctx: Context, name: GlobalName, found: Offers) -> PortPlan:
        offers, working, served, order, local, ordinary = found
        policy = ctx.same(self._steering)
        policy = policy if policy and (policy.binds_us or local is None) else None
        weighted = {to for to, weight in policy.steering.weights if weight} if policy and ordinary else set()
        named = {*weighted, *(policy.steering.failover if policy else ())}
        stands_by = bool(ordinary) and any(
            _stands_by(to) for to in working if to.backend.cluster not in named
        )
        main = _main_port(order, working, name.common_ports, weighted, stands_by=stands_by)
        counted = [to for to in offers if main in to.served]
        ours = next((to for to in counted if to.link == OWN_CLUSTER), None)
        needed = frozenset(port for port in served if not order.get(port))
        dangers, has_waypoint = {}, self._backends.has_waypoint(ctx, name.key)
        stays_here = ours is not None and ctx.get(self._backends.merged, name.key) is None
        for to in () if stays_here else offers:
            # By the ordinary name, Envoys choose by port. But steering gives no share to a peer without the
            # main port, so that stays only for ports which the counted clusters lack.
            is_replaced = main not in to.served
            is_rival = not to.served & needed or any(to.served & needed & each.served for each in counted)
            proxies = (
                Proxies.ALL if not ordinary or (is_replaced and policy and is_rival) else Proxies.ZTUNNELS
            )
            ports = served - to.served if is_replaced else _failing_ports(to, served, ours, ordinary)
            if ports and to.link and (proxies is Proxies.ALL or not has_waypoint):
                dangers[to.link] = _danger(to, ports, needed, ours, proxies)
        return PortPlan(
            main,
            found.differ or bool(dangers),
            needed=needed - ours.served if ours else needed,
            of_each_pod=served.intersection(
                *(to.of_each_pod for to in counted if to.of_each_pod is not None)
            ),
            replaced=frozenset(to.link for to in offers if main not in to.served),
            dangers=dangers,
            has_all_here=ours is None or needed <= ours.served,
        )


def _main_port(
    order: PortOrder, offers: Sequence[Offer], common: Ports, weighted: Container[str], *, stands_by: bool
) -> int:
    """Return the port of our main Pods that most clusters serve, so that its place in the list is no matter.

    Our Pods may be workers if they lack the first served port. So peers replace them, if all Services list
    that port, the peers serve our *common* ports too, and the *weighted* clusters do not include both sides.
    They do not while a peer *stands_by*, because it would then get the calls to our other ports.
    """
    first, own = next(iter(order)), next((to for to in offers if to.link == OWN_CLUSTER), None)
    ours = [port for port in order if own and port in (own.of_each_pod or ()) and not order[port]]
    if own is None or not ours:
        return first
    if first not in own.served and not stands_by:
        rivals, ours = [to for to in offers if first in to.served], [port for port in ours if port in common]
        undrained = (to.backend.cluster for to in rivals if to.backend.keeps == WHOLE)  # never rounded away
        is_split = own.backend.cluster in weighted and any(cluster in weighted for cluster in undrained)
        if not ours or (first in common and not is_split and all(to.served >= {*ours} for to in rivals)):
            return first
    return max(ours, key=lambda port: sum(port in to.served for to in offers))


def _stands_by(to: Offer) -> bool:
    return max([to.backend.verdict, *(each.verdict for each in to.backend.dangers)]) >= Verdict.STANDBY


def _failing_ports(to: Offer, served: Ports, ours: Offer | None, ordinary: ServiceInfo | None) -> Ports:
    """Return the *served* ports on which a proxy that cannot choose would reach a Pod of a peer in vain."""
    if to.of_each_pod is None:
        return served - to.served
    # On our network, ztunnels do choose by a port of the ordinary name whose target is a name.
    named = (
        port.service_port for port in (ordinary.service.ports if ordinary else ()) if not port.target_port
    )
    whole = (ours and ours.of_each_pod) or served
    return ((served - to.served) | (whole - to.of_each_pod)).difference(named)


def _danger(to: Offer, ports: Ports, needed: Ports, ours: Offer | None, proxies: Proxies) -> Danger:
    """Return the verdict. For a port that is for metrics, or not ours, no load may more than double."""
    danger = unusable_ports(
        sorted(ports.difference(to.closed)), sorted(ports.intersection(to.closed)), proxies
    )
    here = ports & ours.served if ours else frozenset()
    verdict = (
        Verdict.STANDBY if here & needed else Verdict.AVOIDED if here or ports & needed else Verdict.OPEN
    )
    return replace(danger, verdict=verdict, is_fault=bool(ports & needed))
