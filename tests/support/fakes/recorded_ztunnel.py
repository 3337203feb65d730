"""A stand-in for a ztunnel in dedicated mode. It replays recorded requests to its control plane.

It is started like ztunnel, with the same environment variables. It sends what a real ztunnel sent on machine
`shop/legacy` (tests/conformance/transcripts/ztunnel-machine.json). It answers on the readiness port, logs
what it gets, and forwards the machine's connections.
"""

import asyncio
import base64
import json
import os
import socket
from pathlib import Path

from cryptography import x509

from peerd.api.envoy import discovery_pb2 as discovery
from peerd.identity.certificate_messages import decode_certificate_response
from peerd.model.resource import CREATE_CERTIFICATE_METHOD, DELTA_METHOD
from peerd.transport.base import ClientStream, StreamClosed
from peerd.transport.grpcaio import GrpcChannel
from tests.support.fakes.balancer import copy

RECORDED = Path(__file__).parents[2] / "conformance" / "transcripts" / "ztunnel-machine.json"


def requests(stream: int) -> list[bytes]:
    """Return what the real ztunnel sent on a stream: 1 is xDS, 2 is the certificate request."""
    entries = json.loads(RECORDED.read_text())
    return [base64.b64decode(each["bytes"]) for each in entries if each["stream"] == stream]


def say(**what: object) -> None:
    print(json.dumps(what), flush=True)


async def open_stream(channel: GrpcChannel, method: str) -> ClientStream:
    """Open a stream. Like ztunnel, read the token file again for each stream."""
    token = Path(os.environ["AUTH_TOKEN"]).read_text()  # noqa: ASYNC240 (blocking is harmless here)
    headers = {"authorization": f"Bearer {token}", "clusterid": os.environ["ISTIO_META_CLUSTER_ID"]}
    return await channel.open(method, headers)


async def certify(channel: GrpcChannel) -> None:
    stream = await open_stream(channel, CREATE_CERTIFICATE_METHOD)
    await stream.send(requests(2)[0])
    answer = await stream.receive()
    assert answer is not None
    leaf = x509.load_pem_x509_certificate(decode_certificate_response(answer)[0].encode())
    names = leaf.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    say(certified=names.get_values_for_type(x509.UniformResourceIdentifier))


async def discover(channel: GrpcChannel, ready: asyncio.Event) -> None:
    """Subscribe to addresses and policies, and accept every response until the stream ends."""
    stream = await open_stream(channel, DELTA_METHOD)
    address, authorization, *acks = requests(1)
    await stream.send(address)
    await stream.send(authorization)
    recorded = {ack.type_url: ack for ack in map(discovery.DeltaDiscoveryRequest.FromString, acks)}
    answered = set()
    while (message := await stream.receive()) is not None:
        response = discovery.DeltaDiscoveryResponse.FromString(message)
        say(got=sorted(each.name for each in response.resources), gone=list(response.removed_resources))
        ack = recorded[response.type_url]
        ack.response_nonce = response.nonce
        await stream.send(ack.SerializeToString())
        answered.add(response.type_url)
        if len(answered) == len(recorded):
            ready.set()


async def pass_on(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Forward a redirected connection to its original destination, as ztunnel does outside the mesh."""
    original = writer.get_extra_info("socket").getsockopt(socket.SOL_IP, 80, 16)  # SO_ORIGINAL_DST
    address = socket.inet_ntoa(original[4:8]), int.from_bytes(original[2:4], "big")
    ours = socket.socket()
    ours.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, int(os.environ["PACKET_MARK"]))
    ours.setblocking(False)
    await asyncio.get_running_loop().sock_connect(ours, address)
    there, to_there = await asyncio.open_connection(sock=ours)
    await asyncio.gather(copy(reader, to_there), copy(there, writer))
    to_there.close()
    writer.close()


async def main() -> None:
    target = os.environ["XDS_ADDRESS"].removeprefix("https://")
    roots = Path(os.environ["XDS_ROOT_CA"]).read_bytes()  # noqa: ASYNC240 (blocking is harmless)
    channel = GrpcChannel(target, roots=roots, server_name=os.environ["ALT_XDS_HOSTNAME"])
    ready = asyncio.Event()

    async def answer(_reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        status = "200 OK" if ready.is_set() else "500 Not Ready"
        writer.write(f"HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n".encode())
        await writer.drain()
        writer.close()

    async with (
        await asyncio.start_server(pass_on, "127.0.0.1", 15001),
        await asyncio.start_server(answer, "127.0.0.1", 15021),
    ):
        while True:
            try:
                await certify(channel)
                await discover(channel, ready)
            except StreamClosed as closed:
                say(ended=str(closed))
            await asyncio.sleep(1)


if __name__ == "__main__":
    asyncio.run(main())
