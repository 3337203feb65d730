"""Follows each call of east to the Pod that answers it, or to the place where it fails.

The models of istiod and ztunnel choose the endpoints, and each gateway follows its own configuration.
A peer's waypoint is taken to call the Pods of its own cluster. No probe runs, so all peers count as healthy.
"""

import re
from collections import Counter
from collections.abc import Iterator
from functools import cached_property
from typing import NamedTuple

from peerd.model.address import Locality, Workload, ip_text
from peerd.model.gateway_config import CHOSEN_CLUSTERS, PAST_WAYPOINT
from tests.conformance.no_harm.clusters import Held, Peerd
from tests.conformance.no_harm.enforcement import End, Policies
from tests.conformance.no_harm.objects import CALLERS, GLOBAL_NAME, HOST, pod_address
from tests.conformance.no_harm.setups import Setup
from tests.support.builders.drafts import EAST
from tests.support.oracles.istiod_model.envoys import Envoys
from tests.support.oracles.through_istiod import objects, sent_by_istiod
from tests.support.oracles.ztunnel_admission import Caller, lets_in
from tests.support.oracles.ztunnel_choice import DOUBLE_HBONE, Client, RefusedError, Ztunnel
from tests.support.rigs.addon import FLAGS, mirrors

INGRESS_GATEWAY = "edge"

# Why a call fails. The first four are the words of policies.
DENY, ALLOW = "a DENY rule", "the ALLOW rules"
INGRESS, EGRESS = "an ingress NetworkPolicy", "an egress NetworkPolicy"
NO_PORT, NO_ENDPOINT, UNREADY = "a missing port", "a lack of endpoints", "an unready Pod"
NO_TUNNEL, NODE_PORT = "an ingress gateway that cannot call other networks", "a node port that Envoy misses"

_PLACE = Locality(EAST.region, "a")
_CLIENT = Client(EAST.network, cluster=EAST.name, locality=_PLACE)
_HBONE = 15008


class Call(NamedTuple):
    caller: str  # a namespace
    port: int
    host: str = HOST

    def __str__(self) -> str:
        return f"{self.caller} to {self.host}:{self.port}"


class Ending(NamedTuple):
    """Calls go to a *cluster*, perhaps as far as the *pod* at that position. They are answered, or fail."""

    cluster: str
    pod: int | None = None
    fault: str = ""


Endings = Iterator[tuple[Ending, float]]


def calls_of(setup: Setup) -> list[Call]:
    hosts = [HOST, *[GLOBAL_NAME] * setup.global_name]
    calls = [Call(caller, port, host) for host in hosts for port in setup.east.numbers for caller in CALLERS]
    return calls + [Call(INGRESS_GATEWAY, 80)] * bool(
        setup.ingress and setup.route and 80 in setup.east.numbers
    )


