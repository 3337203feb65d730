"""One cluster of the demo: a directory of manifests and a `peerd serve` process of its own."""

import asyncio
import contextlib
import fcntl
import json
import os
import signal
import socket
import ssl
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from random import SystemRandom
from typing import Any

import aiohttp

from peerd.demo.show import DemoError
from peerd.identity import ca_create, local_tokens

STOP_SECONDS = 12.0
_ZTUNNEL_UIDS = {
    "east": "e0000000-0000-4000-8000-000000000001",
    "west": "a0000000-0000-4000-8000-000000000001",
}
"""These uids must match those in manifests/*/ztunnel.yaml."""


class Cluster:
    """One cluster's directory, and its process.

    Args:
        root: the cluster's own directory, which contains `manifests`.
        ports: `xds`, `peer`, `http`, `plaintext`, `gateway`, and the gateway's `health` and `stats`.
        command: the command that runs instead of `peerd serve`.
    """

    def __init__(
        self, name: str, root: Path, ca_dir: Path, ports: dict[str, int], command: Sequence[str]
    ) -> None:
        self.name = name
        self.root = root
        self.ca_dir = ca_dir
        self.ports = ports
        self._command = command
        self._process: subprocess.Popen[bytes] | None = None
        self._issuer = local_tokens.make_issuer()
        ca_create.write_new(root / "tokens", local_tokens.issuer_files(self._issuer))

    @property
    def manifests(self) -> Path:
        return self.root / "manifests"

    @property
    def log(self) -> Path:
        return self.root / "peerd.log"

    @property
    def pid(self) -> int:
        """Return the process id, or 0 while the process is stopped."""
        return self._process.pid if self._process is not None else 0

    def token(self) -> str:
        """Return a token that is bound to the Pod of the ztunnel on the first node."""
        return local_tokens.service_account_token(
            self._issuer,
            "istio-system",
            "ztunnel",
            time.time(),
            pod_name="ztunnel-1",
            pod_uid=_ZTUNNEL_UIDS.get(self.name, ""),
        )

    def operator_token(self) -> str:
        """Return a token for debug views."""
        return self.account_token("default")

    def account_token(self, account: str) -> str:
        return local_tokens.service_account_token(self._issuer, "istio-system", account, time.time())

    def arguments(self) -> list[str]:
        return [
            f"--source=dir:{self.manifests}",
            f"--cluster-id={self.name}",
            "--trust-domain=cluster.local",
            "--system-namespace=istio-system",
            f"--xds-addr=127.0.0.1:{self.ports['xds']}",
            f"--peer-addr=127.0.0.1:{self.ports['peer']}",
            f"--http-addr=127.0.0.1:{self.ports['http']}",
            f"--gateway-addr=127.0.0.1:{self.ports['gateway']}",
            f"--insecure-plaintext-addr=127.0.0.1:{self.ports['plaintext']}",
            f"--ca-dir={self.ca_dir}",
            f"--state-dir={self.root / 'state'}",
            f"--jwks-file={self.root / 'tokens' / 'jwks.json'}",
            f"--token-issuer={local_tokens.ISSUER}",
            "--log-format=json",
        ]

    async def start(self) -> None:
        self._process = self._started()

    def _started(self) -> subprocess.Popen[bytes]:
        try:
            return spawn([*self._command, *self.arguments()], self.log)
        except OSError as error:
            raise DemoError(f"{self.name}: cannot start {self._command[0]}: {error.strerror}") from error

    async def stop(self, sent: signal.Signals = signal.SIGTERM) -> int:
        """Send a signal, wait, and return the exit code. A process that does not stop in time is killed."""
        process, self._process = self._process, None
        if process is None:
            return 0
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, sent)
        try:
            async with asyncio.timeout(STOP_SECONDS):
                return await asyncio.to_thread(process.wait)
        except TimeoutError:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            await asyncio.to_thread(process.wait)
            raise DemoError(f"{self.name}: did not stop within {STOP_SECONDS:.0f} s of {sent.name}") from None

    async def until_ready(self, seconds: float) -> None:
        reason = "nothing listens"
        try:
            async with asyncio.timeout(seconds):
                while True:
                    self.check_running()
                    with contextlib.suppress(OSError):
                        status, body = await self._get("/ready", "")
                        if status == 200:
                            return
                        reason = body.decode("utf-8", "replace").strip()
                    await asyncio.sleep(0.02)
        except TimeoutError:
            raise DemoError(
                f"{self.name}: not ready within {seconds:.0f} s: {reason}{last_words(self.log)}"
            ) from None

    def check_running(self) -> None:
        """Raise DemoError if the process has ended by itself."""
        if self._process is not None and self._process.poll() is not None:
            raise DemoError(
                f"{self.name}: peerd serve ended with code {self._process.returncode}{last_words(self.log)}"
            )

    async def check_certificate(self, roots: bytes) -> None:
        """Verify the xDS port's TLS certificate against *roots*, so that a wrong CA gives a clear error."""
        # Python's default context is stricter than real clients are.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.load_verify_locations(cadata=roots.decode("ascii"))
        try:
            _, writer = await asyncio.open_connection("127.0.0.1", self.ports["xds"], ssl=context)
        except ssl.SSLCertVerificationError as error:
            raise DemoError(
                f"{self.name}: wrong CA: its certificate is not from the demo's root "
                f"({error.verify_message}); look at its --ca-dir"
            ) from error
        except OSError as error:
            raise DemoError(f"{self.name}: no TLS on its xDS port: {error}") from error
        writer.close()
        with contextlib.suppress(OSError):
            await writer.wait_closed()

    async def debug(self, view: str) -> Any:
        try:
            status, body = await self._get(f"/debug/{view}", self.operator_token())
        except OSError as error:
            raise DemoError(f"{self.name}: /debug/{view} cannot be read: {error}") from error
        if status != 200:
            text = body.decode("utf-8", "replace").strip()
            raise DemoError(f"{self.name}: /debug/{view} answered {status}: {text}")
        return json.loads(body)

    async def answers(self, port: int, path: str) -> bool:
        try:
            return (await self._get(path, "", port))[0] == 200
        except OSError:
            return False

    async def _get(self, path: str, token: str, port: int = 0) -> tuple[int, bytes]:
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        address = f"http://127.0.0.1:{port or self.ports['http']}{path}"
        try:
            async with (
                aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=10), headers=headers) as session,
                session.get(address) as response,
            ):
                return response.status, await response.read()
        except (aiohttp.ClientError, TimeoutError) as error:
            raise OSError(f"no answer to {path}: {str(error) or 'timeout'}") from error


