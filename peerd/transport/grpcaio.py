"""A channel on grpc.aio, for clients of the ztunnel port and of a CA behind a proxy (decision D2)."""

import asyncio
import os
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

# gRPC reads this variable once, at import. peerd's threads never fork, so gRPC needs no fork handlers.
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")

import grpc
import grpc.aio

from peerd.transport.base import Allowance, PeerCertificate, Shortcut, StatusCode, StreamClosed

_STATUS = {code: StatusCode(code.value[0]) for code in grpc.StatusCode}
_FAILURES = (grpc.aio.BaseError, grpc.RpcError, asyncio.InvalidStateError)


class GrpcChannel:
    """One connection to `host:port`.

    With *roots* (PEM) it uses TLS, and the server's certificate must be valid for *server_name* (by default,
    the host's name).
    """

    def __init__(self, target: str, *, roots: bytes | None = None, server_name: str = "") -> None:
        arguments: list[tuple[str, Any]] = [
            ("grpc.max_receive_message_length", 200 << 20),  # as ztunnel
            ("grpc.keepalive_time_ms", 30_000),
            ("grpc.keepalive_timeout_ms", 10_000),
            ("grpc.keepalive_permit_without_calls", 1),
            ("grpc.use_local_subchannel_pool", 1),  # by default, channels to one address share a connection
        ]
        if server_name:
            arguments.append(("grpc.ssl_target_name_override", server_name))
        self._channel = (
            grpc.aio.insecure_channel(target, options=arguments)
            if roots is None
            else grpc.aio.secure_channel(target, grpc.ssl_channel_credentials(roots), options=arguments)
        )
        self._target = target
        self._problem = "cannot be reached"
        if roots is not None:  # gRPC reports an untrusted certificate as a failed connection
            self._problem += ", or its certificate is not trusted here"

    async def open(self, method: str, metadata: Mapping[str, str] | None = None) -> GrpcClientStream:
        state = self._channel.get_state(try_to_connect=True)
        while state is not grpc.ChannelConnectivity.READY:
            if state in (grpc.ChannelConnectivity.TRANSIENT_FAILURE, grpc.ChannelConnectivity.SHUTDOWN):
                raise StreamClosed(StatusCode.UNAVAILABLE, f"{self._target} {self._problem}")
            await self._channel.wait_for_state_change(state)
            state = self._channel.get_state(try_to_connect=True)
        headers = dict(metadata or {})
        call = self._channel.stream_stream(method)(metadata=tuple(headers.items()))
        return GrpcClientStream(call, method, headers, self._target)

    async def close(self) -> None:
        await self._channel.close()


class GrpcClientStream:
    """A stream on the client."""

    certificate: PeerCertificate | None = None

    def __init__(self, call: Any, method: str, metadata: Mapping[str, str], target: str) -> None:
        self._call = call
        self.method = method
        self.metadata = metadata
        self.remote = target

    def admit(self, allowance: Allowance) -> None:
        """Do nothing, because only servers admit."""

    async def receive(self, shortcut: Shortcut | None = None) -> bytes | None:  # noqa: ARG002
        message = await self._guard(self._call.read)
        return None if message is grpc.aio.EOF else message

    async def send(self, message: bytes) -> None:
        await self._guard(self._call.write, message)

    def try_send(self, message: bytes) -> bool:  # noqa: ARG002
        return False

    async def half_close(self) -> None:
        await self._guard(self._call.done_writing)

    async def cancel(self) -> None:
        self._call.cancel()

    async def _guard(self, operation: Callable[..., Awaitable[Any]], *arguments: Any) -> Any:
        try:
            return await operation(*arguments)
        except grpc.aio.AioRpcError as error:
            raise StreamClosed(_STATUS[error.code()], error.details() or "") from None
        except asyncio.CancelledError:
            task = asyncio.current_task()
            if self._call.cancelled() and not (task is not None and task.cancelling()):
                raise StreamClosed(StatusCode.CANCELLED, "the stream was cancelled") from None
            raise
        except _FAILURES as error:
            if self._call.done():
                code = await self._call.code()
                raise StreamClosed(_STATUS[code], await self._call.details() or "") from None
            raise StreamClosed(StatusCode.UNAVAILABLE, str(error)) from None
