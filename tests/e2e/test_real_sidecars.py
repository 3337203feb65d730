"""Sidecars and ambient Pods call each other across clusters. It runs as test_real_istiod.py does."""

import re
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from peerd.model.keys import BRIDGE
from tests.e2e.installing import clusters, section
from tests.e2e.istiods import (
    BEHIND_WAYPOINT,
    DELETE_WAYPOINT_POLICY,
    GLOBAL,
    INGRESS,
    ISTIOCTL,
    ROUTE,
    WITHOUT_PODS,
    apply,
    condition,
    goes_through_waypoint,
    pytestmark,
    waypoint,
    with_istiod,
)
from tests.support.rigs.installed import outside
from tests.support.waiting import eventually

__all__ = ["clusters", "pytestmark"]

# West's Services for the columns of the tables in docs/reference/modes.md.
MIXED = {
    "plain": "ambient",
    "reviews": "behind a waypoint",
    "side": "sidecar with HBONE",
    "old": "sidecar without",
}

STRICT = """
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: strict, namespace: shop}
spec: {mtls: {mode: STRICT}}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: private, namespace: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: waypoint}]
  action: DENY
  rules: [{to: [{operation: {paths: [/private]}}]}]
"""

NOT_THE_GATEWAY = """
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: at-pods, namespace: shop}
spec:
  action: DENY
  rules: [{from: [{source: {principals: [cluster.local/ns/istio-system/sa/istio-eastwest]}}]}]
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: at-waypoint, namespace: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: waypoint}]
  action: DENY
  rules: [{from: [{source: {principals: [cluster.local/ns/istio-system/sa/istio-eastwest]}}]}]
"""

# The gateway hands the inner tunnel to the Pods of a Service with port 15008, as it does to a waypoint.
LIKE_A_WAYPOINT = """
apiVersion: v1
kind: Service
metadata: {name: direct, namespace: shop, labels: {solo.io/service-scope: global}}
spec:
  selector: {app: side}
  ports: [{name: http, port: 80, targetPort: 8080}, {name: mesh, port: 15008}]
"""


@pytest.mark.parametrize("network", ["", "flat"])
async def test_sidecars_and_ambient_pods_call_each_other(two_api_servers, clusters, network):
    await with_istiod(two_api_servers, clusters, partial(_mix, network), network)


