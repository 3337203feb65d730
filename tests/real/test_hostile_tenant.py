"""A tenant cannot stop peerd, with the limits that the chart sets."""

import time

from tests.real import sample
from tests.real.calls import calling
from tests.real.clusters import conditions, until
from tests.real.pods import OUTSIDE_MESH, cpu, named, pod_spec, running

SECONDS = 120


def test_peerd_serves_while_a_tenant_floods_it(mesh):
    """No replica restarts. A Pod with a new identity gets its certificate and calls; a peer reconnects."""
    east, west, north = mesh
    peerd = east.peerd()
    before = east.pods(peerd)
    gateways = [
        (service["spec"]["clusterIP"], port["port"])
        for service in east.gateways("service")
        for port in service["spec"]["ports"]
        if port["name"] == "peers"
    ]
    east.apply(named("v1", "ServiceAccount", "newcomer"))

    with running(east, _tenant(), OUTSIDE_MESH) as tenant:
        tenant.order(SECONDS + 300, pods=[pod["status"]["podIP"] for pod in before], gateways=gateways)
        tenant.first_line()
        began = time.monotonic()
        time.sleep(SECONDS / 4)
        created = time.monotonic()
        with calling(east, sample.SHARED, [west, north], serviceAccountName="newcomer") as caller:
            served = time.monotonic()
            west.roll_out(west.peerd())
            until(lambda: _is_connected(west.link_to(east)), "west's new peerd connects to east", 60)
            reconnected = time.monotonic()
            time.sleep(max(0, began + SECONDS - time.monotonic()))
    flooded = time.monotonic() - began

    done = tenant.lines[-1]["done"]
    print(f"\nin {flooded:.0f} s the tenant made {done}")
    print(f"a new Pod had made 30 calls {served - created:.1f} s after its creation; then {caller.calls()}")
    print(f"west's peerd was replaced and connected in {reconnected - served:.0f} s")
    assert len(done) == 3, "the tenant did not reach peerd"
    assert _lives(east.pods(peerd)) == _lives(before)
    assert not caller.calls().failed()


def _tenant():
    """Any Pod can ask the kubelet for a token that peerd accepts."""
    spec = pod_spec("tenant", resources=cpu("250m"))
    token = {"serviceAccountToken": {"audience": "istio-ca", "path": "token"}}
    spec["volumes"].append({"name": "token", "projected": {"sources": [token]}})
    spec["containers"][0]["volumeMounts"].append({"name": "token", "mountPath": "/token"})
    return spec


def _is_connected(link):
    return conditions(link)["gloo.solo.io/PeerConnected"]["status"] == "True"


def _lives(pods):
    """Return each Pod's restarts, and since when it has been ready."""
    return {
        pod["metadata"]["name"]: (
            pod["status"]["containerStatuses"][0]["restartCount"],
            conditions(pod)["Ready"]["lastTransitionTime"],
        )
        for pod in pods
    }
