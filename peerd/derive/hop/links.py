"""Which of our gateways have a local hop, and which links use it."""

from collections.abc import Iterable

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.gateways.gateway_config import bind_addresses, exposed_port, is_own
from peerd.derive.imports.entrances import hbone_port, sidecar_port
from peerd.derive.imports.network_gateways import gateway_service_account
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
from peerd.model.keys import GATEWAY_NAME, ISSUERS, LOCAL_HOP
from peerd.model.kube.gateway import Gateway
from peerd.model.kube.meta import oldest_first
from peerd.model.problems.hop import HopProblem
from peerd.model.record import Record

_OLDEST_ENVOY = 40


class Links(Record, frozen=True):
    """The keys of istio-remote Gateways."""

    used: frozenset[str]  # ztunnels send their calls to the hop
    # The hop can call these. So it is ready before a link begins to use it, and until all calls have left.
    known: frozenset[str]
    too_many: bool


def wants_hop(gateway: Gateway) -> bool:
    """Whether the Pods of one of our Gateways get the hop's port."""
    return _asks(gateway) and not _has_port(gateway)


class HopLinks:
    """`gateways` has our Gateways that listen on the hop's port.

    While there is one, `table` and `callers` have a record under `ONLY`. In mode addon, `services` has the
    ports of its Service.
    """

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._settings = given.settings
        self._mesh = given.mesh
        self._inputs = given.inputs
        self._pods = engine.index("Pods with the hop's port", given.inputs.pods, _gateway_of)
        self._links = engine.index("all links", given.gateways.remote, lambda _key, _link: (ONLY,))
        self.gateways = engine.derive_many("gateways with a hop", given.info.gateways, self._listening)
        self._all = engine.index("all gateways with a hop", self.gateways, lambda _key, _gateway: (ONLY,))
        self.table = engine.derive("links of the hop", self._all, self._choose)
        self.table.common = True  # every import reads it
        self.callers = engine.derive("callers of the hop", self._all, self._callers)
        self.listeners = engine.derive_many("listeners of the hop", self.gateways, _listeners)
        self.services = engine.derive("Services of the hop", self.gateways, self._ports)
        self.diagnostics = (
            engine.derive_many("gateways that get no hop", given.info.gateways, self._check_gateways),
            engine.derive_many(
                "links that get no hop", given.gateways.remote, self._check_link, joined=(given.inputs.views,)
            ),
        )

    def host(self, ctx: Context, link: str) -> NamespacedHostname | None:
        """Return what ztunnels get in place of the gateways of a *link*, if it uses the hop."""
        links = ctx.get(self.table, ONLY)
        return None if links is None or link not in links.used else hop_host(link)

    def pods(self, ctx: Context, gateway: Gateway) -> tuple[PodFacts, ...]:
        return ctx.find(self._pods, (str(gateway.key), gateway_service_account(gateway)))

    def _listening(self, ctx: Context, _key: str, gateways: tuple[Gateway, ...]) -> dict[str, Gateway]:
        """A hop that was turned off goes on until its Pods are replaced, so that no call is lost."""
        return {
            str(each.key): each
            for each in gateways
            if is_own(each)
            and (_asks(each) or self.pods(ctx, each))
            and self._refusal(each, gateways[0]) is None
        }

    def _refusal(self, gateway: Gateway, first: Gateway) -> Diagnostic | None:
        where = f"Gateway/{gateway.key}", LOCAL_HOP.field
        mode = self._settings.mode
        if not (mode.serves_ztunnels or mode.has_mirrors):
            return HopProblem.HopBesideIstiod(*where)
        if mode.has_mirrors and gateway.key != first.key:
            return HopProblem.HopOnOtherGateway(*where, str(first.key))
        if is_older_envoy(self._settings.envoy_image, _OLDEST_ENVOY):
            return HopProblem.HopEnvoyTooOld(*where, _OLDEST_ENVOY)
        return HopProblem.HopPortTaken(*where, HOP_PORT) if _has_port(gateway) else None

    def _choose(self, ctx: Context, _key: str, gateways: tuple[Gateway, ...]) -> Links:
        offers = {LOCAL_HOP.read(each.metadata) for each in gateways if _asks(each)}
        links = sorted(ctx.find(self._links, ONLY), key=lambda e: oldest_first(e.metadata.creation_timestamp))
        used = [str(link.key) for link in links if _uses(link, offers)]
        known = list(dict.fromkeys([*used, *(str(link.key) for link in links)]))
        limit = HOP_LINKS.value
        if len(used) > limit:
            hit(HOP_LINKS)
        return Links(frozenset(used[:limit]), frozenset(known[:limit]), len(used) > limit)

    def _callers(self, ctx: Context, _key: str, gateways: tuple[Gateway, ...]) -> HopCallers:
        """Certificates outlive a change of our CA's key. Each gateway's Service lists the recent keys."""
        issuers = {ctx.get(self._inputs.own_issuer, ONLY) or ""}
        for gateway in gateways:
            if service := ctx.get(self._inputs.services, str(gateway.key)):
                issuers.update(ISSUERS.read(service.metadata))
        domain = self._mesh.of(ctx).identity_domain
        return HopCallers(domain, tuple(sorted(issuers - {""})), are_named=self._settings.mode.has_mirrors)

    def _ports(self, ctx: Context, _key: str, _gateway: Gateway) -> tuple[int, ...] | None:
        links = ctx.get(self.table, ONLY) if self._settings.mode.has_mirrors else None
        return None if links is None else (HBONE_PORT, *sorted(set(map(port_of_link, links.known))))

    def _check_gateways(self, ctx: Context, _key: str, own: tuple[Gateway, ...]) -> dict[str, Diagnostic]:
        links, asking = ctx.get(self.table, ONLY), list(filter(_asks, own))
        problems = [problem for gateway in asking if (problem := self._refusal(gateway, own[0]))]
        if links is not None and links.too_many:
            where = f"Gateway/{asking[0].key}"
            problems.append(HopProblem.HopTooManyLinks(where, LOCAL_HOP.field, HOP_LINKS.value))
        return keyed(problems, "hop")

    def _check_link(self, ctx: Context, key: str, link: Gateway) -> dict[str, Diagnostic]:
        where, view = (f"Gateway/{key}", LOCAL_HOP.field), ctx.same(self._inputs.views)
        if _asks(link) and not any(map(_asks, ctx.find(self._all, ONLY))):
            return keyed((HopProblem.HopNotOffered(*where),), "hop")
        info = None if view is None else view.info
        if info is not None and self.host(ctx, key) and info.network == self._mesh.of(ctx).network:
            return keyed((HopProblem.HopOnFlatNetwork(*where, info.cluster),), "hop")
        return {}


def _asks(gateway: Gateway) -> bool:
    return LOCAL_HOP.read(gateway.metadata) in {"true", "per-link"}


def _uses(link: Gateway, offers: set[str]) -> bool:
    return bool(offers) and _asks(link) if LOCAL_HOP.read(link.metadata) else "true" in offers


def _has_port(gateway: Gateway) -> bool:
    return HOP_PORT in {hbone_port(gateway), exposed_port(gateway), sidecar_port(gateway)}


def _gateway_of(_uid: str, pod: PodFacts) -> Iterable[tuple[str, str]]:
    shape = pod.shape
    if (HOP_PORT_NAME, HOP_PORT) not in shape.ports:
        return ()
    return [(f"{shape.namespace}/{dict(shape.labels).get(GATEWAY_NAME, '')}", pod.service_account)]


def _listeners(_ctx: Context, key: str, gateway: Gateway) -> dict[str, GatewayListener]:
    listeners = (GatewayListener(key, ListenerKind.HOP, bind, HOP_PORT) for bind in bind_addresses(gateway))
    return {each.name: each for each in listeners}