def _mix(network, meshes, installed):
    """Check a table of docs/reference/modes.md, with mutual TLS required and a bridge on every Service."""
    (east, in_east), (west, there) = installed["east"], installed["west"]
    in_the_east, in_the_west = meshes
    documented = mixed_table("one network" if network else "two networks")
    there.run(
        "helm upgrade peering manifests/charts/peering --namespace istio-system --reuse-values"
        " --set eastwest.sidecars=true"
    )
    in_the_west.serve("plain", **GLOBAL)
    in_the_west.serve("reviews", **BEHIND_WAYPOINT)
    apply(there, waypoint(), STRICT)
    side = outside.serve(in_the_west, there, "side", ISTIOCTL, **GLOBAL)
    outside.serve(in_the_west, there, "old", ISTIOCTL, hbone=False, **GLOBAL)
    annotate = f"kubectl annotate --overwrite --namespace shop service {' '.join(MIXED)} {BRIDGE}="
    there.run(annotate + "web/other")

    front = in_the_east.pod("web", "front")
    in_east.run("kubectl create namespace shop\nkubectl label namespace shop istio.io/dataplane-mode=ambient")
    apply(in_east, INGRESS, *(ROUTE.replace("NAME", name) for name in MIXED))
    sidecars = [
        outside.serve(in_the_east, in_east, name, ISTIOCTL, hbone=hbone)
        for name, hbone in (("caller", True), ("elder", False))
    ]
    west.until(partial(west.ready, "waypoint", "shop"), "the waypoint is ready")
    east.until(partial(east.ready, "ingress-istio", "shop"), "the ingress gateway is ready")
    ingress = next(pod for pod in east.pods.values() if pod.name.startswith("ingress-istio"))

    def by_name(pod, name):
        return pod.get(f"http://{name}.shop.mesh.internal/")

    def by_ingress(name, path=""):
        return front.get(f"http://{ingress.address}:8000/{path}", "--header", f"Host: {name}.example.com")

    by_ztunnel = partial(by_name, front)
    callers = [("ztunnel", by_ztunnel), ("ingress", by_ingress)]
    callers += [("sidecar", partial(by_name, each)) for each in sidecars]
    _expect(callers, documented, {"own"}, "the bridge is for another caller")
    assert "403" in by_ingress("reviews", "private"), "it passes the waypoint"
    there.run(annotate + "'web/front,shop/*'")
    if documented["sidecar"]["reviews"] == "bridge":
        status = partial(there.run, "kubectl get service reviews --namespace shop --output json")
        eventually(lambda: "BridgePastPolicy" in status(), "the waypoint's DENY for front closes the bridge")
        assert "503" in by_name(sidecars[0], "reviews")
    there.run(DELETE_WAYPOINT_POLICY)
    _expect(callers, documented, {"own", "bridge"}, "the bridge is for these callers")
    eventually(partial(_have_reason, there, "Bridged"), "the Services say that they have a bridge")
    if documented["sidecar"]["reviews"] == "bridge":
        for each in sidecars:
            assert "403" in each.get("http://reviews.shop.mesh.internal/private"), "it passes the waypoint"

    apply(there, NOT_THE_GATEWAY)
    _expect(callers, documented, {"own"}, "policies deny the gateway")
    eventually(
        partial(_have_reason, there, "BridgePolicy"), "the Services say that policies deny the gateway"
    )
    apply(in_east, waypoint(), *(WITHOUT_PODS.replace("NAME", name) for name in MIXED))
    east.until(partial(east.ready, "waypoint", "shop"), "the waypoint is ready")
    # With a policy for callers, west's waypoint would replace ours.
    in_east.run(DELETE_WAYPOINT_POLICY)
    there.run("kubectl delete authorizationpolicy at-waypoint --namespace shop")
    for name in MIXED:
        eventually(partial(goes_through_waypoint, in_the_east, by_ztunnel, name), f"{name} has our waypoint")
    _expect([("waypoint", by_ztunnel)], documented, {"own"}, "policies deny the gateway")
    there.run("kubectl delete authorizationpolicy at-pods --namespace shop")
    _expect([("waypoint", by_ztunnel)], documented, {"own", "bridge"}, "the bridge is for the waypoint")
    if not network:
        _check_that_sidecars_need_the_bridge(there, front, side, in_the_east.enter(ingress))


def _have_reason(shell, reason):
    return all(condition(shell, name) == reason for name in ("plain", "side", "old"))


def mixed_table(title):
    """Return the identity that each Service sees of each caller, from docs/reference/modes.md."""
    text = section("docs/reference/modes.md", "Which identity arrives")
    lines = text.partition(f"\n| {title} |")[2].partition("\n\n")[0].splitlines()
    head, _, *rows = [[cell.strip() for cell in line.strip("|").split("|")] for line in lines]
    assert head == list(MIXED.values())
    return {
        caller: dict(zip(MIXED, cells, strict=True))
        for callers, *cells in rows
        for caller in callers.split(", ")
    }


def _expect(callers, documented, working, when):
    """Wait until exactly those calls work whose cells are in *working*, three times in a row."""
    cells = [(caller, call, name) for caller, call in callers for name in MIXED]

    def surprise(cell):
        caller, call, name = cell
        answer = call(name)
        is_right = (answer == f"{name} in west") is (documented[caller][name] in working)
        return None if is_right else f"{caller} calls {name}: {answer}"

    end, right = time.monotonic() + 120, 0
    with ThreadPoolExecutor(len(MIXED)) as pool:
        while right < 3:
            wrong = list(filter(None, pool.map(surprise, cells)))
            assert not wrong or time.monotonic() < end, f"{when}: {wrong}"
            right = 0 if wrong else right + 1
            time.sleep(1)


def _check_that_sidecars_need_the_bridge(there, front, side, ingress):
    """A sidecar neither accepts nor makes the inner tunnel. If this fails, Istio has learnt that."""

    def refused():
        stats = side.get("http://127.0.0.1:15000/stats?filter=main_internal.*no_filter_chain_match")
        return sum(int(count) for count in re.findall(r": (\d+)", stats))

    assert refused() == 0
    apply(there, LIKE_A_WAYPOINT)
    call = partial(front.get, "http://direct.shop.mesh.internal/")
    eventually(
        lambda: call().startswith("failed") and refused(), "the sidecar finds no listener for the name"
    )
    listeners = "http://127.0.0.1:15000/listeners"
    assert "inner_connect_originate" in ingress.get(listeners)
    assert "connect_originate" in side.get(listeners)
    assert "inner_connect_originate" not in side.get(listeners)
