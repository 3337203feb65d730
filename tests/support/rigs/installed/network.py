"""Networks of test clusters: Linux namespaces for nodes and Pods, with relays and DNS servers.

A cluster is one node, with a bridge for its Pods. The `Internet` connects the nodes. The test process stays
outside these namespaces; a `Place` is a thread inside one.
"""

import asyncio
import ctypes
import itertools
import os
import shutil
import socket
import subprocess
import threading
from collections.abc import Callable, Coroutine, Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.support.fakes.balancer import copy
from tests.support.waiting import cancel

SERVICES = "10.96.0.0/12"
DNS = "10.96.0.10"
API = "10.96.0.1"
_NETWORK = 0x40000000  # CLONE_NEWNET
_names = (f"peerd-{os.getpid()}-{number}" for number in itertools.count())

Address = tuple[str, int]


def missing() -> str:
    """Return why network namespaces cannot be made here, or "" if they can."""
    for tool in ("ip", "iptables", "nsenter", "unshare", "setpriv", "mount"):
        if shutil.which(tool) is None:
            return f"there is no command `{tool}`"
    try:
        name = next(_names)
        ip("netns", "add", name)
        ip("netns", "del", name)
        subprocess.run(["unshare", "--mount", "true"], check=True, capture_output=True)
    except subprocess.CalledProcessError as error:
        return f"namespaces cannot be made: {error.stderr.decode().strip()}"
    return ""


def ip(*words: str, lines: Iterable[str] = ()) -> None:
    subprocess.run(["ip", *words], input="\n".join(lines).encode(), check=True, capture_output=True)


def _left() -> list[str]:
    """Return the network namespaces that killed tests have left behind."""
    paths = Path("/run/netns").glob("peerd-*-*")
    return [path.name for path in paths if not Path("/proc", path.name.split("-")[1]).exists()]


class Place:
    """An event loop in its own thread, inside a network namespace. "" means the test process's namespace."""

    def __init__(self, namespace: str = "") -> None:
        self.namespace = namespace
        self.loop = asyncio.new_event_loop()
        entered = threading.Event()

        def turn() -> None:
            if namespace:
                with Path("/run/netns", namespace).open() as file:
                    if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), _NETWORK):
                        raise OSError(ctypes.get_errno(), f"cannot enter network namespace {namespace}")
            entered.set()
            self.loop.run_forever()

        self._thread = threading.Thread(target=turn, name=namespace or "host", daemon=True)
        self._thread.start()
        if not entered.wait(10):
            raise OSError(f"cannot enter network namespace {namespace}")

    def do(self, work: Coroutine[Any, Any, Any]) -> Any:
        """Run a coroutine on this loop from another thread, and wait for it."""
        return asyncio.run_coroutine_threadsafe(work, self.loop).result(60)

    def bind(self, address: Address, kind: socket.SocketKind = socket.SOCK_STREAM) -> socket.socket:
        """Return a socket that is bound in this network namespace."""

        async def open_socket() -> socket.socket:
            sock = socket.socket(socket.AF_INET, kind)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            sock.setblocking(False)
            sock.bind(address)
            return sock

        bound: socket.socket = self.do(open_socket())
        return bound

    def close(self) -> None:
        async def end() -> None:
            tasks = asyncio.all_tasks() - {asyncio.current_task()}
            await cancel(*tasks)

        self.do(end())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join()
        self.loop.close()


class Relay:
    """Accepts connections, and forwards them round-robin to *targets*. It dials from inside a `Place`."""

    def __init__(
        self, listener: socket.socket, place: Place, targets: Callable[[], Sequence[Address]]
    ) -> None:
        self._targets = targets
        self._turn = itertools.count()
        self._place = place
        self._tasks: set[asyncio.Task[None]] = set()
        self._server: asyncio.Server = place.do(asyncio.start_server(self._accept, sock=listener))

    def close(self) -> None:
        """Stop listening. Open connections last until the `Place` closes."""
        self._place.loop.call_soon_threadsafe(self._server.close)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.ensure_future(self._serve(reader, writer))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        far: asyncio.StreamWriter | None = None
        try:
            if targets := self._targets():
                there, far = await asyncio.open_connection(*targets[next(self._turn) % len(targets)])
                await asyncio.gather(copy(reader, far), copy(there, writer))
        except OSError:
            pass  # the target is down; the caller sees a closed connection
        finally:
            for each in (writer, far):
                if each is not None:
                    each.transport.abort()


