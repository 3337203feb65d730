"""The syncz answer for istioctl lists peers together with ztunnels (decision D19).

A peer's row shows the resource types of the peering protocol.
"""

from contextlib import AsyncExitStack

from google.protobuf import json_format

from peerd.api.envoy import discovery_pb2 as discovery
from peerd.model.resource import ADDRESS, DEBUG_SYNCZ, DELTA_METHOD, STATE_OF_THE_WORLD_METHOD
from peerd.xds.core.messages import Node, delta_request
from tests.support.rigs.ads import running_ads, stream_to
from tests.support.rigs.peering import inbound, service
from tests.support.waiting import until


def all_acked(west):
    (peer,) = inbound(west.service)
    return all(status.sent and status.sent == status.acked for status in peer.machine.statuses())


async def test_syncz_names_each_peer_that_is_served_and_what_it_has_of_each_type(new_peer):
    async with running_ads() as ads, AsyncExitStack() as stack:
        west = new_peer("west", registry=ads.registry)
        ztunnel = await stack.enter_async_context(stream_to(ads.address, DELTA_METHOD))
        node = Node("ztunnel~10.0.0.1~z.istio-system~istio-system.svc.cluster.local", "", {})
        await ztunnel.send(delta_request(ADDRESS, subscribe=("*",), node=node))
        await ztunnel.receive()
        east = new_peer("east", instance="peerd-0123abcd")
        await west.start(service("reviews", 3))
        await east.start()
        await east.sync_with(west)
        await until(lambda: all_acked(west))
        async with stream_to(ads.address, STATE_OF_THE_WORLD_METHOD) as stream:
            await stream.send(discovery.DiscoveryRequest(type_url=DEBUG_SYNCZ).SerializeToString())
            answer = discovery.DiscoveryResponse.FromString(await stream.receive() or b"")
        rows = {}
        for each in answer.resources:
            row = json_format.MessageToDict(
                discovery.ClientConfig.FromString(each.value), preserving_proto_field_name=True
            )
            rows[row["node"]["id"]] = row
        assert rows.keys() == {"z.istio-system", "peerd-0123abcd.istio-system"}
        peer, proxy = rows["peerd-0123abcd.istio-system"], rows["z.istio-system"]
        assert peer["node"]["metadata"]["CLUSTER_ID"] == "east"
        configs = {each["type_url"]: each for each in peer["generic_xds_configs"]}
        assert configs.keys() == {"FSDS", "SGDS", ADDRESS}
        for config in configs.values():
            assert config["config_status"] == "SYNCED"
            assert config.keys() == proxy["generic_xds_configs"][0].keys(), "peers have a ztunnel's fields"
