"""Clusters differ in the policies of a global service if their meaning differs, and only then."""

import hashlib

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from peerd import limits
from peerd.app.pipeline import derivation_settings
from peerd.model.config import ServeConfig
from peerd.model.differences import Aspect, Comparison, Difference, Gap, NotCompared
from peerd.model.federation import Freshness
from peerd.model.mode import RunMode
from peerd.peering.core.digests import encode_digests
from peerd.peering.core.resources import service_payload
from tests.support.builders.attached import TO_CLASS, TO_ENTRY, TO_SERVICE, TO_WAYPOINT
from tests.support.reported import Reported
from tests.support.rigs.clusters import gone, put
from tests.support.rigs.compared import (
    REVIEWS,
    callers,
    cluster,
    hear,
    labelled_pod,
    mtls,
    policy,
    reviews,
    serving,
)
from tests.support.rigs.worlds import finish, from_scratch
from tests.unit.derive.builders import manifest, waypoint

A, B = callers("x.example/ns/shop/sa/a"), callers("x.example/ns/shop/sa/b")
GET = {"to": [{"operation": {"methods": ["GET"]}}]}
ROOT = "istio-system"
OLD, NEW = "2026-01-01T00:00:00Z", "2026-02-01T00:00:00Z"
GUARDED = [waypoint(), reviews("wp")]
SAME = Comparison(clusters=2)


def at(*targets, rule=GET, **more):
    known = {each["kind"]: each for each in (TO_SERVICE, TO_ENTRY, TO_WAYPOINT, TO_CLASS)}
    return policy("l7", rule, targetRefs=[known[kind] | {"name": name} for kind, name in targets], **more)


def own(name, *more):
    return callers(f"{name}.example/ns/shop/sa/a", *more)


