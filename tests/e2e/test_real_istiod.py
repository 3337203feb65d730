"""Calls between clusters that each have a real istiod, with real ztunnels and the Envoys of istiod.

    make test-istiod ZTUNNEL=/path/to/ztunnel ISTIO=/path/to/checkout

The checkout needs `pilot-discovery`, `pilot-agent` and `istioctl` in its folder `out`. The tests use upstream
Envoy instead of Istio's build of Envoy.
"""

from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial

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
from tests.support.waiting import eventually, eventually_equal

__all__ = ["clusters", "pytestmark"]


# West's Services for each column of the table in docs/reference/modes.md. `old` has a sidecar that does not
# accept HBONE.
CALLEES = {
    "ambient": ("plain",),
    "behind a waypoint": ("reviews",),
    "sidecar": ("side", "old"),
    "outside ambient": ("bare",),
}
NAMES = [name for names in CALLEES.values() for name in names]


HEADLESS = """
apiVersion: v1
kind: Service
metadata:
  name: db
  namespace: data
  labels: {solo.io/service-scope: global}
  annotations: {peering.peerd.io/cluster-names: "true"}
spec: {clusterIP: None, selector: {app: db}, ports: [{name: http, port: 80, targetPort: 8080}]}
"""


def table():
    """Return the expected result for each caller and callee, from docs/reference/modes.md."""
    text = section("docs/reference/modes.md", "Who reaches whom")
    lines = text.partition("\n| caller |")[2].partition("\n\n")[0].splitlines()
    head, _, *rows = [[cell.strip() for cell in line.strip("|").split("|")] for line in lines]
    assert head == list(CALLEES)
    by_caller = {}
    for callers, *cells in rows:
        by_caller |= {caller: dict(zip(head, cells, strict=True)) for caller in callers.split(", ")}
    assert by_caller.keys() == {"ztunnel", "waypoint", "ingress", "sidecar"}
    return by_caller


def check(caller, call, expected):
    """Check a row of the table: first the calls that work, then the calls that fail."""
    for works in (True, False):
        names = [
            name for kind, names in CALLEES.items() for name in names if (expected[kind] == "works") is works
        ]
        with ThreadPoolExecutor(len(NAMES)) as pool:
            for name, answer in zip(
                names, pool.map(partial(_answer, caller, call, works), names), strict=True
            ):
                assert (answer == f"{name} in west") is works, f"{caller} calls {name}: {answer}"


def _answer(caller, call, works, name):
    if works:
        return eventually_equal(partial(call, name), f"{name} in west", caller, seconds=90)
    if caller != "ztunnel":  # an Envoy refuses calls with 503, once it knows the name
        eventually(lambda: "503" in call(name), f"{caller} refuses calls to {name}")
    return call(name)


async def test_calls_between_clusters_match_the_documented_table(two_api_servers, clusters):
    await with_istiod(two_api_servers, clusters, _call)


async def test_weights_hold_for_the_callers_of_istiod(two_api_servers, clusters):
    await with_istiod(two_api_servers, clusters, _weigh)


def _call(meshes, installed):
    (east, in_east), (west, there) = installed["east"], installed["west"]
    in_the_east, in_the_west = meshes
    documented = table()
    there.run(
        "helm upgrade peering manifests/charts/peering --namespace istio-system --reuse-values"
        " --set eastwest.sidecars=true"
    )
    _check_per_pod_names(meshes, installed)
    in_the_west.serve("plain", **GLOBAL)
    in_the_west.serve("reviews", **BEHIND_WAYPOINT)
    apply(there, waypoint())
    outside.serve(in_the_west, there, "bare", **GLOBAL)
    outside.serve(in_the_west, there, "side", ISTIOCTL, **GLOBAL)
    outside.serve(in_the_west, there, "old", ISTIOCTL, hbone=False, **GLOBAL)
    west.until(partial(west.ready, "waypoint", "shop"), "the waypoint is ready")

    front = in_the_east.pod("web", "front")
    in_east.run("kubectl create namespace shop")
    apply(in_east, INGRESS, *(ROUTE.replace("NAME", name) for name in NAMES))
    sidecar = outside.serve(in_the_east, in_east, "caller", ISTIOCTL)
    east.until(partial(east.ready, "ingress-istio", "shop"), "the ingress gateway is ready")
    address = next(pod.address for pod in east.pods.values() if pod.name.startswith("ingress-istio"))

    def by_name(name):
        return front.get(f"http://{name}.shop.mesh.internal/")

    def by_ingress(name):
        return front.get(f"http://{address}:8000/", "--header", f"Host: {name}.example.com")

    def by_sidecar(name):
        return sidecar.get(f"http://{name}.shop.mesh.internal/")

    callers = {"ztunnel": by_name, "ingress": by_ingress, "sidecar": by_sidecar}
    for caller in (*callers, "ztunnel"):  # the results must be the same after a while
        check(caller, callers[caller], documented[caller])
    expected = {"plain": "InMesh", "reviews": "InMesh", "side": "Sidecars", "old": "Sidecars"}
    for name, reason in {**expected, "bare": "OutsideMesh"}.items():
        eventually_equal(partial(condition, there, name), reason, f"the status of {name}")

    apply(in_east, waypoint(), *(WITHOUT_PODS.replace("NAME", name) for name in NAMES))
    east.until(partial(east.ready, "waypoint", "shop"), "the waypoint is ready")
    # With a policy for callers, west's waypoint would replace ours.
    for shell in (in_east, there):
        shell.run(DELETE_WAYPOINT_POLICY)
    for name in NAMES:
        eventually(
            partial(goes_through_waypoint, in_the_east, by_name, name), f"{name} has the caller's waypoint"
        )
    check("waypoint", by_name, documented["waypoint"])
    in_east.run(f"kubectl delete service {' '.join(NAMES)} --namespace shop")
    there.run("kubectl label service side old bare --namespace shop istio.io/use-waypoint=waypoint")
    for caller, call in {"ztunnel": by_name, "ingress": by_ingress}.items():
        check(f"{caller}, with a waypoint before every Service,", call, dict.fromkeys(CALLEES, "works"))
    _check_policies(there, west, front)


