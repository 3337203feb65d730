"""Loads the samples that releases wrote, and runs a peerd on them.

A folder has the name of the commit that wrote it. The samples beside this file come from commit 2cf9844.
We keep the oldest sample of each stored shape, and all that the last release stores. Never edit a sample,
and never write it again with newer code. Their keys and tokens were made for them, and protect nothing.
"""

import asyncio
import shutil
from pathlib import Path

from peerd.app.parts import Parts, SystemNetwork
from peerd.app.peerd import Peerd
from peerd.inventories.choose import choose_inventories
from peerd.model.address import ip_text
from peerd.sources.directory import DirectorySource
from tests.support.rigs.peerds import Cluster
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import PATIENCE

HERE = Path(__file__).parent
V0_2 = HERE / "e8cff3d2"
V0_3 = HERE / "31d59e47"
V0_4 = HERE / "e6ece763"
V0_5 = HERE / "2061d1de"
V0_6 = HERE / "106a1e52"
V0_7 = HERE / "eb334267"
V0_8 = HERE / "206d294b"
V0_9 = HERE / "1beea571"
V0_10 = HERE / "07be867e"
V0_12 = HERE / "83b445df"


class _NoPeers(SystemNetwork):
    """The samples contain ports that may belong to other programs now, so nothing is sent to them."""

    def connect(self, _host, _port, tls):
        return super().connect("127.0.0.1", unused_ports(1)[0], tls)

    def probe(self, _tls):
        return self

    async def handshake(self, _ip, _port, **_):
        """The peer's gateway answers, so its restored endpoints get calls."""
        return ("spiffe://cluster.local/ns/istio-system/sa/istio-eastwest",)

    async def knock(self, *_, **_options):
        """No other probe ends, so none has a result."""
        await asyncio.Event().wait()

    count_syns = enter = knock

    def close(self):
        """It keeps no connection."""


class Restored(Cluster):
    """The cluster east on a copy of a released state directory. No peer or inventory is reachable."""

    def __init__(self, sample, root, certificates, **settings):
        super().__init__("east", root, certificates, probe_failover=True, **settings)
        self.delete("system")
        for manifest in (sample / "manifests").iterdir():
            self.write(manifest.stem, manifest.read_text().replace("PEER_PORT", str(unused_ports(1)[0])))
        self.state.mkdir(mode=0o700)
        for file in sample.iterdir():
            if file.is_file() and not file.suffix:
                shutil.copy(file, self.state)
        if (sample / "inventories").exists():
            away = f"http://127.0.0.1:{unused_ports(1)[0]}/"
            (root / "inventories").write_text(f"vms: {{source: '{away}', namespaces: {{shop: [legacy]}}}}")
            self.settings["inventories"] = str(root / "inventories")

    async def start(self):
        config = self.config()
        source, inventories = DirectorySource(self.manifests), choose_inventories(config)
        self.peerd = Peerd(config, Parts(source, network=_NoPeers(), inventories=inventories))
        self.bound = await self.peerd.start()
        async with asyncio.timeout(PATIENCE):
            await self.peerd.ready()


SETTINGS = {
    "linking": "automatic",
    "linking_expire_after": "36500d",
    "gateway_addr": "127.0.0.1:0",
    "heartbeat_seconds": 1,
}
"""The settings with which the state directory of e8cff3d2 was written."""


def served(ztunnel):
    """Return what a ztunnel needs to call each global name: its addresses, identities and clusters."""
    return {
        name: {
            "addresses": sorted(ip_text(each.address) for each in service.addresses),
            "identities": sorted(service.subject_alt_names),
            "clusters": sorted(
                {
                    workload.cluster_id
                    for workload in ztunnel.workloads.values()
                    if any(each.service == name for each in workload.services)
                }
            ),
        }
        for name, service in ztunnel.services.items()
        if name.endswith(".mesh.internal")
    }


def contains(now, released):
    """Return whether *now* has every field of *released* with the same value. It may have more fields."""
    if isinstance(released, dict):
        return all(key in now and contains(now[key], value) for key, value in released.items())
    if isinstance(released, list):
        return len(now) == len(released) and all(map(contains, now, released, strict=True))
    return now == released