class Network:
    """The proxies, gateways and policies of all clusters at one time. *held* are the objects of east."""

    def __init__(self, setup: Setup, held: Held, peerds: dict[str, Peerd]) -> None:
        self._setup, self._peerds = setup, peerds
        trees = {name: peerd.held.trees for name, peerd in peerds.items()} | {EAST.name: held.trees}
        self._policies = {name: Policies(name, each) for name, each in trees.items()}
        self._pods = {
            tree["status"]["podIP"]: End(
                tree["status"]["podIP"], name, tree["metadata"]["namespace"], tree["metadata"]["labels"],
                tree["spec"]["serviceAccountName"],
            )
            for name, each in trees.items()
            for tree in each
            if tree["kind"] == "Pod"
        }  # fmt: skip
        self._named = {(pod.cluster, pod.namespace, pod.account): pod for pod in self._pods.values()}
        self._gateways = {setup.site(name).gateway: name for name in setup.clusters}
        east = peerds.get(EAST.name)
        self._users, self._generated = held.objects, east.generated if east else {}
        self._remotes = mirrors(east) if east and setup.is_addon else []
        if setup.is_addon:
            self._records = sent_by_istiod(
                self._users, self._generated, EAST.name, FLAGS, remotes=self._remotes
            )
        else:
            self._records = peerds[EAST.name].addresses
        self._ztunnel = Ztunnel(self._records.values())
        self._chosen: dict[tuple[str, int, bool], list[tuple[str, int, float]]] = {}

    @cached_property
    def _envoys(self) -> Envoys:
        return Envoys([*self._users, *objects(self._generated)], self._remotes)

    def endings(self, call: Call) -> Counter[Ending]:
        """Return the per cent of these calls that end in each way."""
        found: Counter[Ending] = Counter()
        caller = self._named[EAST.name, call.caller, "client"]
        for ending, share in self._from(caller, call, is_envoy=call.caller == INGRESS_GATEWAY):
            found[ending] += 100 * share
        return found

    def refusal_here(self, call: Call, version: str) -> str:
        """Return which of east's policies would refuse a call at a Pod of east that has this *version*."""
        place, caller = self._setup.east, self._named[EAST.name, call.caller, "client"]
        pod = End(pod_address(EAST, 99), EAST.name, "shop", {"app": "app", "version": version}, "app")
        for at, each in enumerate(place.pods):
            pod = self._pods[pod_address(EAST, at)] if each.version == version else pod
        if self._setup.waypoint and call.caller != INGRESS_GATEWAY:
            waypoint = self._named[EAST.name, "shop", "waypoint"]
            if fault := self._drop(caller, waypoint):
                return fault
            caller = waypoint
        return self._drop(caller, pod) or self._refusal(caller, pod, place.container_port(call.port))

    def keeps_out(self, ending: Ending, call: Call) -> bool:
        """Return whether a peer's NetworkPolicies would drop this caller if it ran in that peer."""
        caller = self._named[EAST.name, call.caller, "client"]
        address = f"10.{self._setup.site(ending.cluster).number}.{caller.address.split('.', 2)[2]}"
        pod = self._pods[pod_address(self._setup.site(ending.cluster), ending.pod or 0)]
        there = caller._replace(cluster=ending.cluster, address=address)
        return not self._policies[ending.cluster].lets_in(there, pod)

    def _choice(self, call: Call, *, is_envoy: bool) -> list[tuple[str, int, float]]:
        """Return each address that the proxy dials, the port that it asks for there, and its share."""
        key = call.host, call.port, is_envoy
        if key not in self._chosen:
            chosen = list((self._of_envoy if is_envoy else self._of_ztunnel)(call))
            total = sum(weight for *_, weight in chosen)
            self._chosen[key] = [(ip, port, float(weight / total)) for ip, port, weight in chosen]
        return self._chosen[key]

    def _of_envoy(self, call: Call) -> Iterator[tuple[str, int, float]]:
        service = self._records[f"shop/{call.host}"]
        for address, weight in self._envoys.preferred(self._records, service, call.port, _PLACE).items():
            ip, _, port = address.partition(":")
            yield ip, _HBONE if ip in self._gateways else int(port), weight  # whatever port a gateway lists

    def _of_ztunnel(self, call: Call) -> Iterator[tuple[str, int, float]]:
        try:
            targets = self._ztunnel.request(_CLIENT, call.host, call.port)
        except RefusedError:
            return
        for to in targets:
            assert not to.problem, to.problem
            if to.path == DOUBLE_HBONE:
                gateway_addresses = self._ztunnel.gateway_addresses(_CLIENT, to.workload).items()
                yield from ((ip, port, to.share * part) for (ip, port), part in gateway_addresses)
            else:
                yield ip_text(to.workload.addresses[0]), to.port, to.share

    def _from(self, caller: End, call: Call, *, is_envoy: bool) -> Endings:
        chosen = self._choice(call, is_envoy=is_envoy)
        if not chosen:
            yield Ending(EAST.name, None, NO_ENDPOINT), 1
        for ip, port, share in chosen:
            if ip in self._gateways:
                endings = self._through_gateway(caller, self._gateways[ip], port, call)
            elif ip in self._pods and self._pods[ip].account != "eastwest":
                endings = self._to_pod(caller, caller, self._pods[ip], port, call)
            else:
                endings = self._through_our_gateway(caller, call)
            yield from ((ending, share * part) for ending, part in endings)

    def _through_our_gateway(self, caller: End, call: Call) -> Endings:
        """A global name with weights reaches our own Pods in this way."""
        if self._policies[EAST.name].lets_out(caller, self._named[EAST.name, "istio-system", "eastwest"]):
            yield from self._behind_gateway(caller, EAST.name, call)
        else:
            yield Ending(EAST.name, None, EGRESS), 1

    def _through_gateway(self, caller: End, name: str, port: int, call: Call) -> Endings:
        site = self._setup.site(name)
        if call.caller == INGRESS_GATEWAY and site.is_far and not _is_ingress_gateway(caller):
            yield Ending(name, None, NO_TUNNEL), 1
        elif port != site.port:
            yield Ending(name, None, NODE_PORT), 1
        elif not self._policies[EAST.name].lets_out(caller, End(site.gateway), port):
            yield Ending(name, None, EGRESS), 1
        else:
            yield from self._behind_gateway(caller, name, call)

    def _behind_gateway(self, caller: End, name: str, call: Call) -> Endings:
        peerd, authority = self._peerds[name], f"{call.host}:{call.port}"
        ways, identity = peerd.gateway_clusters, f"spiffe://cluster.local/ns/shop/sa/{caller.account}"
        way = ways.get(PAST_WAYPOINT + authority)
        if way is None or identity not in way.waypoints:
            way = ways.get(authority) or ways.get(CHOSEN_CLUSTERS + authority)
        places = peerd.gateway_endpoints[way.endpoints].places if way else ()
        members = [self._pods[ip_text(to.address)] for place in places for to in place.endpoints]
        if not members:
            is_served = self._setup.clusters[name].serving(call.port)
            yield Ending(name, None, NO_ENDPOINT if is_served else NO_PORT), 1
        gateway = self._named[name, "istio-system", "eastwest"]
        for pod in members:
            for ending, share in self._to_pod(gateway, caller, pod, None, call):
                yield ending, share / len(members)

    def _to_pod(self, source: End, caller: End, pod: End, port: int | None, call: Call) -> Endings:
        """*source* opens the connection, and *caller* the tunnel in it. Without a *port*, the Pod's ztunnel
        looks it up.
        """
        name, place = pod.cluster, self._setup.clusters[pod.cluster]
        position = None if pod.account == "waypoint" else int(pod.address.rpartition(".")[2]) - 1
        if fault := self._drop(source, pod):
            yield Ending(name, position, fault), 1
        elif position is None and name == EAST.name:
            yield from self._from(pod, call, is_envoy=True)
        elif position is None:
            serving = [self._pods[pod_address(self._setup.site(name), at)] for at in place.serving(call.port)]
            for each in serving:
                yield from ((to, 1 / len(serving)) for to, _ in self._to_pod(pod, pod, each, None, call))
            if not serving:
                yield Ending(name, None, NO_PORT), 1
        elif not (target := place.target(place.pods[position], call.port)) or port not in {None, target}:
            yield Ending(name, position, NO_PORT), 1
        elif not place.pods[position].ready:
            yield Ending(name, position, UNREADY), 1
        else:
            yield (
                Ending(name, position, self._refusal(caller._replace(address=source.address), pod, target)),
                1,
            )

    def _drop(self, source: End, pod: End) -> str:
        if not self._policies[source.cluster].lets_out(source, pod):
            return EGRESS
        return "" if self._policies[pod.cluster].lets_in(source, pod) else INGRESS

    def _refusal(self, caller: End, pod: End, port: int) -> str:
        """In mode standalone, the ztunnel of a Pod that exists has the rules that peerd serves."""
        by_manifests = {"DENY": DENY, "ALLOW": ALLOW}.get(
            self._policies[pod.cluster].refusal(caller, pod, port)
        )
        if self._setup.is_addon or pod.address not in self._workloads:
            return by_manifests or ""
        seen = Caller("cluster.local", caller.namespace, caller.account, caller.address, pod.address, port)
        is_let_in = lets_in(self._workloads[pod.address], self._peerds[pod.cluster].policies, seen)
        return "" if is_let_in else by_manifests or DENY

    @cached_property
    def _workloads(self) -> dict[str, Workload]:
        return {
            ip_text(record.addresses[0]): record
            for name, peerd in self._peerds.items()
            for record in peerd.addresses.values()
            if isinstance(record, Workload)
            and record.cluster_id == name
            and re.fullmatch(r"app-\d+", record.name)
        }


def _is_ingress_gateway(pod: End) -> bool:
    """istiod gives the listener for a tunnel through a gateway only to Pods with one of these labels."""
    return (
        pod.labels.get("gateway.istio.io/managed") == "istio.io-gateway-controller"
        or pod.labels.get("istio") == "ingressgateway"
    )
