"""`/debug/probe`: dial a peer now, instead of returning an earlier result."""

import asyncio
from collections.abc import Callable, Iterable
from typing import Any

from peerd.derive.commit import Commit
from peerd.kube.rate_limits import ObjectLimits
from peerd.limits import PEER_ADDRESSES, PEER_PROBES, hit
from peerd.model.clock import Clock
from peerd.model.federation import NetworkGateway, PeerState, RemotePeer
from peerd.model.identity import PeerRefusedError
from peerd.model.kube.meta import ObjectKey
from peerd.observe.debug import time_text
from peerd.observe.http import Query, QueryError
from peerd.peering.core.validation import check_certificate
from peerd.peering.peers import PeerSnapshot, PeerTable
from peerd.peering.targets import Resolve
from peerd.transport.address import join_address
from peerd.transport.base import PeerCertificate
from peerd.transport.dial import DialError, DialStep, dial
from peerd.transport.relay import Relay
from peerd.transport.tls import TlsSource

PAUSE, BURST = 5.0, 3
"""After a burst, as of `peerd status` and then `peerd check`, probes of one peer are PAUSE seconds apart."""

_Check = Callable[[PeerCertificate], str]
_Place = tuple[str, int, Resolve, _Check]


class PeerDials:
    """Dials a peer's control plane and gateway, at the addresses that peerd normally uses.

    Call `committed` for each commit, and `start` as soon as peerd has its certificates.
    """

    def __init__(self, table: PeerTable, clock: Clock, relay: Relay | None = None) -> None:
        self._relay = relay
        self._table = table
        self._clock = clock
        self._tls: TlsSource | None = None
        self._resolve: Resolve
        self._resolve_announced: Resolve
        self._network = ""
        self._gateways: dict[ObjectKey, dict[str, NetworkGateway]] = {}
        self._need_gateway: set[str] = set()  # links to peers on our own network
        self._running: dict[ObjectKey, asyncio.Task[dict[str, Any]]] = {}
        self._rate_limit = ObjectLimits[ObjectKey](1 / PAUSE, BURST)
        self._turns = asyncio.Semaphore(PEER_PROBES.value)

    def start(self, tls: TlsSource, resolve: Resolve, resolve_announced: Resolve) -> None:
        """Allow dials from now on. *tls* has the certificate of our control plane.

        *resolve* looks up host names from Gateways. *resolve_announced* looks up those that peers announce.
        """
        self._tls = tls
        self._resolve = resolve
        self._resolve_announced = resolve_announced

    def committed(self, commit: Commit) -> None:
        self._network = commit.network
        self._need_gateway -= {key for key, _ in commit.probed_links}
        self._need_gateway |= {key for key, link in commit.probed_links if link and link.needs_gateway}
        for (namespace, name, place), gateway in commit.paths:
            key = ObjectKey(namespace, name)
            if gateway is not None and not gateway.spare:
                self._gateways.setdefault(key, {})[place] = gateway
            elif key in self._gateways:
                self._gateways[key].pop(place, None)
                if not self._gateways[key]:
                    del self._gateways[key]

    async def page(self, query: Query) -> object:
        """Dial the peer given by the query parameter `gateway=NAMESPACE/NAME`. See `PAUSE`."""
        namespace, _, name = query.get("gateway", "").partition("/")
        key = ObjectKey(namespace, name)
        row = self._table.row(key)
        if row is None:
            raise QueryError(f"gateway={key}: is not a known peer; use a NAMESPACE/NAME from /debug/peers")
        if row.status.state is PeerState.SELF:
            raise QueryError(f"gateway={key}: it leads to this cluster, and peerd does not dial itself")
        if self._tls is None:
            raise QueryError("peerd does not connect to peers yet")
        task = self._running.get(key)
        if task is None:
            task = self._running[key] = asyncio.ensure_future(self._probe(row, self._tls))
            task.add_done_callback(lambda _ended: self._running.pop(key))
        return await asyncio.shield(task)

    async def _probe(self, row: PeerSnapshot, tls: TlsSource) -> dict[str, Any]:
        await asyncio.sleep(self._rate_limit.wait(row.key, self._clock.monotonic()))
        self._rate_limit.take(row.key, self._clock.monotonic())
        if self._turns.locked():
            hit(PEER_PROBES)
        async with self._turns:
            at = time_text(self._clock.time())
            control, data = await asyncio.gather(self._control(row.remote, tls), self._data(row, tls))
        return {
            "gateway": str(row.key),
            "cluster": row.cluster,
            "at": at,
            "controlPlane": control,
            "dataPlane": data,
        }

    async def _control(self, remote: RemotePeer, tls: TlsSource) -> list[dict[str, str]]:
        def check(certificate: PeerCertificate) -> str:
            try:
                check_certificate(remote, certificate)
            except PeerRefusedError as error:
                return str(error)
            return ""

        dials = await self._dial(
            ((address, remote.port, self._resolve, check) for address in remote.addresses), tls
        )
        if all(each["failed"] for each in dials):  # try the addresses that the peer announces
            announced = await self._dial(
                ((*place, self._resolve_announced, check) for place in remote.announced), tls
            )
            dials += [each for each in announced if not each["failed"]]
        return dials

    async def _data(self, row: PeerSnapshot, tls: TlsSource) -> list[dict[str, str]] | None:
        """Dial the peer's gateways. Return None if the peer's endpoints are reached without a gateway."""
        info = row.counts.info
        is_flat = info is not None and info.network == self._network != ""
        if is_flat and str(row.key) not in self._need_gateway:
            return None
        gateways = [gateway for _, gateway in sorted(self._gateways.get(row.key, {}).items())]
        return await self._dial(
            (
                (
                    each.value,
                    each.address.hbone_mtls_port,
                    self._resolve_announced if each.address_from_peer else self._resolve,
                    _expects(each),
                )
                for each in gateways
            ),
            tls,
        )

    async def _dial(self, places: Iterable[_Place], tls: TlsSource) -> list[dict[str, str]]:
        results: list[dict[str, str]] = []
        dials = []
        for host, port, resolve, check in places:
            try:
                ips = await resolve(host)
            except OSError as error:
                reason = f"cannot be resolved: {error.strerror or error}"
                results.append(_result(host, port, host, DialError(DialStep.NAME, reason)))
            else:
                dials += [self._dial_once(host, port, ip, check, tls) for ip in ips]
        if len(dials) > PEER_ADDRESSES.value:
            hit(PEER_ADDRESSES)
            for unused in dials[PEER_ADDRESSES.value :]:
                unused.close()
        return results + await asyncio.gather(*dials[: PEER_ADDRESSES.value])

    async def _dial_once(
        self, host: str, port: int, ip: str, check: _Check, tls: TlsSource
    ) -> dict[str, str]:
        try:
            await dial(ip, port, tls.current(), check, self._relay)
        except DialError as error:
            return _result(host, port, ip, error)
        return _result(host, port, ip, None)


def _result(host: str, port: int, ip: str, error: DialError | None) -> dict[str, str]:
    """Return the row for one attempt to connect.

    The key `failed` names the step that failed; it is empty on success.
    """
    return {
        "address": join_address(ip, port),
        "host": host,
        "failed": "" if error is None else error.step.value,
        "cause": "" if error is None else error.cause.value,
        "reason": "" if error is None else str(error),
    }


def _expects(gateway: NetworkGateway) -> _Check:
    expected = str(gateway.identity)

    def check(certificate: PeerCertificate) -> str:
        if expected in certificate.uris:
            return ""
        return f"its certificate names {', '.join(certificate.uris) or 'no identity'}, not {expected}"

    return check