EVERY_CLUSTER = callers(*(f"{name}.example/ns/shop/sa/b" for name in ("east", "west")))
EQUAL = {
    "names, and the order of rules": ([policy("a", A, B)], [policy("z", B), policy("y", A, B)]),
    "the order of items": (
        [policy("a", {"from": [*A["from"], *B["from"]], "to": [{"operation": {"ports": ["80", "81"]}}]})],
        [policy("a", {"from": [*B["from"], *A["from"]], "to": [{"operation": {"ports": ["81", "80"]}}]})],
    ),
    "selector or namespace": ([policy("a", A, labels=REVIEWS)], [policy("a", A), policy("nothing")]),
    "namespace or root": ([policy("a", A)], [policy("a", A, namespace=ROOT)]),
    "another label of the Pods": (
        [policy("a", A, labels=REVIEWS)],
        [policy("a", A, labels={"tier": "back"})],
    ),
    "the default action": ([policy("a", A)], [policy("a", A, action="ALLOW")]),
    "an account's namespace": (
        [policy("a", {"from": [{"source": {"serviceAccounts": ["a"]}}]})],
        [policy("a", {"from": [{"source": {"serviceAccounts": ["shop/a"]}}]})],
    ),
    "one named trust domain": ([policy("a", own("east"))], [policy("a", own("east"))]),
    "each own trust domain": ([policy("a", own("east"))], [policy("a", own("west"))]),
    "the own and all": ([policy("a", own("east"), EVERY_CLUSTER)], [policy("a", own("west"), EVERY_CLUSTER)]),
    "the own in a condition": tuple(
        [policy("a", {"when": [{"key": "source.principal", "values": [f"{name}.example/*"]}]})]
        for name in ("east", "west")
    ),
    "another app": ([policy("a", A, labels={"app": "ratings"})], []),
    "other Pods": ([policy("a", A, labels={"istio": "ingress"}, namespace=ROOT)], []),
    "another namespace": ([policy("a", A, namespace="bank"), mtls("a", "STRICT", namespace="bank")], []),
    "a dry run": ([policy("a", A, annotations={"istio.io/dry-run": "true"})], []),
    "a DENY without rules": ([policy("a", action="DENY")], []),
    "a target without a waypoint": ([at(("Service", "reviews"))], []),
    "the default mode": ([mtls("a", "PERMISSIVE")], []),
    "an inherited mode": (
        [mtls("a", "STRICT", namespace=ROOT), mtls("b", "UNSET", REVIEWS)],
        [mtls("c", "STRICT", {"tier": "back"}, ports={"80": "STRICT"})],
    ),
    "the age of competing modes": (
        [mtls("a", "STRICT", created=OLD), mtls("b", "DISABLE", created=NEW)],
        [mtls("a", "STRICT", created=NEW), mtls("b", "DISABLE", created=OLD)],
    ),
    "a mode that loses": (
        [mtls("a", "STRICT", created=OLD), mtls("b", "DISABLE", created=NEW)],
        [mtls("a", "STRICT")],
    ),
    "the waypoint's name": (
        [*GUARDED, at(("Gateway", "wp"))],
        [
            waypoint("gate.shop.svc.cluster.local", "gate"),
            reviews("gate"),
            at(("Service", "reviews"), ("ServiceEntry", "autogen.shop.reviews")),
        ],
    ),
}
DIFFERENT = {
    Aspect.AUTHORIZATION: {
        "a missing policy": ([policy("a", A, labels=REVIEWS)], []),
        "a caller": ([policy("a", A)], [policy("a", B)]),
        "the action": ([policy("a", A)], [policy("a", A, action="DENY")]),
        "the provider": tuple([policy("a", A, action="CUSTOM", provider={"name": each})] for each in "xy"),
        "a negation": (
            [policy("a", {"from": [{"source": {"namespaces": ["a"]}}]})],
            [policy("a", {"from": [{"source": {"notNamespaces": ["a"]}}]})],
        ),
        "and, not or": ([policy("a", A | GET)], [policy("a", A, GET)]),
        "nobody or everybody": ([policy("a")], [policy("a", {})]),
        "nobody or no policy": ([policy("a", namespace=ROOT)], []),
        "a dry run": ([policy("a", A)], [policy("a", A, annotations={"istio.io/dry-run": "true"})]),
        "a third trust domain": ([policy("a", own("east"))], [policy("a", own("north"))]),
        "a label of the Pods": ([policy("a", A, labels={"tier": "back"})], []),
        "a label, from the root": ([policy("a", A, labels={"tier": "back"}, namespace=ROOT)], []),
        "a version that runs nowhere": ([policy("a", A, labels=REVIEWS | {"version": "v9"})], []),
    },
    Aspect.AUTHENTICATION: {
        "the mesh": ([mtls("a", "STRICT", namespace=ROOT)], []),
        "an exception": ([mtls("a", "STRICT")], [mtls("a", "STRICT"), mtls("b", "PERMISSIVE", REVIEWS)]),
        "an exception by label": (
            [mtls("a", "STRICT")],
            [mtls("a", "STRICT"), mtls("b", "PERMISSIVE", {"tier": "back"})],
        ),
        "a port": (
            [mtls("a", "STRICT", REVIEWS)],
            [mtls("a", "STRICT", REVIEWS, ports={"80": "PERMISSIVE"})],
        ),
    },
    Aspect.WAYPOINT: {
        "none": ([*GUARDED, at(("Gateway", "wp"))], []),
        "one that does not exist": (GUARDED, [reviews("wp")]),
    },
    Aspect.WAYPOINT_AUTHORIZATION: {
        "the Service": ([*GUARDED, at(("Service", "reviews"))], GUARDED),
        "the Gateway": ([*GUARDED, at(("Gateway", "wp"))], [*GUARDED, at(("Gateway", "wp"), rule=A)]),
        "the class": ([*GUARDED, at(("GatewayClass", "istio-waypoint"), namespace=ROOT)], GUARDED),
        "the global name": ([*GUARDED, at(("Gateway", "wp"))], [*GUARDED, at(("Service", "reviews"))]),
        "its Pods": (
            [*GUARDED, policy("a", A, labels={"gateway.networking.k8s.io/gateway-name": "wp"})],
            GUARDED,
        ),
    },
}


@pytest.mark.parametrize("case", EQUAL)
def test_another_spelling_is_no_difference(case):
    east, west = map(
        lambda name, objects: serving(name, *objects), ("east", "west"), EQUAL[case], strict=True
    )
    assert (hear(east, west), hear(west, east)) == (SAME, SAME)


@pytest.mark.parametrize(("aspect", "case"), [(a, case) for a, cases in DIFFERENT.items() for case in cases])
def test_both_clusters_see_a_difference(aspect, case):
    ours, theirs = DIFFERENT[aspect][case]
    east, west = serving("east", *ours), serving("west", *theirs)
    expected = Comparison((Difference(aspect, (("east",), ("west",))),), clusters=2)
    assert (hear(east, west), hear(west, east)) == (expected, expected)


