"""Decides which local east-west Gateways run the hop, and which links send their calls through it."""

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.gateways.gateway_config import bind_addresses, exposed_port, is_own
from peerd.derive.imports.gateway_addresses import hbone_port, sidecar_port
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.pod_facts import PodFacts
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.problems import keyed
from peerd.limits import HOP_LINKS, hit
from peerd.model.address import NamespacedHostname
from peerd.model.diagnostic import Diagnostic
from peerd.model.gateway_config import GatewayListener, ListenerKind, is_older_envoy
from peerd.model.hop import HOP_PORT, HOP_PORT_NAME, HopCallers, hop_host, port_of_link
from peerd.model.keys import ISSUERS, LOCAL_HOP
from peerd.model.kube.gateway import Gateway
from peerd.model.kube.meta import oldest_first
from peerd.model.problems.hop import HopProblem
from peerd.model.record import Record

OLDEST_ENVOY = 40


class HopLinkSelection(Record, frozen=True):
    """The links that the hop serves, each as the `<namespace>/<name>` of its istio-remote Gateway."""

    used: frozenset[str]  # ztunnels send their calls to the hop
    # The hop can call these. So it is ready before a link begins to use it, and until all calls have left.
    known: frozenset[str]
    too_many: bool


def wants_hop(gateway: Gateway) -> bool:
    """Return whether the Pods of a local east-west Gateway should expose the hop's port, 15007.

    They do if the Gateway's annotation enables the hop, and none of its other listeners has that port.
    """
    return _enables_hop(gateway) and not _has_port_conflict(gateway)


