"""The answer for `istioctl proxy-status` names the Pod that gives it, and the Pods of peers."""

import json
import time

import pytest

from peerd.api.envoy import discovery_pb2 as discovery
from peerd.identity.local_tokens import service_account_token
from peerd.model.resource import DEBUG_SYNCZ, STATE_OF_THE_WORLD_METHOD
from tests.support.waiting import until


async def syncz(cluster):
    """Return the name of the control plane, and those of its clients."""
    client = await cluster.ztunnel()
    token = service_account_token(cluster._issuer, "istio-system", "default", time.time())
    metadata = {"authorization": f"Bearer {token}", "clusterid": cluster.name}
    stream = await client._channel.open(STATE_OF_THE_WORLD_METHOD, metadata)
    await stream.send(discovery.DiscoveryRequest(type_url=DEBUG_SYNCZ).SerializeToString())
    answer = discovery.DiscoveryResponse.FromString(await stream.receive())
    rows = (discovery.ClientConfig.FromString(each.value) for each in answer.resources)
    return json.loads(answer.control_plane.identifier)["ID"], {row.node.id for row in rows}


@pytest.mark.parametrize("in_pods", [True, False])
async def test_peerd_goes_by_the_name_of_its_pod_if_it_has_one(new_peerd, monkeypatch, in_pods):
    east, west = new_peerd("east"), new_peerd("west")
    west.link("east", east.peer_port)
    for cluster in (east, west):
        monkeypatch.setenv("POD_NAME", f"pod-in-{cluster.name}" if in_pods else "")
        await cluster.start()
    await until(lambda: any(each.node.id for each in east.peerd.registry))
    own, clients = await syncz(east)
    (peer,) = clients - {"ztunnel-1.istio-system"}
    if in_pods:
        assert (own, peer) == ("pod-in-east", "pod-in-west.istio-system")
    else:
        assert own.startswith("peerd-")
        assert peer.startswith("peerd-")
