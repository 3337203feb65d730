"""Three clusters get a new root under traffic, by the commands of docs/platform/certificates.md."""

import asyncio
import base64
import os
import sys
import time
from contextlib import AsyncExitStack
from pathlib import Path

import msgspec
import pytest
from aiohttp import web

from peerd.identity import ca_create, pem
from peerd.identity.ca_bundle import CACERTS
from peerd.identity.holders import Holders
from peerd.model.federation import PeerState
from peerd.observe.mesh import mesh
from peerd.transport.tls import public_key_sha256
from tests.support.apiserver import kubeconfig
from tests.support.fakes.http_server import serving
from tests.support.fakes.kubelet import Kubelet, peerd_pod
from tests.support.fakes.running_istio import secret
from tests.support.rigs.documented import commands, run_in_bash
from tests.support.rigs.peerds import Cluster
from tests.support.rigs.ports import unused_ports
from tests.support.rigs.rotating import Workload, traffic
from tests.support.waiting import until

DAY = 86_400.0
ADD, SIGN, REMOVE = commands("docs/platform/certificates.md", "Rotate certificates")


def in_north(step):
    """Return the same step for the cluster whose peerd reads a folder."""
    return step.splitlines()[-1].replace("--clusters", "certs/north --contexts") + "\n"


class Mesh:
    """Three linked clusters. Operators have contexts for east and west, but none for north.

    peerd assumes that workloads use a certificate for `lifetime` seconds. Once all workloads have
    renewed their certificates, a test sets `lifetime` to 0 instead of waiting for a day.
    """

    def __init__(self, directory):
        self.directory = directory
        self.lifetime = DAY
        root = ca_create.make_root("test", time.time())
        ca_create.write_new(directory / "certs", ca_create.root_files(root))
        self.clusters: dict[str, Cluster] = {}
        for name, port in zip(("east", "west", "north"), unused_ports(3), strict=True):
            ca_directory = directory / "certs" / name
            ca_create.write_new(ca_directory, ca_create.make_cluster_ca(root, name, time.time()))
            self.clusters[name] = Cluster(name, directory / name, directory / "certs", port)
        self.workloads: dict[str, Workload] = {}

    async def start(self):
        for name, cluster in self.clusters.items():
            for other in self.clusters.values():
                if other is not cluster:
                    cluster.link(other.name, other.peer_port)
            await cluster.start()
            roots = Path(cluster.config().ca_dir) / "root-cert.pem"
            self.workloads[name] = Workload(
                name, cluster.bound["--xds-addr"], roots.read_bytes, cluster._token, cluster.root / "workload"
            )
        await self.connected()

    async def connected(self):
        for name, cluster in self.clusters.items():
            for other in self.clusters.keys() - {name}:
                await cluster.until_peer(other, lambda row: row.status.state is PeerState.LIVE)

    async def connected_under_new_cas(self):
        """Wait until east and west have replaced the links that ended with the old root."""
        for other in self.clusters:
            (ca,) = pem.read_certificates((self.directory / "certs" / other / "ca-cert.pem").read_bytes())

            def is_new(row, key=public_key_sha256(ca)):  # noqa: B008
                return row.status.state is PeerState.LIVE and row.traffic.issuer == key

            for name in {"east", "west"} - {other}:
                await self.clusters[name].until_peer(other, is_new)

    async def run(self, text, code=0):
        """Run the shell commands in *text*, and return their output."""
        environment = os.environ | {
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "KUBECONFIG": str(self.directory / "kubeconfig"),
        }
        script = text.replace("rotate ", "rotate --yes ")
        done = await asyncio.to_thread(run_in_bash, script, self.directory, environment)
        assert done.returncode == code, done.stdout
        return done.stdout

    async def knows(self, what=lambda _trusts: True):
        """Wait until east and west know the lifetime of certificates, and *what* is true."""
        await until(lambda: all(self._knows(name, what) for name in ("east", "west")))

    def _knows(self, name, what):
        trusts = {each.cluster: each.trust for each in mesh(self.clusters[name].peerd.snapshot())}
        return all(trust and trust.lifetime == self.lifetime for trust in trusts.values()) and what(trusts)

    async def a_day_passes(self):
        """Renew the certificate of each workload, under the present CA and with the present roots."""
        for name, workload in self.workloads.items():
            files = self.directory / "certs" / name
            wanted = [pem.read_certificates((files / each).read_bytes()) for each in CA_FILES]
            async with asyncio.timeout(60):
                while True:
                    issued = await workload.renew()
                    _, *above = pem.read_certificates(issued.chain.encode())
                    if [tuple(above), pem.read_certificates(issued.roots.encode())] == wanted:
                        break
                    await asyncio.sleep(0.1)
        self.lifetime = 0.0
        await self.knows()

    async def another_day_begins(self):
        """Set `lifetime` back to a day, so that the present certificates count as in use."""
        self.lifetime = DAY
        await self.knows()


