"""`run FIRST END FILE`: sends the requests of these batches through real proxies, and writes the answers.

Run it in a network namespace of its own. Each cluster keeps one API server and one istiod for all batches.
"""

import asyncio
import json
import lzma
import subprocess
import sys
import time
from contextlib import AsyncExitStack
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml

from peerd.derive.commit import Commit
from peerd.derive.local.mesh import ONLY
from peerd.gateway.envoy_hop_xds import HopResources
from peerd.identity.pem import read_certificates
from peerd.model.address import ip_text
from peerd.model.gateway_config import CHOSEN_CLUSTERS, PAST_WAYPOINT, GatewayListener, ListenerKind
from peerd.model.hop import HopCallers
from peerd.model.subset_addresses import FIRST_SUBSET_PORT
from peerd.transport.tls import public_key_sha256
from tests.conformance.denials import proxies
from tests.conformance.denials.calls import Applications, Callers
from tests.conformance.denials.derived import OWN_GATEWAY, Derived
from tests.conformance.denials.judge import DENIED_TCP
from tests.conformance.denials.policies import PROXIES
from tests.conformance.denials.setups import AUTHORIZER_PORT, STRAIGHT, WAYS, Batch, owner_of
from tests.conformance.denials.subsets import address_of_v2
from tests.conformance.no_harm.stages import KINDS, QUIET_FLAGS
from tests.support.apiserver import ApiServer, crds, find
from tests.support.builders.identities import cluster_bundle, material, new_root
from tests.support.builders.link_kinds import OWNERS_CA
from tests.support.fakes.fault_proxy import FaultProxy
from tests.support.rigs.bare_istiod import ServedMirrors
from tests.support.rigs.bare_istiod.istiod import MESH
from tests.support.rigs.drafted import Stored
from tests.support.rigs.envoys import StaticEnvoy, all_rules
from tests.support.rigs.subsets import SUBSET_IPS
from tests.support.waiting import eventually

_NUMBERS = count()
_QUIET = 5  # looks at istiod's log, half a second apart


class RealCluster:
    """The programs that outlast a batch."""

    def __init__(self, site, folder, root):
        self.site, self.folder = site, folder / site.name
        self.ca = self.own_ca = cluster_bundle(root, site.name)
        self.applications = Applications(site.name)
        self.v2 = Applications(site.name)
        self._timeouts = count(100)

    async def start(self, stack, batch):
        self.folder.mkdir()
        address = batch.edge.selected(self.site, "authorizer")[0].address, AUTHORIZER_PORT
        stack.callback((await asyncio.start_server(self.applications.serve, *address)).close)
        pods = [setup.members[self.site][0].address for setup in batch.setups]
        config = proxies.ztunnels(pods, address, self._material("app"))
        await stack.enter_async_context(proxies.running(self.folder / "pods.json", config))
        if self.site == batch.west:
            address_v2 = address[0], AUTHORIZER_PORT + 1
            stack.callback((await asyncio.start_server(self.v2.serve, *address_v2)).close)
            pods = [address_of_v2(setup, self.site) for setup in batch.setups]
            config = proxies.ztunnels(pods, address_v2, self._material("app"))
            await stack.enter_async_context(proxies.running(self.folder / "v2.json", config))
        api = ApiServer(self.folder, find())
        stack.callback(api.stop)
        api.start()
        crds.install(
            api.admin,
            crds.wanted(api.binaries.crds, {*KINDS, ("security.istio.io", "RequestAuthentication")}),
        )
        self._stored = Stored(api)
        self._stored.show(self.site.base())
        # Through this proxy, the same jwksUri leads each istiod to its own cluster's keys.
        flags = QUIET_FLAGS | {
            "HTTP_PROXY": "http://{}:{}".format(*address),
            "GOGC": "400",
            "PILOT_ENABLE_METADATA_EXCHANGE": "false",  # upstream Envoy lacks that filter
            "PILOT_DEBOUNCE_AFTER": "500ms",
        }
        self._istiod = stack.enter_context(
            proxies.ConfiguringIstiod(
                api, self.folder, self.site.name, network=self.site.network, flags=flags
            )
        )

    def show(self, trees, mesh):
        """Replace all objects and settings, and wait until istiod has taken them."""
        timeout, istiod, sizes = next(self._timeouts), self._istiod, []
        self._stored.show(trees)
        text = yaml.safe_dump(MESH | mesh | {"connectTimeout": f"{timeout}s"})
        (self.folder / f"mesh-{self.site.name}.yaml").write_text(text)

        def is_quiet():
            if any(cluster["syncStatus"] != "synced" for cluster in istiod.debug("clusterz")):
                return False
            sizes.append(istiod.log.read_bytes().count(b"Push debounce stable"))
            return sizes[-_QUIET:] == sizes[-1:] * _QUIET

        eventually(lambda: istiod.connect_timeout() == timeout, "istiod has the mesh settings", pause=1)
        eventually(is_quiet, "istiod keeps pushing", pause=0.5)

    async def callers(self, stack, batch):
        """Start the waypoints and the ingress gateway."""
        defaults = batch.mesh[self.site].get("defaultConfig", {})
        for draft, kind, name in (
            (batch.around.lab, "waypoint", "waypoint"),
            (batch.edge, "waypoint", "waypoint"),
            (batch.edge, "router", "ingress"),
        ):
            for pod in draft.selected(self.site, name):
                config = await asyncio.to_thread(
                    self._istiod.bootstrap, kind, pod, self._material(name, draft.name), defaults, draft.name
                )
                await stack.enter_async_context(
                    proxies.running(self.folder / f"{draft.name}-{name}.pb", config)
                )
        (pod,) = batch.edge.selected(self.site, "ingress")
        callers = Callers(self.site, self.ca, self._istiod.ztunnel().values(), (pod.address, 8000))
        stack.push_async_callback(callers.close)
        return callers

    def _material(self, account, namespace="shop"):
        return material(self.ca, f"spiffe://cluster.local/ns/{namespace}/sa/{account}")


