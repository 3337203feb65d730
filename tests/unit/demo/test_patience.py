"""After a timeout, the demo says what it waited for."""

import asyncio
from types import SimpleNamespace

import pytest

from peerd.demo.show import DemoError
from peerd.demo.traffic import Traffic
from peerd.demo.ztunnel import Ztunnel
from tests.support.builders.mesh_certs import Authority


async def test_a_ztunnel_that_receives_too_little_is_reported():
    client = Ztunnel("east", "127.0.0.1:1", Authority("root").pem, str)
    with pytest.raises(DemoError, match="east: its ztunnel did not receive within 0 s: endpoints"):
        await client.until(lambda: False, 0.01, "endpoints")
    await client.close()


async def test_a_gateway_that_is_not_ready_in_time_is_reported(tmp_path):
    async def answers(_port, _path):
        await asyncio.Event().wait()

    cluster = SimpleNamespace(name="east", root=tmp_path, ports={"health": 1}, answers=answers)
    with pytest.raises(DemoError, match="east: its gateway did not become ready within 0 s"):
        await Traffic().until_ready(cluster, 0.01)
