"""Without an istiod, ztunnels refuse all that a policy for an Envoy could refuse, and little else."""

import pytest

from peerd.derive.names.generated_names import service_entry_name
from peerd.limits import COMPARED_RULES
from peerd.model.mode import RunMode
from tests.support.builders.attached import TO_CLASS, TO_ENTRY, TO_SERVICE, TO_WAYPOINT, waypoint
from tests.support.oracles.ztunnel_admission import Caller, lets_in
from tests.support.rigs.clusters import Cluster, gone, pod, put, put_all, service, system
from tests.support.rigs.compared import policy
from tests.unit.derive.builders import GLOBAL, manifest

WEB, ADMIN = (
    {"name": "http", "port": 80, "targetPort": 8080},
    {"name": "admin", "port": 81, "targetPort": 8081},
)
METRICS, EVERYBODY = 9090, {"lab", "friend", "shop", ""}
PATH = {"to": [{"operation": {"paths": ["/admin"]}}]}
PODS, TARGET = {"labels": {"app": "reviews"}}, {"targetRefs": [TO_SERVICE]}
BOUND = service("reviews", {"istio.io/use-waypoint": "wp"}, ports=(WEB, ADMIN))


def of(*namespaces, **more):
    return {"from": [{"source": {"namespaces": list(namespaces), **more}}]}


def on(port, field="ports"):
    return {"to": [{"operation": {field: [str(port)]}}]}


def deny(*rules, **options):
    return policy("deny", *rules, action="DENY", **options)


def east(*objects, mode=RunMode.STANDALONE):
    own = service("reviews", ports=(WEB, ADMIN)), pod("reviews-1", "reviews", "10.1.0.1")
    return Cluster("east", [system("east"), *own, *objects], mode=mode)


def refused(cluster, port=8080, callers=EVERYBODY):
    """Return the namespaces whose connections the Pod refuses. The empty one calls in plain text."""
    (workload,) = cluster.workloads_of("shop/reviews.shop.svc.cluster.local")
    calls = {name: Caller(name and "cluster.local", name, "default", port=port) for name in callers}
    return {name for name, call in calls.items() if not lets_in(workload, cluster.policies, call)}


NOBODY, LAB, STRANGERS = set(), {"lab"}, EVERYBODY - {"friend"}
CASES = {  # who is refused on the ports 8080, 8081 and 9090
    "a path for one caller": ([deny(of("lab") | PATH, **PODS)], LAB, LAB, LAB),
    "a path for all": ([deny(PATH, **PODS)], EVERYBODY, EVERYBODY, EVERYBODY),
    "a claim": (
        [deny(of("lab") | {"when": [{"key": "request.auth.claims[a]", "values": ["b"]}]})],
        LAB,
        LAB,
        LAB,
    ),
    "an authorizer": (
        [policy("p", on(8081), action="CUSTOM", provider={"name": "opa"})],
        NOBODY,
        EVERYBODY,
        NOBODY,
    ),
    "a DENY for the Service": ([deny(of("lab") | PATH, **TARGET)], LAB, LAB, NOBODY),
    "a DENY for its port": ([deny(of("lab") | on(81), **TARGET)], NOBODY, LAB, NOBODY),
    "a DENY for its other ports": ([deny(of("lab") | on(81, "notPorts"), **TARGET)], LAB, NOBODY, NOBODY),
    "an ALLOW for the Service": ([policy("p", of("friend"), **TARGET)], STRANGERS, STRANGERS, NOBODY),
    "an ALLOW without rules": ([policy("p", **TARGET)], EVERYBODY, EVERYBODY, NOBODY),
    "two ALLOWs": (
        [policy("p", of("friend"), **TARGET), policy("q", on(80), **TARGET)],
        NOBODY,
        STRANGERS,
        NOBODY,
    ),
    "an exception": (
        [policy("p", of("*", notNamespaces=["lab"]), **TARGET)],
        {"lab", ""},
        {"lab", ""},
        NOBODY,
    ),
    "beside an ALLOW for the Pods": (
        [policy("p", of("friend", "lab"), **TARGET), policy("q", of("friend", "shop"), **PODS)],
        STRANGERS,
        STRANGERS,
        {"lab", ""},
    ),
    "its global name": ([deny(of("lab"), targetRefs=[TO_ENTRY])], LAB, LAB, NOBODY),
    "a missing waypoint": ([BOUND, deny(of("lab"), targetRefs=[TO_WAYPOINT])], LAB, LAB, NOBODY),
    "its class": (
        [BOUND, deny(of("lab"), targetRefs=[TO_CLASS], namespace="istio-system")],
        LAB,
        LAB,
        NOBODY,
    ),
}


@pytest.mark.parametrize("case", CASES)
@pytest.mark.provokes("PolicyMadeStricter")
def test_a_policy_for_an_envoy_counts_on_the_strict_side(case):
    objects, *expected = CASES[case]
    cluster = east(*objects)
    assert [refused(cluster, port) for port in (8080, 8081, METRICS)] == expected
    codes = {each.code for each in cluster.diagnostics.values()}
    assert "PolicyMadeStricter" in codes
    assert "PolicyWithoutProxy" not in codes


