"""Tells which Pods answer east's calls, by the models of istiod and ztunnel.

A gateway or a peer's waypoint is taken to spread its calls evenly over the Pods of its own cluster.
"""

from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from peerd.model.address import Locality, ip_text
from peerd.model.pod_groups import labels_in
from tests.conformance.side_effects.clusters import Clusters
from tests.conformance.side_effects.extras import HOSTS, ORDINARY, SUBSETS
from tests.conformance.side_effects.setups import NUMBERS, parse_pod
from tests.support.builders.drafts import EAST
from tests.support.oracles.istiod_model.envoys import Envoys
from tests.support.oracles.through_istiod import objects, sent_by_istiod
from tests.support.oracles.ztunnel_choice import Client, RefusedError, Ztunnel
from tests.support.rigs.addon import FLAGS, mirrors, of_users
from tests.support.rigs.hop import HOP_IPS, choices

NAMES = dict(zip(("ordinary", "global", "alias"), HOSTS, strict=True))
ENVOY, FAILS = "Envoy", -1
_KEYS = {str(number): key for key, number in NUMBERS.items()}


class Call(NamedTuple):
    """The *caller* is the ztunnel of a zone, or an Envoy in zone a: our waypoint, else an ingress gateway."""

    caller: str
    name: str
    port: int
    subset: str = ""

    def __str__(self) -> str:
        return f"{self.caller} {self.name}:{self.port} {self.subset}".strip()


class Load(Counter[tuple[str, int]]):
    """The per cent of one kind of calls that each Pod gets, by cluster and position. `FAILS` is no Pod."""

    def by_cluster(self) -> Counter[str]:
        shares: Counter[str] = Counter()
        for (cluster, _), share in self.items():
            shares[cluster] += share
        return shares

    @property
    def failing(self) -> float:
        return sum(share for (_, pod), share in self.items() if pod == FAILS)

    @property
    def busiest(self) -> float:
        return max((share for (_, pod), share in self.items() if pod != FAILS), default=0)

    def __str__(self) -> str:
        shares = self.by_cluster() | Counter(fails=self.failing, busiest=self.busiest)
        order = *NUMBERS, "fails", "busiest"
        return " ".join(f"{key} {round(shares[key], 1):g}" for key in order if round(shares[key], 1))


NO_ANSWER = Load({("nowhere", FAILS): 100})


class _End(NamedTuple):
    """Where a proxy sends some *weight* of its calls: to one Pod, or to those with some *labels*."""

    cluster: str
    weight: float
    pod: int | None = None
    labels: dict[str, str] | None = None


def loads_of(clusters: Clusters) -> dict[Call, Load]:
    return _Proxies(clusters).loads()


class _Proxies:
    def __init__(self, clusters: Clusters) -> None:
        self._setup, self._east, self._gateway = clusters.setup, clusters.east, clusters.subset_gateway
        self._keys = {self._setup.site(key).name: key for key in self._setup.clusters}
        self._records = self._east.addresses
        if self._setup.is_addon:
            users, remotes = [*of_users(self._east).values()], mirrors(self._east)
            self._records = sent_by_istiod(users, self._east.generated, EAST.name, FLAGS, remotes=remotes)
            self._envoys = Envoys([*users, *objects(self._east.generated)], remotes)
        self._ztunnel = Ztunnel(self._records.values())

    def loads(self) -> dict[Call, Load]:
        return {call: self._load(call) for call in self._calls()}

    def _calls(self) -> Iterator[Call]:
        """Yield each call for which east has a name. The ordinary name has only our Service's ports."""
        setup = self._setup
        every = {port for place in setup.clusters.values() for port in place.numbers}
        for name, host in NAMES.items():
            if f"shop/{host}" not in self._records or (host == ORDINARY and not setup.east.ports):
                continue
            for port in sorted(setup.east.numbers if host == ORDINARY else every):
                if not setup.east.waypoint:
                    yield from (Call(f"ztunnel-{zone}", name, port) for zone in setup.zones[:2])
                if host == ORDINARY and setup.subsets == "routed":
                    yield from (Call(ENVOY, name, port, subset["name"]) for subset in SUBSETS)
                elif setup.is_addon:
                    yield Call(ENVOY, name, port)

    def _load(self, call: Call) -> Load:
        ends, load = list(self._ends(call)), Load()
        total = sum(end.weight for end in ends)
        for end in ends:
            place = self._setup.clusters[end.cluster]
            pods = [
                position
                for position in (place.serving(call.port) if place.health != "FAILING" else ())
                if end.pod in {None, position}
                and (not end.labels or end.labels.items() <= parse_pod(place.pods[position]).labels.items())
            ] or [FAILS]
            for pod in pods:
                load[end.cluster, pod] += 100 * end.weight / total / len(pods)
        return load or NO_ANSWER

    def _ends(self, call: Call) -> Iterator[_End]:
        host, place = (
            NAMES[call.name],
            Locality(EAST.region, "a" if call.caller == ENVOY else call.caller[-1]),
        )
        client, weights = Client(EAST.network, cluster=EAST.name, locality=place), {}
        with suppress(RefusedError):
            if not self._setup.is_addon:
                for to in self._ztunnel.request(client, host, call.port):
                    pod = _position("".join(map(ip_text, to.workload.addresses[:1])))
                    yield _End(self._keys[to.workload.cluster_id], float(to.share), pod)
            elif call.caller == ENVOY:
                service, labels = (
                    self._records[f"shop/{host}"],
                    {"version": call.subset} if call.subset else {},
                )
                weights = self._envoys.preferred(self._records, service, call.port, place, labels)
            else:
                weights = self._ztunnel.dialled(client, host, call.port)
        for address, weight in weights.items():
            yield from self._behind(call, address, float(weight))

    def _behind(self, call: Call, address: str, weight: float) -> Iterator[_End]:
        """Yield where the calls go on that a proxy sends to an *address*."""
        host, ip = NAMES[call.name], address.partition(":")[0]
        if ip in HOP_IPS:
            orders = choices(self._east, host, port=call.port, envoy=call.caller == ENVOY)
            for order, chosen in orders.items():
                yield _End(self._keys[order.split()[0]], weight * chosen / sum(orders.values()))
        elif self._gateway and (route := self._gateway.route(f"{host}:{call.port}", address)):
            ip = self._gateway.gateway_of(route).partition(":")[0]
            yield _End(_KEYS[ip[-1]], weight, labels=labels_in(route.selector))
        else:
            yield _End(_KEYS[ip.split(".")[1] if ip.startswith("10.") else ip[-1]], weight, _position(ip))


def _position(ip: str) -> int | None:
    """Return the position of the Service's Pod that has the address *ip*, or None for a proxy."""
    parts = ip.split(".")
    return int(parts[3]) - 1 if parts[0] == "10" and parts[2] == "0" else None