def _issuer(ca):
    return public_key_sha256(read_certificates(ca.intermediates_pem)[0])


async def _open_subset_addresses(stack, ca, address, derived):
    """Lead each address for subsets to its port, as kube-proxy would. Return the gateway's resources."""
    ports = sorted({route.port for routes in derived.subset_routes.values() for route in routes})
    for port in ports:
        relay = FaultProxy(f"{address}:{port}")
        await relay.start(f"{SUBSET_IPS}{port - FIRST_SUBSET_PORT + 1}", 15008)
        stack.push_async_callback(relay.stop)
    listeners = (GatewayListener("istio-system/eastwest", ListenerKind.SUBSETS, address, to) for to in ports)
    commit = Commit(
        0,
        hop_listeners=tuple((listener.name, listener) for listener in listeners),
        hop_targets=tuple(derived.hop_targets.items()),
        subset_callers=(("", HopCallers("cluster.local", (_issuer(ca),), are_named=True)),),
        subset_refusals=tuple(derived.subset_refusals.items()),
        subset_routes=tuple(derived.subset_routes.items()),
    )
    return list(HopResources(time, "istio-system", "peerd").changes(commit, ())) if ports else []


async def _start_gateway(stack, ca, address, derived):
    ways, folder = derived.gateway_clusters, Path(stack.enter_context(TemporaryDirectory()))
    places = {name: derived.gateway_endpoints[way.endpoints].places for name, way in ways.items()}
    gateway = StaticEnvoy(
        folder, {name: [ip_text(to.address) for at in places[name] for to in at.endpoints] for name in ways}
    )
    gateway.waypoints = {name for name, way in ways.items() if way.enters_waypoint}
    gateway.ca, gateway.block = ca, address.removesuffix(".1")
    every = (to for name in ways for at in places[name] for to in at.endpoints)
    gateway.groups = {ip_text(to.address): to.group for to in every if to.group}
    gateway.hop = await _open_subset_addresses(stack, ca, address, derived)
    (folder / "root-cert.pem").write_bytes(ca.roots_pem)
    chosen = (name for name in ways if name.startswith(CHOSEN_CLUSTERS))
    gateway.audiences = {name.removeprefix(CHOSEN_CLUSTERS): ways[name].audience for name in chosen}
    gateway.importers, egress = derived.importers.get(ONLY), derived.gateway_egress.get(ONLY)
    await stack.enter_async_context(gateway.running())
    past = [way for name, way in ways.items() if name.startswith(PAST_WAYPOINT)]
    await gateway.load_rules(
        all_rules((), gateway.importers, gateway.audiences, (), (), past_waypoints=past, egress=egress)
    )