CA_FILES = ("ca-cert.pem", "root-cert.pem")


@pytest.fixture
async def three(tmp_path, monkeypatch):
    clusters = Mesh(tmp_path)
    monkeypatch.setattr(Holders, "lifetime", lambda _self, _now: clusters.lifetime)
    async with AsyncExitStack() as stack:
        for cluster in clusters.clusters.values():
            stack.push_async_callback(cluster.close)
        await clusters.start()
        url = await stack.enter_async_context(api_servers(clusters.clusters))
        contexts = {name: ({"server": f"{url}/{name}"}, {"token": "unused"}) for name in ("east", "west")}
        kubeconfig.write(tmp_path / "kubeconfig", contexts)
        yield clusters


def api_servers(clusters):
    """Imitate API servers that list one peerd Pod, forward its port, and show its CA's folder as a Secret.

    Each cluster has its own URL path. Real API servers would take twenty times the processor time.
    """

    async def pods(request):
        pod = peerd_pod(f"{request.match_info['cluster']}-0", "node")
        return web.json_response({"kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": [pod]})

    async def forward(request):
        cluster = clusters[request.match_info["cluster"]]
        pod = f"{request.match_info['namespace']}/{request.match_info['pod']}"
        port = int(cluster.bound["--http-addr"].rpartition(":")[2])
        return await Kubelet(None, {(pod, 15014): port}).forward(request)

    async def cacerts(request):
        folder = Path(clusters[request.match_info["cluster"]].config().ca_dir)
        if request.method == "PATCH" and "dryRun" not in request.query:
            for name, text in (await request.json())["data"].items():
                ca_create.replace(folder / name, base64.b64decode(text))
        files = {name: (folder / name).read_bytes() for name in CACERTS}
        return web.json_response(secret("cacerts", files, resourceVersion="1"))

    async def nothing(_request):
        return web.json_response({"metadata": {}, "items": []})

    path = "/{cluster}/api/v1/namespaces/{namespace}/pods/{pod}/portforward"
    return serving(
        {
            "/{cluster}/api/v1/pods": pods,
            path: forward,
            "/{cluster}/api/v1/namespaces/istio-system/secrets/cacerts": cacerts,
            "/{cluster}/apis/apps/v1/namespaces/{namespace}/deployments": nothing,
        }
    )


async def test_a_new_root_cuts_nobody_off(three):
    """A step is refused if it would cut a cluster off. The message names each cluster and its problem."""
    north, workloads = three.clusters["north"], three.workloads
    old_issuer = north.peerd.federation.info.trust.issuer
    async with traffic(workloads):
        make_root, add_root = ADD.splitlines(keepends=True)
        await three.run(make_root + in_north(ADD))
        await three.knows(lambda trusts: len(trusts["north"].roots) == 2)
        output = await three.run(in_north(SIGN), code=1)
        assert "east: does not trust the root" in output
        assert "west: does not trust the root" in output
        assert "north: its workloads may not have the root" in output
        await three.run(add_root)
        await three.a_day_passes()

        await north.stop()
        output = await three.run(SIGN, code=1)
        assert "north: unknown since 20" in output
        assert "east: " not in output
        await north.start()
        ask = msgspec.structs.replace(workloads["north"]._applicant, ca=north.bound["--xds-addr"])
        workloads["north"]._applicant = ask
        await three.connected()
        await three.run(SIGN + in_north(SIGN))
        await three.knows(lambda trusts: all(each.issuer != old_issuer for each in trusts.values()))

        await three.another_day_begins()
        output = await three.run(REMOVE, code=1)
        for name in workloads:
            assert f"{name}: its workloads may have certificates under the root" in output
        await three.a_day_passes()
        await three.run(REMOVE)
        await three.connected_under_new_cas()
        await three.run(in_north(REMOVE))
        await three.a_day_passes()
        for workload in workloads.values():
            await workload.until_answered(4)

    assert [each.failures for each in workloads.values()] == [[], [], []]
    for cluster in three.clusters.values():
        assert len(cluster.peerd.identity.trust().roots) == 1
        await cluster.stop()  # so that all peers reconnect with only the new root
    for cluster in three.clusters.values():
        await cluster.start()
    await three.connected()
