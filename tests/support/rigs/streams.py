"""Reads the end of a gRPC stream, or echoes its messages."""

import asyncio

from peerd.transport.base import StatusCode, StreamClosed


async def ending(stream):
    """Read all remaining messages, and return the status with which the stream ends."""
    try:
        async with asyncio.timeout(60):
            while await stream.receive() is not None:
                pass
    except StreamClosed as closed:
        return closed
    return StreamClosed(StatusCode.OK)


async def echo(stream):
    while (message := await stream.receive()) is not None:
        await stream.send(message)
