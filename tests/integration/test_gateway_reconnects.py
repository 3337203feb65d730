"""While peerd is down, a gateway's Envoy tries to reconnect often. Until it succeeds, it misses new Pods."""

import asyncio

from tests.support.rigs.envoys import make_ca
from tests.support.rigs.ports import address_block
from tests.support.rigs.served_envoy import envoy_process


async def test_envoy_does_not_wait_longer_and_longer_for_peerd(tmp_path):
    """Fifteen attempts take about 13 s. With Envoy's default back-off, they take over 45 s."""
    attempts = asyncio.Semaphore(0)

    def hang_up(_reader, writer):
        writer.close()
        attempts.release()

    async with await asyncio.start_server(hang_up, "127.0.0.1", 0) as server:
        xds = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        async with envoy_process(tmp_path, address_block(), make_ca(tmp_path), xds), asyncio.timeout(45):
            for _ in range(15):
                await attempts.acquire()