async def _send(stack, cluster, batch, west):
    """Return each set-up's answers: the fields of an `Answer` for each question."""
    callers = await cluster.callers(stack, batch)

    async def send(setup):
        numbered = [(each, next(_NUMBERS)) for each in setup.questions()]
        return [(each, number, await callers.send(each, number)) for each, number in numbered]

    sent = await asyncio.gather(*map(send, batch.setups))
    await asyncio.sleep(0.5)  # a mirrored request or a line of the log may come after the answer
    denied = proxies.denied_connections(cluster.folder / "shop-waypoint.log")

    def complete(question, number, answer):
        in_v2 = number in west.v2.reached
        is_denied = answer[0] in {0, 503} and callers.connection_of(question) in denied
        return (
            *((DENIED_TCP, cluster.site.name) if is_denied else answer),
            in_v2 or number in west.applications.reached,
            in_v2,
        )

    return [[complete(*one) for one in each] for each in sent]


async def _ask(seed, east, west, mirrors):
    """Return the answers to one batch: at home, and by each way from east."""
    east.ca = west.ca if Batch(seed).around.link == OWNERS_CA else east.own_ca
    issuers = {each.site.name: _issuer(each.ca) for each in (east, west)}
    record = {}
    async with AsyncExitStack() as of_batch:
        for way in WAYS:
            batch = Batch(seed, way)
            derived = Derived(batch, issuers.get)
            mirrors.show(derived.east.mirrored)
            trees = {east: [*derived.trees(east.site), mirrors.secret()]}
            trees |= {} if record else {west: derived.trees(west.site)}
            await asyncio.gather(
                *(asyncio.to_thread(to.show, trees[to], batch.mesh[to.site]) for to in trees)
            )
            if not record:
                record["home"] = await _send(of_batch, west, batch, west)
            async with AsyncExitStack() as stack:
                await _start_gateway(stack, west.ca, west.site.gateway, derived.west)
                # A waypoint calls our Pods directly, and needs our gateway only for subsets.
                if (batch.around.is_drawn and way == STRAIGHT) or derived.east.subset_routes:
                    await _start_gateway(stack, east.ca, OWN_GATEWAY, derived.east)
                record[way] = {
                    "answers": await _send(stack, east, batch, west),
                    "open": derived.open_ways(batch.setups),
                    "problems": [*map(derived.problems, batch.setups)],
                }
    return record


async def main(seeds, output):
    records = {}
    for owner in dict.fromkeys(map(owner_of, seeds)):
        batches = [Batch(seed) for seed in seeds if owner_of(seed) == owner]
        async with AsyncExitStack() as stack:
            folder, root = Path(stack.enter_context(TemporaryDirectory())), new_root()
            mirrors = stack.enter_context(ServedMirrors({}))
            clusters = [RealCluster(site, folder, root) for site in batches[0].sites]
            for cluster in clusters:
                await cluster.start(stack, batches[0])
            for batch in batches:
                records[batch.seed] = await _ask(batch.seed, *clusters, mirrors)
                output.write_bytes(lzma.compress(json.dumps(records).encode()))


if __name__ == "__main__":
    assert not subprocess.check_output(["ip", "route"]), "run this in a network namespace of its own"
    subprocess.run(["ip", "address", "add", PROXIES, "dev", "lo"], check=True)
    for block in ("10.0.0.0/12", "198.51.101.0/24", f"{SUBSET_IPS}0/24"):
        subprocess.run(["ip", "route", "add", "local", block, "dev", "lo", "src", PROXIES], check=True)
    asyncio.run(main(range(int(sys.argv[1]), int(sys.argv[2])), Path(sys.argv[3])))
