"""A stream without a transport: it reads messages from a list, and records what is sent."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from peerd.identity.certificate_messages import decode_certificate_response, encode_certificate_request
from peerd.transport.base import PeerCertificate


@dataclass
class FakeStream:
    messages: list[bytes] = field(default_factory=list)
    metadata: Mapping[str, str] = field(default_factory=dict)
    certificate: PeerCertificate | None = None
    method: str = "/test/Method"
    remote: str = "10.0.0.7:41234"
    sent: list[bytes] = field(default_factory=list)

    def admit(self, allowance):
        self.allowance = allowance

    async def receive(self):
        return self.messages.pop(0) if self.messages else None

    async def send(self, message):
        self.sent.append(message)


async def ask_for_certificate(service, request):
    stream = FakeStream([encode_certificate_request(request)])
    await service.handle(stream)
    (answer,) = stream.sent
    return decode_certificate_response(answer)
