"""A real istiod overrides the port of a gateway, and gives Envoys one endpoint for each of its listeners."""

from collections import Counter
from queue import SimpleQueue

import grpc
import pytest

from peerd.gateway.dialled_port import clusters_request, read_answer
from peerd.model.changes import PortOverrideChange
from peerd.model.mirror import PortOverride
from peerd.model.resource import DELTA_METHOD
from tests.support.builders.drafts import BY_RULE, EAST, WEST, Draft
from tests.support.builders.kube_objects import SYSTEM
from tests.support.rigs.bare_istiod import Istiod, ServedMirrors, needs_istiod
from tests.support.rigs.drafted import Drafted, Stored
from tests.support.waiting import PATIENCE, eventually_equal


@needs_istiod
@pytest.mark.timeout(900)
def test_both_names_get_many_endpoints_and_keep_the_plain_one(new_api_server, tmp_path):
    draft, mesh, api = Draft("shop", 1), Drafted([WEST]), new_api_server()
    for site in (EAST, WEST):
        draft.waypoint(site)
        draft.service(site, labels=BY_RULE | {"istio.io/use-waypoint": "waypoint"})
    draft.pods(WEST, 10, zone="unknown")
    mesh.show([draft])
    stored = Stored(api)

    def endpoints():
        hosts, (pod,) = (draft.host("app"), "app.shop.mesh.internal"), draft.members[EAST]
        return [istiod.waypoint(host, ip=pod.address).endpoints for host in hosts]

    def subzones():
        return [Counter(to.locality.partition("-")[0] for to in each) for each in endpoints()]

    with ServedMirrors(mesh.east.mirrored) as mirrors:
        stored.show([*mesh.of_east(), mirrors.secret()])
        with Istiod(api, tmp_path) as istiod:
            eventually_equal(subzones, [{"": 1}] * 2)
            with grpc.insecure_channel(f"127.0.0.1:{istiod.plain}") as channel:
                requests = SimpleQueue()  # istiod may not answer once the requests have ended
                requests.put(clusters_request(SYSTEM, "east"))
                response = next(channel.stream_stream(DELTA_METHOD)(iter(requests.get, None), PATIENCE))
                requests.put(None)
            assert read_answer(response) == PortOverride()
            mesh.east.apply([PortOverrideChange(PortOverride())])
            mirrors.show(mesh.east.mirrored)
            stored.show([*mesh.of_east(), mirrors.secret()])
            eventually_equal(subzones, [{"//gateway": 18, "//plain": 1}] * 2)
            # Without the unused listeners, the factor would not be 840, and would not fit into 32 bits.
            eventually_equal(
                lambda: [{to.weight for to in each} for each in endpoints()],
                [{10 * (840 // 18), 8400}, {8400 // 18, 8400}],
            )
