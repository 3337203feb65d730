"""An API server inside the test's process. It works in virtual time, too, and can fail in every way.

`FakeApiServer` holds the objects. `FakeApiServer.transport()` returns an `ApiTransport` for a client.
`Faults` injects faults between the client and the server. The server shares no code with peerd's own client,
so each can reveal the other's bugs.
"""

from tests.support.fakes.fake_apiserver.faults import Chaos, Faults, Scripted
from tests.support.fakes.fake_apiserver.server import FakeApiServer, FakeTransport
from tests.support.fakes.fake_apiserver.storage import Storage

__all__ = ["Chaos", "FakeApiServer", "FakeTransport", "Faults", "Scripted", "Storage"]
