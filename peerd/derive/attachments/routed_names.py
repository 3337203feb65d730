"""Finds out where a waypoint's routes send the requests for each name of a shared service (`--mode=addon`).

This reads only objects, so the result does not change while Pods come and go.
"""

from peerd.derive.attachments.routes import Backend, RouteRule, TrafficObject
from peerd.derive.attachments.traffic_objects import TrafficObjects
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.protocols import for_peers
from peerd.derive.names.scoped_services import ScopedService
from peerd.model.address import AppProtocol
from peerd.model.mode import RunMode
from peerd.model.record import Record


class RoutedName(Record, frozen=True):
    """One name whose waypoint has routes."""

    host: str
    routes: tuple[TrafficObject, ...]  # with the VirtualServices to which they delegate
    backends: tuple[Backend, ...]  # those that get requests now
    is_diverted: bool  # all requests go to other hosts
    may_miss_ports: bool  # a rule is for some ports only, and we cannot tell for which


class RoutedService(Record, frozen=True):
    """A shared service that has such names."""

    scoped: ScopedService
    names: tuple[RoutedName, ...]

    @property
    def has_other_backends(self) -> bool:
        """Whether a route sends requests to another service now."""
        return any(to.host not in self.scoped.hosts for name in self.names for to in name.backends)


class RoutedNames:
    """`table` has each RoutedName by `<namespace>/<host>`.

    `with_waypoint` has the shared services that have a waypoint, and `with_other_backends` those whose routes
    lead to other services. Both are by `<namespace>/<name>`.
    """

    def __init__(
        self, engine: Engine, mode: RunMode, traffic: TrafficObjects, scoped: Collection[str, ScopedService]
    ) -> None:
        self._traffic = traffic
        self.with_waypoint = engine.filter(
            "shared services with a waypoint",
            (scoped,) if mode.has_istiod else (),
            lambda each: each.info.service.has_waypoint,
        )
        services = engine.derive("routed services", self.with_waypoint, self._service)
        self.table = engine.derive_many("routed names", services, _by_host)
        self.with_other_backends = engine.filter(
            "services with other backends", (services,), lambda each: each.has_other_backends
        )

    def _service(self, ctx: Context, _key: str, scoped: ScopedService) -> RoutedService | None:
        """Return the names of a service that have routes, or None if it has no such name."""
        info = scoped.info
        names = tuple(
            _routed_name(host, routes, info.protocols)
            for host in dict.fromkeys(scoped.hosts)
            if (routes := tuple(each for each in self._traffic.with_delegates(ctx, info, host) if each.rules))
        )
        return RoutedService(scoped, names) if names else None


def _by_host(_ctx: Context, _key: str, service: RoutedService) -> dict[str, RoutedName]:
    return {f"{service.scoped.info.object.namespace}/{name.host}": name for name in service.names}


def _routed_name(
    host: str, routes: tuple[TrafficObject, ...], ports: tuple[tuple[int, str], ...]
) -> RoutedName:
    """Return what *routes* do for one name. A port without a rule leads to the name's own endpoints."""
    of_ports = [
        [rule for route in routes for rule in route.rules if _applies(route, rule, *port)] for port in ports
    ]
    rules = [rule for each in of_ports for rule in each]
    backends = tuple(dict.fromkeys(to for rule in rules for to in rule.backends if to.weight))
    return RoutedName(
        host,
        routes,
        backends,
        is_diverted=bool(backends) and all(of_ports) and all(to.host != host for to in backends),
        may_miss_ports=len(ports) > 1 and any(each.name == "port" for rule in rules for each in rule.matches),
    )


def _applies(route: TrafficObject, rule: RouteRule, port: int, protocol: str) -> bool:
    """Return whether a rule is for this port and its protocol. A port that declares none may carry any."""
    if any(each.name == ":port" and each.value != str(port) for each in rule.matches):
        return False
    is_for_tcp = route.kind in {"TCPRoute", "TLSRoute"} or any(
        each.name in {"tcp", "tls"} and not each.how for each in rule.matches
    )
    return not protocol or is_for_tcp == (for_peers(protocol) in {AppProtocol.TCP, AppProtocol.TLS})