class Names(asyncio.DatagramProtocol):
    """A DNS server in a `Place`. *look* returns the address of a name, if there is one."""

    def __init__(self, place: Place, address: Address, look: Callable[[str], str]) -> None:
        self._look = look
        self._place = place
        listener = place.bind(address, socket.SOCK_DGRAM)
        opening = place.loop.create_datagram_endpoint(lambda: self, sock=listener)
        self._transport: asyncio.DatagramTransport = place.do(opening)[0]

    def close(self) -> None:
        self._place.loop.call_soon_threadsafe(self._transport.close)

    def datagram_received(self, data: bytes, address: Any) -> None:
        """Answer one question (RFC 1035, 4.1)."""
        labels, at = [], 12
        while length := data[at]:
            labels.append(data[at + 1 : at + 1 + length].decode())
            at += length + 1
        question, kind = data[12 : at + 5], int.from_bytes(data[at + 1 : at + 3], "big")
        ip = self._look(".".join(labels).lower())
        answer = b""
        if ip and kind == 1:
            answer = b"\xc0\x0c\x00\x01\x00\x01" + (5).to_bytes(4, "big") + b"\x00\x04" + socket.inet_aton(ip)
        flags = b"\x85\x80" if ip else b"\x85\x83"
        counts = b"\x00\x01" + len(answer and "1").to_bytes(2, "big") + bytes(4)
        self._transport.sendto(data[:2] + flags + counts + question + answer, address)


class Internet:
    """The network that connects the nodes of all clusters: 203.0.113.0/24."""

    def __init__(self) -> None:
        for name in _left():
            ip("netns", "del", name)
        self.namespace = next(_names)
        ip("netns", "add", self.namespace)
        ip("-n", self.namespace, "-batch", "-", lines=["link add net type bridge", "link set net up"])

    def close(self) -> None:
        ip("netns", "del", self.namespace)


class Network:
    """One cluster's node, Pods and load balancer addresses. Each cluster has its own *number*, 1 to 9."""

    def __init__(self, internet: Internet, number: int) -> None:
        self.node_ip = f"10.244.{number}.1"
        self.outside = f"203.0.113.{number}0"
        self._pods = (f"10.244.{number}.{host}" for host in itertools.count(2))
        self._namespaces = [next(_names)]
        (node,) = self._namespaces
        ip("netns", "add", node)
        joined = f"net{number}"
        ip("-n", node, "link", "add", "outside", "type", "veth", "peer", joined, "netns", internet.namespace)
        ip("-n", internet.namespace, "link", "set", joined, "master", "net", "up")
        lines = [
            "link set lo up",
            f"address add {self.outside}/24 dev outside",
            "link set outside up",
            # Set a MAC address. Otherwise the bridge's address changes as Pods join, and connections stall.
            "link add pods address 02:00:00:00:00:01 type bridge",
            f"address add {self.node_ip}/24 dev pods",
            "link set pods up",
            f"route add local {SERVICES} dev lo",  # the node itself answers for all Service addresses
        ]
        lines += [f"route add 10.244.{n}.0/24 via 203.0.113.{n}0" for n in range(1, 10) if n != number]
        ip("-n", node, "-batch", "-", lines=lines)
        self._in(node, "echo 1 > /proc/sys/net/ipv4/ip_forward")
        self.node = Place(node)
        self.host = Place()

    def join(self) -> tuple[str, str]:
        """Create the network namespace of a new Pod. Return its name and the Pod's address."""
        name, address = next(_names), next(self._pods)
        ip("netns", "add", name)
        self._namespaces.append(name)
        node, link = self.node.namespace, f"pod{address.rpartition('.')[2]}"
        ip("-n", node, "link", "add", link, "type", "veth", "peer", "eth0", "netns", name)
        ip("-n", node, "link", "set", link, "master", "pods", "up")
        lines = ["link set lo up", f"address add {address}/24 dev eth0", "link set eth0 up"]
        ip("-n", name, "-batch", "-", lines=[*lines, f"route add default via {self.node_ip}"])
        return name, address

    def leave(self, namespace: str) -> None:
        self._namespaces.remove(namespace)
        ip("netns", "del", namespace)

    def own(self, address: str) -> None:
        """Add an address to the node: to its bridge (10.244…), or to its external interface (203…)."""
        device = "outside" if address.startswith("203.") else "pods"
        ip("-n", self.node.namespace, "address", "replace", f"{address}/32", "dev", device)

    def masquerade(self, address: str) -> None:
        """Use source NAT on the node for traffic to *address*, which has no route back to the Pods."""
        self._in(self.node.namespace, f"iptables -w -t nat -A POSTROUTING -d {address} -j MASQUERADE")

    @contextmanager
    def cut_off(self) -> Iterator[None]:
        """Let all packets from other clusters vanish."""
        rule = "PREROUTING -t mangle -i outside -j DROP"
        self._in(self.node.namespace, f"iptables -w -I {rule}")
        try:
            yield
        finally:
            self._in(self.node.namespace, f"iptables -w -D {rule}")

    def close(self) -> None:
        self.node.close()
        self.host.close()
        for name in self._namespaces:
            ip("netns", "del", name)

    @staticmethod
    def _in(namespace: str, script: str) -> None:
        command = ["nsenter", f"--net=/run/netns/{namespace}", "sh", "-c", script]
        subprocess.run(command, check=True, capture_output=True)
