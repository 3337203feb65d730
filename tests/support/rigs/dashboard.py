"""peerd's HTTP server and pages over derived clusters. A test sets the state of the peer west."""

from functools import partial

from msgspec.structs import replace

from peerd import __version__
from peerd.identity.debug_access import DebugAccess
from peerd.model.changes import IstiodChange, MirrorSyncChange
from peerd.model.federation import Freshness, PeerState
from peerd.model.kube.meta import ObjectKey
from peerd.model.mirror_secret import MirrorsView, MirrorView
from peerd.model.mode import RunMode
from peerd.model.routing import Health, Probed
from peerd.observe.http import HttpServer
from peerd.observe.page.history import History
from peerd.observe.page.pages import Pages
from peerd.status.gateway_conditions import Path, PathFacts
from tests.support.builders.page_facts import NOW, peer, snapshot, stream
from tests.support.oracles.through_istiod import SAFE
from tests.support.rigs.addon import BY_RULE, IN_MESH
from tests.support.rigs.clusters import namespace, pod
from tests.support.rigs.explained import store_of
from tests.support.rigs.routing import ADDRESSES, Mesh, reviews

WEST, NORTH = ObjectKey("istio-system", "west"), ObjectKey("istio-system", "north")
_HEALTH = {Path.UNREACHABLE: Health.FAILING, Path.RECOVERING: Health.RECOVERING, Path.LOSSY: Health.LOSSY}
_FRESHNESS = {PeerState.STALE: Freshness.STALE, PeerState.EXPIRED: Freshness.EXPIRED}


class Dashboard:
    """East, west and north serve `reviews`, with the label istio.io/global. `url` has the pages of east."""

    def __init__(self, mode=RunMode.ADDON, **settings):
        ztunnel = pod("ztunnel-1", "ztunnel", "10.1.9.1", namespace="istio-system", ambient=False, node="n")
        own = [namespace("shop", IN_MESH), IstiodChange(SAFE), ztunnel, *reviews("east", BY_RULE)]
        self.mesh = Mesh(own, objects=partial(reviews, labels=BY_RULE), mode=mode, **settings)
        self.names = self.mesh.east.world.served_names
        self.history = History(self, "east", self.names)
        streams = [stream(f"peerd-{name}.istio-system", kind="peer", cluster=name) for name in ADDRESSES]
        streams += [stream(node="n")] if not mode.has_istiod else []
        self.snapshot = snapshot(mode=mode, network="east", streams=tuple(streams), **settings)
        self.put_west()
        if mode.has_istiod:
            self.let_istiod_read("west", "north")

    def time(self):
        return NOW

    def put_west(self, state=PeerState.LIVE, path=Path.REACHED, error=""):
        """Derivation learns of failed probes and heartbeats too, so calls move as they would."""
        mesh, west = self.mesh, self._peer(WEST, state, error)
        mesh.east.pull("west", mesh.peers["west"], _FRESHNESS.get(state, Freshness.FRESH))
        if path is Path.WORKLOADS_UNREACHABLE:
            mesh.results("west", Probed(services={"shop/reviews": Health.FAILING}))
        else:
            mesh.probed("west", _HEALTH.get(path, Health.GOOD))
        self.change(peers=(west, self._peer(NORTH)), paths={WEST: path, NORTH: Path.REACHED})
        self.history = History(self, "east", self.names)
        self.history.peer_changed(WEST, west, self.snapshot)

    def let_istiod_read(self, *clusters):
        self.mesh.east.apply([MirrorSyncChange(dict.fromkeys(clusters, True))])
        mirrors = (MirrorView(key.name, (str(key),), taken=key.name in clusters) for key in (WEST, NORTH))
        self.change(mirrors=MirrorsView("peerd-mirrors", istiods=1, mirrors=tuple(mirrors)))

    def change(self, **facts):
        self.snapshot = replace(self.snapshot, **facts)

    def _peer(self, key, *state):
        info = replace(self.mesh.peers[key.name].info, version=__version__)
        linked = peer(key.name, *state, services=1, info=info)
        return replace(linked, key=key, remote=replace(linked.remote, addresses=(ADDRESSES[key.name],)))

    async def _page(self, query):
        east, paths = self.mesh.east, self.snapshot.paths
        pods = east.world.inputs.pods.values
        pages = Pages(store_of(east), self.names, self.history, pods, lambda key: PathFacts(paths[key]))
        return await pages.answer(
            replace(self.snapshot, diagnostics=tuple(east.diagnostics.values())), query, None
        )

    async def __aenter__(self):
        access = DebugAccess(None, None, loopback=True)
        self._server = HttpServer(
            "127.0.0.1", 0, ready=str, metrics=None, page=self._page, views={}, authorise=access
        )
        self.url = f"http://{await self._server.start()}"
        return self

    async def __aexit__(self, *_):
        await self._server.close()
