"""Lets a peer tell a lie (lies.py), and checks that the receiving peerd notices the lie."""

import asyncio

from peerd.api.envoy.discovery_pb2 import DeltaDiscoveryResponse
from peerd.model.resource import ADDRESS, DELTA_METHOD, FEDERATED_SERVICE
from peerd.peering.core.messages import HEARTBEAT_METHOD, SYNC_NAME, decode_heartbeat, encode_heartbeat
from tests.simulation.guarantees import REFUSAL
from tests.simulation.lies import FLAT_LIES
from tests.simulation.truth import LOCAL

_NOTICED_WITHIN = 3.0  # seconds


class Liar:
    """Changes the messages that one host sends to another. Each lie is sent once.

    `names` maps the names of false resources to their lies. Times are virtual seconds.
    """

    def __init__(self, lies, info):
        self.lies = lies
        self.lie = lies[0]
        self.names = {}
        self.first_at = self.last_at = 0.0  # when lies arrived
        self._messages = set()
        self._info = info
        self._over = False

    @property
    def arrived_once(self):
        return self.last_at > 0

    def arrived(self, message):
        if message in self._messages:
            self.last_at = asyncio.get_running_loop().time()
            self.first_at = self.first_at or self.last_at

    def __call__(self, method, message):
        changed = None
        if not self._over and method == HEARTBEAT_METHOD and not self.lie.type_url:
            self._over = True
            garbage = self.lie.title.startswith("garbage")
            changed = b"\xff\xff" if garbage else encode_heartbeat(decode_heartbeat(message) + 1000)
        elif not self._over and method == DELTA_METHOD and self.lie.type_url:
            changed = self._changed_response(message)
        if changed is None:
            return message
        self._messages.add(changed)
        return changed

    def _changed_response(self, message):
        response = DeltaDiscoveryResponse.FromString(message)
        if response.type_url != self.lie.replaces:
            return None
        if self.lie.replaces != self.lie.type_url:
            if all(each.name == SYNC_NAME for each in response.resources):
                return None  # wait for a response that has services
            response.type_url = self.lie.type_url
            del response.resources[:]
        for lie in self.lies:
            name = lie.change(response, self._info)
            if name is None:
                return None
            self._over = name != "again"
            self.names[name] = lie
        return response.SerializeToString()


def start_lying(world, lies, teller, viewer, random):
    """Make *teller* send a suitable message to *viewer*, and put the *lies* into that message.

    Return None if that is not possible.
    """
    lie, peer, way = lies[0], teller.cluster.name, (teller.name, viewer.name)
    info = (viewer if lie.itself else teller).peerd.federation.info
    if way in world.fabric.tampered or info is None or peer not in world.truth.links[viewer.cluster.name]:
        return None
    if len(teller.cluster.replicas) > 1 or world.mirrors or world.inherited:
        return None
    exported = [name for name, each in world.truth.services[peer].items() if each.scope != LOCAL]
    if lie.type_url == ADDRESS and viewer.cluster.network == teller.cluster.network:
        if world.truth.segments[peer]:
            return None  # the lies are written for the default domain
        lies = FLAT_LIES  # clusters on one network exchange workloads, so they need FLAT_LIES
    service = lie.replaces == FEDERATED_SERVICE
    if service and not exported:
        return None
    liar = world.fabric.tampered[way] = Liar(lies, info)
    if service:
        world.next_generation(peer, random.choice(sorted(exported)))
    if not service or lie.title.startswith("a sum"):
        for connection in world.fabric.between(*way):
            connection.drop()
    # From now on, resources may be missing at the viewer, because it refuses them.
    world.truth.rerouted(viewer.cluster.name, peer, world.loop.time())
    return liar


def stop_lying(world, liar, teller, viewer):
    """Tell the truth again, from the next connection on."""
    peer, way = teller.cluster.name, (teller.name, viewer.name)
    world.fabric.tampered.pop(way, None)
    world.truth.rerouted(viewer.cluster.name, peer, world.loop.time())
    if liar.lie.itself:
        # If peerd has reached its own cluster, it dials again only after the Gateway is edited.
        world.move(peer)
        world.reroute(peer)
    for connection in world.fabric.between(*way):
        connection.drop()  # the next connection resends the refused resources


async def check_noticed(world, liar, teller, viewer):
    """Check that a lie is noticed, unless another fault interferes. Raises Violation."""
    for _ in range(100):
        await asyncio.sleep(0.1)
        if liar.arrived_once:
            break
    else:
        return
    now, way = world.loop.time(), (teller.name, viewer.name)
    await asyncio.sleep(_NOTICED_WITHIN)
    links = [world.fabric.link(*each) for each in (way, way[::-1])]
    quiet = not any(link.cut or link.bytes_per_second for link in links)
    alone = max(viewer.disturbed_at, viewer.ready_at, teller.disturbed_at) < now - _NOTICED_WITHIN
    # If an address has moved to another cluster, it is unknown which host the viewer reaches.
    alone = alone and not world.inherited and world.inherited_at < now
    judged = quiet and alone and viewer.running and teller.running
    if judged and world.validators.peers.noticed(viewer, teller.cluster.name, liar):
        world.history.checks[REFUSAL] += 1
