"""The steps of the demo. Each waits until its result shows, or fails and says why."""

import asyncio
import contextlib
import signal
import socket
import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from peerd.demo import application
from peerd.demo.application import GLOBAL_HOST, HOST, NAMESPACE, SERVICE
from peerd.demo.calls import PER_ROUND, Calls
from peerd.demo.cluster import Cluster, reserve_ports
from peerd.demo.show import FAILED, DemoError, Show
from peerd.demo.traffic import Traffic
from peerd.demo.ztunnel import Ztunnel
from peerd.identity import ca_create
from peerd.probes.checks import STABLE_SECONDS


class Story:
    """One run of the demo in *root*, an empty directory.

    Args:
        command: the command that runs as `peerd serve`.
        patience: the time limit of a step, in seconds.
    """

    def __init__(self, root: Path, command: Sequence[str], show: Show, patience: float) -> None:
        self._root = root
        self._command = command
        self._show = show
        self._patience = patience
        self._roots = b""
        self._clusters: dict[str, Cluster] = {}
        self._ztunnel: Ztunnel | None = None
        self._traffic = Traffic()
        # While this socket is open, no other demo chooses our ports.
        self._port_guard: socket.socket | None = None

    @property
    def clusters(self) -> list[Cluster]:
        return list(self._clusters.values())

    @property
    def pids(self) -> list[int]:
        return [*self._traffic.pids, *(cluster.pid for cluster in self.clusters)]

    @property
    def missing(self) -> str:
        """Why this machine can make no calls; empty if it can."""
        return self._traffic.missing

    async def tell(self) -> None:
        """Run all steps that this machine allows. Raises DemoError at the first one that fails."""
        await self._clusters_link()
        if self.missing:
            return
        east = self._clusters["east"]
        self._ztunnel = Ztunnel("east", f"127.0.0.1:{east.ports['xds']}", self._roots, east.token)
        await self._ztunnel.connect(self._patience)
        calls = Calls(self._ztunnel, east.ca_dir, "east-net", HOST)
        await self._calls_stay_local(calls)
        await self._label_shares(calls)
        await self._global_name_reaches_west(Calls(self._ztunnel, east.ca_dir, "east-net", GLOBAL_HOST))
        await self._west_dies(calls)
        await self._west_returns(calls)

    async def close(self, *, keep: bool) -> None:
        if self._ztunnel is not None:
            await self._ztunnel.close()
        if not keep:
            await self._traffic.close()
            for cluster in self.clusters:
                with contextlib.suppress(DemoError):
                    await cluster.stop()
        if self._port_guard is not None:
            self._port_guard.close()

    def _make(self) -> None:
        now = time.time()
        root = ca_create.make_root("peerd demo", now)
        ca_create.write_new(self._root / "certs", ca_create.root_files(root))
        self._roots = (self._root / "certs" / ca_create.ROOT_FILES[0]).read_bytes()
        names = ("xds", "peer", "http", "plaintext", "gateway", "hbone", "health", "stats")
        self._port_guard, ports = reserve_ports(2 * len(names))
        free = iter(ports)
        given = {cluster: {name: next(free) for name in names} for cluster in ("east", "west")}
        in_manifests = {
            f"{name}_{port}": own[port] for name, own in given.items() for port in ("peer", "hbone")
        }
        for name, own in given.items():
            ca_dir = self._root / "certs" / name
            ca_create.write_new(ca_dir, ca_create.make_cluster_ca(root, name, now))
            home = self._root / name
            application.write_manifests(name, home / "manifests", in_manifests, self._traffic.addresses(name))
            application.label(home / "manifests", is_global=False)
            self._clusters[name] = Cluster(name, home, ca_dir, own, self._command)

    async def _clusters_link(self) -> None:
        self._show.step("Two clusters start and link")
        self._make()
        started = time.monotonic()
        for cluster in self.clusters:
            await cluster.start()
        for cluster in self.clusters:
            await cluster.until_ready(self._patience)
            await cluster.check_certificate(self._roots)
        await self._until_linked("east", "west")
        await self._until_linked("west", "east")
        self._show.done("the peerds of east and west talk over mutual TLS", time.monotonic() - started)
        self._show.note("neither reads the other's Pods: they exchange a summary of shared Services")
        if not self.missing:
            started = time.monotonic()
            for cluster in self.clusters:
                self._traffic.start(cluster)
            for cluster in self.clusters:
                await self._traffic.until_ready(cluster, self._patience)
            self._show.done("their gateways and Pods are ready", time.monotonic() - started)

    async def _calls_stay_local(self, calls: Calls) -> None:
        self._show.step(f"A Pod in east calls {HOST}")
        self._show.note("this Service has two Pods in east, and one in west")
        self._show.note(f"a line shows who answered {PER_ROUND} calls; a new one comes when that changes")
        await self._call_until(calls, {"east"})
        self._show.done("it is not shared yet, so the calls stay in east")

    async def _label_shares(self, calls: Calls) -> None:
        self._show.step("One label shares the Service")
        self._show.note("the demo edits both manifests; in your clusters, you would run:")
        self._show.command(f"kubectl label service {SERVICE} --namespace {NAMESPACE} istio.io/global=true")
        for cluster in self.clusters:
            application.label(cluster.manifests, is_global=True)
        await self._call_until(calls, {"east", "west"})
        self._show.done("the same name now reaches the Pods of both clusters")

    async def _global_name_reaches_west(self, calls: Calls) -> None:
        self._show.step(f"The Pod calls a global name, {GLOBAL_HOST}")
        self._show.note("only west has this Service; east has no copy of it")
        self._show.note("in your clusters, the label solo.io/service-scope=global adds such a name")
        await self._call_until(calls, {"west"})
        self._show.done("east's peerd learnt the name from west, and sent it to ztunnel over xDS")

    async def _west_dies(self, calls: Calls) -> None:
        self._show.step("West dies: its peerd, its Pods and its gateway")
        self._show.note(f"the Pod calls {HOST} again")
        await self._clusters["west"].stop(signal.SIGKILL)  # first, so that it cannot warn east
        self._traffic.stop("west")
        died = time.monotonic()
        failed = await self._call_until(calls, {"east"})
        self._show.done(f"east's peerd noticed it, and moved all calls after {calls.moved_at() - died:.1f} s")
        self._show.note(f"calls that failed until then: {failed}; the caller never retries")

    async def _west_returns(self, calls: Calls) -> None:
        self._show.step("West returns")
        self._show.note(
            f"it gets calls only after it has answered east's probes for {STABLE_SECONDS[0]:.0f} s"
        )
        west = self._clusters["west"]
        await self._traffic.until_stopped("west")
        await west.start()
        await west.until_ready(self._patience)
        self._traffic.start(west)
        await self._traffic.until_ready(west, self._patience)
        await self._call_until(calls, {"east", "west"}, extra_seconds=max(STABLE_SECONDS))
        self._show.done("the calls reach both clusters again")

    async def _call_until(self, calls: Calls, wanted: set[str], extra_seconds: float = 0) -> int:
        """Call until exactly the *wanted* clusters answer, with equal counts in two rounds and no failure.

        Return how many calls failed before that.
        """
        started, patience = time.monotonic(), self._patience + extra_seconds
        failed = 0
        shown: Counter[str] = Counter()
        while (seconds := time.monotonic() - started) < patience or shown.keys() == wanted:
            self._check_running()
            counts = await calls.round()
            failed += counts[FAILED]
            if counts != shown:
                shown = counts
                self._show.calls(seconds, counts)
            elif counts.keys() == wanted:
                return failed
        last = ", ".join(f"{name} {count}" for name, count in sorted(shown.items()))
        error = f": {calls.last_error}" if shown[FAILED] else ""
        raise DemoError(
            f"east: {' and '.join(sorted(wanted))} should answer all calls to {calls.host}, "
            f"but after {patience:.0f} s the counts are {last}{error}"
        )

    def _check_running(self) -> None:
        for cluster in self.clusters:
            cluster.check_running()

    async def _until_linked(self, name: str, other: str) -> None:
        """Poll /debug/peers of cluster *name* until it is in sync with *other*."""
        last: dict[str, Any] = {}
        try:
            async with asyncio.timeout(self._patience):
                while True:
                    self._check_running()
                    for peer in await self._clusters[name].debug("peers"):
                        if peer["gateway"] == f"istio-system/istio-remote-peer-{other}":
                            last = peer
                    if last and last["state"] == "live":
                        return
                    await asyncio.sleep(0.05)
        except TimeoutError:
            if not last:
                raise DemoError(f"{name}: does not know a peer {other}") from None
            reason = last["reason"] or "no reason is known"
            raise DemoError(
                f"{name}: its peer {other} is not in sync after {self._patience:.0f} s: "
                f"{last['state']} since {last['since']}: {reason}"
            ) from None
