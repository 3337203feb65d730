"""A gateway's Envoy misses new Pods until it is back at peerd, so it keeps dialling during an outage."""

import asyncio

from peerd.model.gateway_config import envoy_command
from tests.support.rigs.envoys import make_ca, prepare, settings
from tests.support.rigs.gateways import envoy
from tests.support.rigs.ports import address_block


async def test_envoy_does_not_wait_longer_and_longer_for_peerd(tmp_path):
    """Fifteen attempts take about 13 s. With Envoy's default, they take over two minutes."""
    attempts = asyncio.Semaphore(0)

    def hang_up(_reader, writer):
        writer.close()
        attempts.release()

    async with await asyncio.start_server(hang_up, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        given = settings(tmp_path, xds=f"127.0.0.1:{port}", block=address_block())
        prepare(make_ca(tmp_path), given)
        process = await asyncio.create_subprocess_exec(
            envoy(), *envoy_command(given.concurrency), cwd=tmp_path
        )
        try:
            async with asyncio.timeout(45):
                for _ in range(15):
                    await attempts.acquire()
        finally:
            process.kill()
            await process.wait()
