"""The connections that waypoints and ingress gateways keep to the gateways of peers.

An Envoy sends no pings. It replaces a connection only when the endpoint leaves or gets another locality.
"""

import asyncio
from collections import Counter
from typing import NamedTuple

from peerd.model.mirror import NO_PORT
from tests.support.oracles.istiod_model.remote_clusters import NETWORK

_DEBOUNCE = 0.1  # seconds; istiod pushes no state that is shorter


class Endpoint(NamedTuple):
    peer: str
    name: str
    address: str


class EnvoyConnections:
    """Follows the Envoys of one istiod. Each has a connection to each endpoint."""

    def __init__(self, world, istiod):
        self._world, self._istiod = world, istiod
        self._localities = self._read()
        self.opened_at = dict.fromkeys(self._localities, float("-inf"))
        self.reconnects = Counter()  # by endpoint

    async def follow(self):
        if self._read() == self._localities:
            return
        await asyncio.sleep(_DEBOUNCE)
        before, self._localities = self._localities, self._read()
        opened = [to for to, locality in self._localities.items() if before.get(to) != locality]
        now = self._world.loop.time()
        self.opened_at = {to: now if to in opened else self.opened_at[to] for to in self._localities}
        if reconnected := [to for to in opened if to in before]:
            self.reconnects.update(reconnected)
            names = Counter(f"{to.name} of {to.peer}" for to in reconnected)
            self._world.history.note(self._istiod.name, f"replaces {dict(names)}")

    def _read(self):
        """Return the locality of each endpoint. Envoy keeps the first of two equal addresses."""
        remotes, localities = self._istiod.served().values(), {}
        entries = set(_of_entries(self._istiod.cluster.api))
        for remote in remotes:  # if peers share a network, istiod takes the gateway of the endpoint's peer
            gateways = {}
            for tree in remote.kinds["gateways"].objects.values():
                gateways.setdefault(tree["metadata"]["labels"].get(NETWORK), []).append(tree["spec"])
            mirrored = _mirrored(remote) if self._world.envoys_call_services else ()
            for locality, name, network in sorted({*mirrored, *entries}):
                for ip, port in _addresses(gateways.get(network, ())):
                    if peer := self._world.fabric.cluster_at(ip):
                        localities.setdefault(Endpoint(peer, name, f"{ip}:{port}"), locality)
        return localities


def _addresses(gateways):
    for spec in gateways:
        ports = [listener["port"] for listener in spec["listeners"] if listener["protocol"] == "HBONE"]
        yield from ((address["value"], port) for address in spec.get("addresses", ()) for port in ports)


def _mirrored(remote):
    """Yield the locality, the Service and the network of each mirrored Pod that Envoys call."""
    for part in remote.kinds["endpointslices"].objects.values():
        if all(port["name"] in dict(NO_PORT) for port in part["ports"]):
            continue
        name = part["metadata"]["labels"]["kubernetes.io/service-name"]
        for target in filter(None, (endpoint.get("targetRef") for endpoint in part["endpoints"])):
            if pod := remote.kinds["pods"].objects.get((target["namespace"], target["name"])):
                labels = pod["metadata"]["labels"]
                yield labels.get("topology.istio.io/locality", ""), name, labels.get(NETWORK, "")


def _of_entries(api):
    """Yield the same for the WorkloadEntries of global names."""
    entries = api.objects("WorkloadEntry").values()
    for owner in api.objects("ServiceEntry").values():
        selector = owner["spec"].get("workloadSelector", {}).get("labels")
        for entry in entries if selector else ():
            if selector.items() <= entry["metadata"]["labels"].items():
                spec = entry["spec"]
                yield spec.get("locality", ""), owner["spec"]["hosts"][0], spec.get("network", "")