def test_an_alias_is_our_trust_domain():
    config = {
        "metadata": {"name": "istio", "namespace": ROOT},
        "data": {"mesh": "trustDomainAliases: [old.example]"},
    }
    east = serving("east", put("ConfigMap", config), policy("a", own("old")))
    assert hear(east, serving("west", policy("a", own("west")))) == SAME


def test_a_service_entry_is_compared_too():
    spec = {"hosts": ["db.example"], "resolution": "STATIC", "ports": [{"number": 80, "name": "tcp"}]}
    spec["workloadSelector"] = {"labels": REVIEWS}
    entry = manifest("ServiceEntry", "reviews", spec, labels={"solo.io/service-scope": "global"})
    west = cluster("west", entry, labelled_pod(), policy("a", A, labels=REVIEWS))
    assert hear(serving("east", policy("a", A)), west) == SAME
    assert hear(serving("east"), west).differences


FILES = [
    *GUARDED,
    at(("Service", "reviews")),
    policy("all", own("east"), labels=REVIEWS),
    policy("v1", A, labels={"version": "v1"}),
    policy("v2", B, labels=REVIEWS | {"version": "v2"}),
    mtls("v2", "STRICT", {"version": "v2"}),
]


@pytest.mark.parametrize("mode", RunMode)
def test_the_same_files_never_differ_in_any_mode_whatever_pods_run(mode):
    east, west = serving("east", *FILES), serving("west", *FILES, mode=mode)
    digests = west.exports["shop/reviews"].policies
    for step in (labelled_pod(2, version="v2"), *(gone("Pod", "shop", f"reviews-{n}") for n in (1, 2))):
        west.apply([step])
        assert west.exports["shop/reviews"].policies == digests
        assert (hear(east, west), hear(west, east)) == (SAME, SAME)


def test_a_rollout_to_pods_with_other_policies_sends_nothing():
    west = serving("west", *FILES[3:])
    before = service_payload(west.exports["shop/reviews"])
    west.apply([labelled_pod(2, version="v2"), gone("Pod", "shop", "reviews-1")])
    assert service_payload(west.exports["shop/reviews"]) == before


def test_no_name_or_text_of_a_policy_is_sent():
    secret = policy("secret", callers("secret/ns/secret/sa/secret"), labels={"secret": "secret"})
    summary = serving("west", secret).exports["shop/reviews"]
    assert summary.policies.selectors
    assert b"secret" not in service_payload(summary)


def test_only_the_setting_off_withholds_digests():
    sends = [
        derivation_settings(ServeConfig(source="kube", state_dir="x", share_view=each)).sends_digests
        for each in ("auto", "on", "off")
    ]
    assert sends == [True, True, False]


def test_the_digests_of_this_scheme_never_change():
    """A peer of an earlier release has these. Other values need another DIGEST_SCHEME."""
    digests = serving("east", *FILES).exports["shop/reviews"].policies
    for told, expected in ((replace(digests, pods=None), "e21f3fdfb200213f"), (digests, "735615f65ea6f796")):
        encoded = encode_digests(told).SerializeToString(deterministic=True)
        assert hashlib.sha256(encoded).hexdigest()[:16] == expected


# -- who is compared -------------------------------------------------------------------------------------


def test_a_cluster_that_only_imports_is_no_difference_and_compares_the_others():
    west, north = serving("west", policy("a", A)), serving("north", policy("a", A))
    assert hear(cluster("east"), west, north) == SAME
    north.apply([policy("a", B)])
    assert hear(cluster("east"), west, north).differences == (
        Difference(Aspect.AUTHORIZATION, (("north",), ("west",))),
    )


def test_a_service_without_pods_counts_only_if_its_namespace_has_policies():
    east, west = (
        cluster("east", reviews(), mtls("a", "STRICT", namespace=ROOT)),
        serving("west", policy("a", A)),
    )
    assert hear(west, east) == Comparison((), (NotCompared("east", Gap.ONLY_CALLS),), 1)
    east.apply([policy("a", B), gone("PeerAuthentication", ROOT, "a")])
    assert [each.aspect for each in hear(west, east).differences] == [Aspect.AUTHORIZATION]


