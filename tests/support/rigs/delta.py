"""Small resources, a clock that the test sets, and both ends of a delta stream."""

from peerd.limits import ACK_OVERDUE_S, WRITE_DEADLINE_S
from peerd.model.resource import ADDRESS, AUTHORIZATION, Resource, ResourceChange
from peerd.xds.ads import ztunnel_rules
from peerd.xds.core.messages import DeltaResponse, Node, delta_request, parse_delta_request
from peerd.xds.core.names import Interest
from peerd.xds.core.protobuf import any_header, frame, version_of
from peerd.xds.core.server import DeltaServer
from peerd.xds.core.store import ResourceStore
from tests.support.fakes.delta_client import DeltaClient

NODE = Node(
    "ztunnel~10.0.0.1~ztunnel-1.istio-system~istio-system.svc.cluster.local",
    "",
    {"NAMESPACE": "istio-system", "NODE_NAME": "node-a", "CLUSTER_ID": "Kubernetes"},
)


class FakeClock:
    def __init__(self, now=1000.0):
        self.now = now

    def time(self):
        return self.now + 1_700_000_000

    def monotonic(self):
        return self.now


def resource(name, payload=b"", *, type_url=ADDRESS, aliases=(), groups=(), resend_group=""):
    version = version_of(payload)
    return Resource(
        name, version, frame(name, version, any_header(type_url), payload), aliases, groups, resend_group
    )


def put(name, payload=b"", **options):
    type_url = str(options.get("type_url", ADDRESS))
    return ResourceChange(type_url, name, resource(name, payload, **options))


def policy(name, payload=b""):
    return put(name, payload, type_url=AUTHORIZATION)


def drop(name, type_url=ADDRESS):
    return ResourceChange(type_url, name, None)


def ztunnel_store(**options):
    return ResourceStore((AUTHORIZATION, ADDRESS), "test", **options)


class Missing:
    """A `Withheld` for the names in `names`.

    `here` stands for the local cluster's definition of these names, and is empty if there is none.
    """

    def __init__(self, *names: str, here: str = "1") -> None:
        self.names = set(names)
        self.here = here

    def active(self):
        return bool(self.names)

    def __call__(self, _type_url, name):
        return name in self.names

    def definition(self, _type_url, _name):
        return self.here or None

    def lingers(self, _type_url, name):
        return name in self.names


class Driver:
    """Connects a `DeltaServer` to a `DeltaClient`, without a network. `log` has every response."""

    def __init__(
        self,
        store,
        *,
        rules=None,
        interest=None,
        held=None,
        on_demand=(),
        types=(ADDRESS, AUTHORIZATION),
        clock=None,
    ):
        self.store = store
        self.clock = clock or FakeClock()
        self.interest = interest or Interest()
        self.server = DeltaServer(
            store,
            rules or ztunnel_rules(),
            self.interest,
            ack_overdue=ACK_OVERDUE_S,
            write_deadline=WRITE_DEADLINE_S,
        )
        self.client = DeltaClient(types, NODE, held, on_demand=on_demand)
        self.log: list[DeltaResponse] = []

    def open(self):
        for message in self.client.start():
            self.request(message)

    def request(self, message):
        self.server.receive(parse_delta_request(message), self.clock.now)

    def ask(self, *names, type_url=ADDRESS):
        self.request(delta_request(type_url, subscribe=names))

    def outgoing(self):
        """Take one response from the server, and tell the server that the response was written."""
        out = self.server.next(self.clock.now)
        if out is not None:
            self.server.written(self.clock.now)
        return out

    def send(self):
        """Pass one response to the client, which does not answer it yet."""
        out = self.outgoing()
        if out is None:
            return None
        response = self.client.receive(out.frame.message)
        assert response.type_url == out.type_url
        self.log.append(response)
        return response

    def step(self):
        response = self.send()
        if response is not None:
            self.request(self.client.accept(response))
        return response

    def settle(self):
        taken = []
        while (response := self.step()) is not None:
            taken.append(response)
            assert len(taken) < 1000, "the server never stops sending"
        return taken

    def publish(self, *changes):
        """Commit, close the merge window, and notify followers."""
        self.store.commit(changes)
        for type_url, published in self.store.close_window().items():
            self.interest.publish(type_url, published)


def names(response):
    assert response is not None, "nothing was sent"
    return [each.name for each in response.resources]


def connected(*changes, **options):
    """Return a client that is in sync with a store that contains *changes*. Its log is empty."""
    driver = Driver(ztunnel_store(), **options)
    driver.publish(*changes)
    driver.open()
    driver.settle()
    driver.log.clear()
    return driver
