"""A gateway without a peerd, and one Pod behind it."""

from contextlib import asynccontextmanager

from peerd.demo.hbone import Receiver
from tests.support.builders.identities import material
from tests.support.rigs.envoys import StaticEnvoy
from tests.support.rigs.ports import address_block


@asynccontextmanager
async def with_pod(directory, name, identity):
    """Yield a running gateway that leads *name* to the Pod. The Pod has *identity*, and echoes requests."""
    address = f"{address_block()}.10"
    gateway = StaticEnvoy(directory, {name: [address]})
    pod = Receiver((address, 15008), material(gateway.ca, identity), (name,), lambda request: request)
    await pod.start()
    try:
        async with gateway.running():
            yield gateway
    finally:
        await pod.stop()