def _check_per_pod_names(meshes, installed):
    """Check the calls of ztunnels in the table of docs/apps/stateful-services.md."""
    east, west = meshes
    here = east.pod("data", "db", says="east", subdomain="db")
    members = {says: west.pod("data", "db", says=says, subdomain="db") for says in ("first", "second")}
    for _, shell in installed.values():
        apply(shell, HEADLESS)

    def check_answers(caller, name, expected):
        call = partial(caller.get, f"http://{name}.db.data.mesh.internal/")
        eventually(lambda: call() in expected, f"{caller.name} reaches {name}")
        assert {call() for _ in range(8)} <= expected, name

    for says, pod in members.items():
        check_answers(here, f"{pod.name}.west", {says})
        check_answers(members["first"], f"{pod.name}.west", {says})
    check_answers(here, "west", set(members))
    check_answers(members["first"], "east", {"east"})
    assert members["first"].get("http://west.db.data.mesh.internal/") not in {"east", *members}


def _weigh(meshes, installed):
    """Each cluster has one Pod. The weights must hold for a ztunnel and for an ingress gateway."""
    east, in_east = installed["east"]
    for mesh in meshes:
        mesh.serve("plain", **GLOBAL)
    front = meshes[0].pod("web", "front")
    apply(in_east, INGRESS, ROUTE.replace("NAME", "plain"))
    east.until(partial(east.ready, "ingress-istio", "shop"), "the ingress gateway is ready")
    address = next(pod.address for pod in east.pods.values() if pod.name.startswith("ingress-istio"))
    for here in (25, 90):
        weights = f"peering.peerd.io/weights=east={here},west={100 - here}"
        in_east.run(f"kubectl annotate --overwrite service plain --namespace shop {weights}")
        expected = {"plain in east": here, "plain in west": 100 - here}
        front.expect_shares("http://plain.shop.mesh.internal/", expected)
        front.expect_shares(f"http://{address}:8000/", expected, "--header", "Host: plain.example.com")


def _check_policies(there, west, front):
    """Check that a waypoint's policy and a canary waypoint's weight apply to calls from another cluster."""
    url = "http://reviews.shop.mesh.internal"
    apply(there, waypoint())
    eventually(lambda: "403" in front.get(f"{url}/admin"), "the waypoint denies what its policy says")
    apply(there, waypoint("canary", "/new"))
    west.until(partial(west.ready, "canary", "shop"), "the new waypoint is ready")
    there.run("kubectl label service reviews --namespace shop istio.io/use-waypoint-canary=canary")

    def denied():
        answers = Counter(front.get(f"{url}/new") for _ in range(60))
        print(answers)  # pytest shows it if the test fails
        return sum(count for answer, count in answers.items() if "403" in answer)

    # istiod does not tell a running canary about its new Service (docs/reference/modes.md).
    there.run("kubectl wait gateway/canary --namespace shop --for condition=Programmed --timeout 90s")
    there.run("kubectl delete pod --namespace shop --selector gateway.networking.k8s.io/gateway-name=canary")
    for weight, expected in ((50, range(11, 50)), (100, range(60, 61)), (0, range(1))):
        name = f"istio.io/use-waypoint-canary-weight={weight}"
        there.run(f"kubectl annotate service reviews --overwrite --namespace shop {name}")
        eventually(lambda expected=expected: denied() in expected, f"the canary gets {weight} % of the calls")