class HopLinks:
    """Selects the local Gateways that run the hop and the links that use it, and reports where it cannot run.

    `gateways` has the Gateways that listen on the hop's port, and `listeners` their Envoy listeners. While
    there is such a Gateway, `table` has the selected links and `callers` the admitted clients, both under the
    key `ONLY`. In mode addon, `services` has the ports of the Kubernetes Service in front of each hop.
    """

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._settings = given.settings
        self._mesh = given.mesh
        self._inputs = given.inputs
        self._own = given.own_gateway
        self._links = engine.index("all links", given.gateways.remote, lambda _key, _link: (ONLY,))
        self.gateways = engine.derive_many(
            "gateways with a hop", given.info.gateways, self._gateways_with_hop
        )
        self._all = engine.index("all gateways with a hop", self.gateways, lambda _key, _gateway: (ONLY,))
        self.table = engine.derive("links of the hop", self._all, self._select_links)
        self.table.common = True  # every import reads it
        self.callers = engine.derive("callers of the hop", self._all, self.allowed_callers)
        self.listeners = engine.derive_many("listeners of the hop", self.gateways, _hop_listeners)
        self.services = engine.derive("Services of the hop", self.gateways, self._service_ports)
        self.diagnostics = (
            engine.derive_many("gateways that get no hop", given.info.gateways, self._check_gateways),
            engine.derive_many(
                "links that get no hop", given.gateways.remote, self._check_link, joined=(given.inputs.views,)
            ),
        )

    def host(self, ctx: Context, link: str) -> NamespacedHostname | None:
        """Return the hostname that ztunnels get as a peer's gateway if its *link* uses the hop, or None."""
        links = ctx.get(self.table, ONLY)
        return None if links is None or link not in links.used else hop_host(link)

    def pods(self, ctx: Context, gateway: Gateway) -> list[PodFacts]:
        """Return the Pods of a local east-west Gateway that expose the hop's port, ready or not."""
        return self._own.pods_with_port(ctx, gateway, (HOP_PORT_NAME, HOP_PORT))

    def _gateways_with_hop(
        self, ctx: Context, _key: str, gateways: tuple[Gateway, ...]
    ) -> dict[str, Gateway]:
        """Return those local east-west *gateways* that get a listener for the hop, by `<namespace>/<name>`.

        A hop that was turned off keeps its listener until its Pods are replaced, so that no call is lost.
        """
        return {
            str(each.key): each
            for each in gateways
            if is_own(each)
            and (_enables_hop(each) or self.pods(ctx, each))
            and self._why_unsupported(each, gateways[0]) is None
        }

    def _why_unsupported(self, gateway: Gateway, first: Gateway) -> Diagnostic | None:
        """Return the problem that keeps *gateway* from running the hop, or None if it can run it.

        The causes are an old Envoy and a port conflict. In mode addon, only the cluster's
        *first* east-west Gateway can run the hop.
        """
        where = f"Gateway/{gateway.key}", LOCAL_HOP.field
        if self._settings.mode.has_istiod and gateway.key != first.key:
            return HopProblem.HopOnOtherGateway(*where, str(first.key))
        if is_older_envoy(self._settings.envoy_image, OLDEST_ENVOY):
            return HopProblem.HopEnvoyTooOld(*where, OLDEST_ENVOY)
        return HopProblem.HopPortTaken(*where, HOP_PORT) if _has_port_conflict(gateway) else None

    def _select_links(self, ctx: Context, _key: str, gateways: tuple[Gateway, ...]) -> HopLinkSelection:
        """Return the links whose calls use the hop, and those that the hop must be able to reach.

        The annotations of the local *gateways* and of the links decide. Above the limit, the oldest links
        win.
        """
        gateway_values = {LOCAL_HOP.read(each.metadata) for each in gateways if _enables_hop(each)}
        links = sorted(ctx.find(self._links, ONLY), key=lambda e: oldest_first(e.metadata.creation_timestamp))
        used = [str(link.key) for link in links if _link_uses_hop(link, gateway_values)]
        known = list(dict.fromkeys([*used, *(str(link.key) for link in links)]))
        limit = HOP_LINKS.value
        if len(used) > limit:
            hit(HOP_LINKS)
        return HopLinkSelection(frozenset(used[:limit]), frozenset(known[:limit]), len(used) > limit)

    def allowed_callers(self, ctx: Context, _key: str, gateways: tuple[Gateway, ...]) -> HopCallers:
        """Return the trust domain and the CA keys that a client's certificate must have to use the hop.

        Certificates outlive a rotation of the local CA's key, so the recent keys count too. Each gateway's
        Service lists them in an annotation.
        """
        issuers = {ctx.get(self._inputs.own_issuer, ONLY) or ""}
        for gateway in gateways:
            if service := ctx.get(self._inputs.services, str(gateway.key)):
                issuers.update(ISSUERS.read(service.metadata))
        domain = self._mesh.of(ctx).identity_domain
        return HopCallers(domain, tuple(sorted(issuers - {""})), are_named=self._settings.mode.has_istiod)

    def _service_ports(self, ctx: Context, _key: str, _gateway: Gateway) -> tuple[int, ...] | None:
        """Return the ports of the Kubernetes Service in front of the hop: 15008, and one for each link.

        Only mode addon has that Service, so mode standalone gets None.
        """
        links = ctx.get(self.table, ONLY) if self._settings.mode.has_istiod else None
        return None if links is None else (HBONE_PORT, *sorted(set(map(port_of_link, links.known))))

    def _check_gateways(
        self, ctx: Context, _key: str, gateways: tuple[Gateway, ...]
    ) -> dict[str, Diagnostic]:
        """Report each local Gateway that enables the hop but cannot run it, and an excess of links."""
        links, enabled = ctx.get(self.table, ONLY), list(filter(_enables_hop, gateways))
        problems = [
            problem for gateway in enabled if (problem := self._why_unsupported(gateway, gateways[0]))
        ]
        if links is not None and links.too_many:
            where = f"Gateway/{enabled[0].key}"
            problems.append(HopProblem.HopTooManyLinks(where, LOCAL_HOP.field, HOP_LINKS.value))
        return keyed(problems, "hop")

    def _check_link(self, ctx: Context, key: str, link: Gateway) -> dict[str, Diagnostic]:
        """Report a link whose hop has no effect: no local Gateway enables it, or the network is flat."""
        where, view = (f"Gateway/{key}", LOCAL_HOP.field), ctx.same(self._inputs.views)
        if _enables_hop(link) and not any(map(_enables_hop, ctx.find(self._all, ONLY))):
            return keyed((HopProblem.HopNotOffered(*where),), "hop")
        info = None if view is None else view.info
        if info is not None and self.host(ctx, key) and info.network == self._mesh.of(ctx).network:
            return keyed((HopProblem.HopOnFlatNetwork(*where, info.cluster),), "hop")
        return {}


def _enables_hop(gateway: Gateway) -> bool:
    """Return whether the annotation `local-hop` of a Gateway or link is `true` or `per-link`."""
    return LOCAL_HOP.read(gateway.metadata) in {"true", "per-link"}


def _link_uses_hop(link: Gateway, gateway_values: set[str]) -> bool:
    """Return whether calls over *link* go through the hop, given the local Gateways' values of `local-hop`.

    The link's own annotation decides, provided that a Gateway enables the hop. Without that annotation, the
    link uses the hop only if a Gateway has the value `true`.
    """
    return (
        bool(gateway_values) and _enables_hop(link)
        if LOCAL_HOP.read(link.metadata)
        else "true" in gateway_values
    )


def _has_port_conflict(gateway: Gateway) -> bool:
    """Return whether one of the Gateway's other listeners already has the hop's port."""
    return HOP_PORT in {hbone_port(gateway), exposed_port(gateway), sidecar_port(gateway)}


def _hop_listeners(_ctx: Context, key: str, gateway: Gateway) -> dict[str, GatewayListener]:
    """Return the Envoy listeners on the hop's port by name, one for each address that the Gateway binds."""
    listeners = (GatewayListener(key, ListenerKind.HOP, bind, HOP_PORT) for bind in bind_addresses(gateway))
    return {each.name: each for each in listeners}