@pytest.mark.parametrize(
    "objects",
    [
        [deny(of("lab") | PATH, annotations={"istio.io/dry-run": "true"}, **TARGET)],
        [policy("p", of("lab"), action="AUDIT", **TARGET)],
        [deny(of("lab"), targetRefs=[TO_WAYPOINT])],
        [deny(of("lab"), **TARGET), BOUND, *put_all(*waypoint())],
        [deny(of("lab"), **TARGET), gone("AuthorizationPolicy", "shop", "deny")],
        [service("reviews", namespace="istio-system"), deny(of("lab"), namespace="istio-system", **TARGET)],
    ],
    ids=["a dry run", "an audit", "an unused waypoint", "a running waypoint", "deleted", "another namespace"],
)
def test_other_policies_do_not_reach_the_pods(objects):
    assert not refused(east(*objects))


def test_a_policy_for_the_global_name_of_an_entry_with_a_dot_reaches_its_pods():
    """The name of such a generated ServiceEntry ends with a hash."""
    spec = {"hosts": ["db.example"], "resolution": "STATIC", "workloadSelector": PODS}
    spec["ports"] = [{"number": 80, "name": "http"}]
    target = TO_ENTRY | {"name": service_entry_name("shop", "db.prod")}
    entry = manifest("ServiceEntry", "db.prod", spec, labels=GLOBAL)
    assert refused(east(entry, deny(of("lab"), targetRefs=[target]))) == LAB


def test_a_policy_that_cannot_be_read_refuses_everybody():
    assert refused(east(policy("p", doubtful=True, **TARGET), policy("q", {}, **TARGET))) == EVERYBODY


def test_with_an_istiod_the_rules_stay_as_istiod_writes_them():
    assert not refused(east(deny(of("lab") | PATH, **PODS), policy("p", **TARGET), mode=RunMode.ADDON))


def test_allow_rules_over_the_limit_admit_nobody():
    names = [f"team-{n}" for n in range(COMPARED_RULES.value + 1)]
    assert refused(east(policy("p", *map(of, names), **TARGET)), callers=names) == {names[-1]}


def by_hand(name="db", namespace="shop", *, is_pod=False, **spec):
    """Return a Service without a selector, and its EndpointSlice."""
    meta = {"name": name, "namespace": namespace}
    endpoint = {"addresses": ["10.1.0.1" if is_pod else "203.0.113.7"]}
    endpoint |= {"targetRef": {"kind": "Pod", "name": "reviews-1"}} if is_pod else {}
    slice_ = {"addressType": "IPv4", "endpoints": [endpoint], "ports": [{"name": "http", "port": 8080}]}
    return [
        put("Service", {"metadata": meta, "spec": {"clusterIP": "10.96.0.77", "ports": [WEB], **spec}}),
        put("EndpointSlice", {"metadata": meta | {"labels": {"kubernetes.io/service-name": name}}, **slice_}),
    ]


def outside(resolution, **spec):
    spec |= {"hosts": ["db.shop.svc.cluster.local"], "ports": [{"number": 80, "name": "http"}]}
    return [manifest("ServiceEntry", "db", spec | {"resolution": resolution, "addresses": ["192.0.2.7"]})]


@pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])
@pytest.mark.parametrize(
    ("objects", "target"),
    [
        (by_hand(), TO_SERVICE),
        (by_hand(is_pod=True), TO_SERVICE),
        (by_hand(is_pod=True, selector={"app": "db"}), TO_SERVICE),
        (outside("STATIC", endpoints=[{"address": "203.0.113.7"}]), TO_ENTRY),
        (outside("DNS"), TO_ENTRY),
    ],
)
def test_endpoints_that_would_not_enforce_a_policy_get_no_calls(objects, target, mode):
    cluster, key = east(*objects, mode=mode), "shop/db.shop.svc.cluster.local"
    cluster.apply([policy("p", of("friend"), targetRefs=[target | {"name": "db"}])])
    assert bool(cluster.workloads_of(key)) is mode.has_istiod
    assert ("PolicyMadeStricter" in cluster.codes("AuthorizationPolicy/shop/p")) is not mode.has_istiod
    assert not refused(cluster)
    cluster.apply([gone("AuthorizationPolicy", "shop", "p")])
    assert cluster.workloads_of(key)


@pytest.mark.parametrize(
    ("name", "namespace", "spec"), [("kubernetes", "default", {}), ("db", "shop", {"clusterIP": "None"})]
)
def test_a_service_that_cannot_close_keeps_its_error(name, namespace, spec):
    rule = policy("p", targetRefs=[TO_SERVICE | {"name": name}], namespace=namespace)
    cluster = east(*by_hand(name, namespace, **spec), rule)
    assert cluster.workloads_of(f"{namespace}/{name}.{namespace}.svc.cluster.local")
    assert "PolicyWithoutProxy" in cluster.codes(f"AuthorizationPolicy/{namespace}/p")
