"""A cluster of the demo whose peerd is forked."""

import os
import signal

from peerd.demo.cluster import Cluster
from tests.support.fakes.recording_ztunnel import Ztunnel
from tests.support.rigs.forked import Forked
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import PATIENCE


class ForkedCluster(Cluster):
    """One `peerd serve` that reads a directory. With a *command*, that runs in place of the quicker fork."""

    def __init__(self, name, root, ca_dir, command=()):
        ports = dict(zip(("xds", "peer", "http", "plaintext", "gateway"), unused_ports(5), strict=True))
        (root / "manifests").mkdir(parents=True, exist_ok=True)
        super().__init__(name, root, ca_dir, ports, command)
        self.environment = {}

    def _started(self):
        if self._command:
            return super()._started()
        return Forked(["serve", *self.arguments()], self.log, os.environ | self.environment)

    async def serve(self, seconds=PATIENCE):
        """Start the process, and wait until it is ready."""
        await self.start()
        await self.until_ready(seconds)

    async def kill(self):
        os.killpg(self.pid, signal.SIGKILL)
        assert await self.stop() == -signal.SIGKILL

    def ztunnel(self):
        """Return a client that is not yet connected."""
        roots = (self.ca_dir / "root-cert.pem").read_bytes()
        return Ztunnel(self.name, f"127.0.0.1:{self.ports['xds']}", roots, self.token)