def spawn(command: Sequence[str], log: Path) -> subprocess.Popen[bytes]:
    """Start a process that can outlive the demo, as --keep needs. asyncio would kill it with its loop."""
    with log.open("ab") as file:
        fcntl.flock(file, fcntl.LOCK_SH)  # the process and its children inherit it, for wait.py
        return subprocess.Popen(  # noqa: S603 (our own command, or the user's)
            command,
            stdin=subprocess.DEVNULL,
            stdout=file,
            stderr=file,
            start_new_session=True,  # the demo handles Ctrl-C
            env={**os.environ, "PYTHONUNBUFFERED": "1"},
        )


def last_words(log: Path) -> str:
    with contextlib.suppress(OSError):
        lines = log.read_text("utf-8", "replace").splitlines()[-3:]
        if lines:
            return "; its log ends with:\n  " + "\n  ".join(line[:300] for line in lines)
    return ""


_RANGE = Path("/proc/sys/net/ipv4/ip_local_port_range")
_USUAL = 32_768


def first_ephemeral() -> int:
    """Return the lowest port that the OS may assign automatically to a connection or listener."""
    try:
        return int(_RANGE.read_text("ascii").split()[0])
    except OSError, ValueError, IndexError:  # not Linux
        return _USUAL


def is_free(port: int) -> bool:
    with socket.socket() as probe, contextlib.suppress(OSError):
        probe.bind(("127.0.0.1", port))
        return True
    return False


def reserve_ports(count: int) -> tuple[socket.socket, list[int]]:
    """Return a socket and *count* free ports. While the socket is open, no other demo chooses these ports.

    The ports are below the ephemeral range, because the OS could give an ephemeral port to another program
    before the demo uses it.
    """
    end, chance = first_ephemeral(), SystemRandom()
    while True:
        first = chance.randrange(end * 3 // 4, end - count, count + 1)
        guard = socket.socket()
        ports = list(range(first + 1, first + 1 + count))
        with contextlib.suppress(OSError):
            guard.bind(("127.0.0.1", first))
            if all(map(is_free, ports)):
                return guard, ports
        guard.close()