def test_without_pods_other_labels_are_not_judged():
    west, north = serving("west", policy("a", A, labels={"tier": "back"})), serving("north")
    assert hear(cluster("east"), west, north) == Comparison((), (NotCompared("east", Gap.NO_PODS),), 2)


def test_a_silent_or_stale_peer_is_not_compared():
    east, west = serving("east", policy("a", A)), serving("west", sends_digests=False)
    assert hear(east, west) == Comparison((), (NotCompared("west", Gap.SILENT),), 1)
    assert hear(west, east).differences
    assert hear(west, east, freshness=Freshness.STALE) == Comparison((), (NotCompared("east", Gap.STALE),), 1)


def test_an_annotation_excuses_one_cluster_in_what_it_names():
    east, north = serving("east", policy("a", A)), serving("north", policy("a", B))
    west = serving("west", reviews(may_differ="Authorization, waypont"), mtls("a", "STRICT"))
    assert hear(east, west, north).differences == (
        Difference(Aspect.AUTHORIZATION, (("east",), ("north",))),
        Difference(Aspect.AUTHENTICATION, (("west",), ("east", "north"))),
    )
    assert Reported("InvalidKeyValue", "'waypont'") in west.problems("Service/shop/reviews")


def test_a_service_inherits_the_annotation_of_its_namespace():
    shop = put(
        "Namespace", {"metadata": {"name": "shop", "annotations": {"peering.peerd.io/may-differ": "all"}}}
    )
    east, west = serving("east"), serving("west", shop, *GUARDED, policy("a", A))
    assert hear(east, west) == Comparison((), (NotCompared("west", Gap.MEANT),), 2)
    west.apply([reviews(may_differ="none")])
    assert hear(east, west).differences


@pytest.mark.parametrize(
    "selectors",
    [
        [{"team": str(n)} for n in range(limits.COMPARED_SELECTORS.value + 1)],
        [{f"team-{n}": "x", "app": "other"} for n in range(limits.COMPARED_SELECTORS.value + 1)],
        [{str(n): "x" for n in range(limits.COMPARED_LABELS.value + 1)}],
    ],
)
def test_too_many_selectors_are_equal_or_not_compared(selectors):
    files = [policy(f"p{n}", A, labels=each) for n, each in enumerate(selectors)]
    east, west = serving("east", *files), serving("west", *files)
    assert hear(east, west) == SAME
    west.apply([policy("p0", B, labels=selectors[0]), mtls("a", "STRICT")])
    result = hear(east, west)
    assert [each.aspect for each in result.differences] == [Aspect.AUTHENTICATION]
    assert [each.reason for each in result.not_compared] == [Gap.TOO_MANY] * 2


# -- cost ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])
def test_a_peers_further_allow_changes_nothing_that_is_pushed_or_written(mode):
    east, west = serving("east", policy("b", B), mode=mode), serving("west", policy("b", B))
    hear(east, west)
    before = {part: dict(records) for part, records in east.parts.items()}
    west.apply([policy("a", A)])
    assert hear(east, west).differences
    assert east.parts == before


def test_a_policy_costs_only_work_for_the_services_that_it_concerns():
    def runs(count):
        apps = [f"app{n}" for n in range(count)]
        objects = [reviews(name=app, clusterIP="None") for app in apps]
        objects += [policy(app, A, labels={"app": app}) for app in apps]
        world, counts = cluster("east", *objects).world, []
        for change in (policy("app0", B, labels={"app": "app0"}), policy("all", GET)):
            before = world.transformations
            world.apply([change])
            counts += [len(finish(world).exports), world.transformations - before]
        return counts

    small, large = runs(5), runs(50)
    assert (small[:2], large[2]) == (large[:2], 50)
    assert large[0] == 1
    assert large[3] <= 10 * small[3]


_CASES = [*EQUAL.values(), *(each for cases in DIFFERENT.values() for each in cases.values())]
_OBJECTS = [each for case in _CASES for side in case for each in side]


@settings(max_examples=15)
@given(st.lists(st.tuples(st.sampled_from(_OBJECTS), st.booleans()), max_size=12))
def test_any_history_gives_the_digests_of_a_fresh_start(steps):
    east = serving("east")
    for change, is_gone in steps:
        east.apply([gone(change.kind, change.key.namespace, change.key.name) if is_gone else change])
    assert from_scratch(east.inputs, east.world.mesh.settings).exports == east.exports
