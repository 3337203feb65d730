"""A label or annotation with a wrong name, place or value is reported on the object that has it."""

import re

import pytest

from peerd.limits import KEY_PROBLEMS
from peerd.model.key import KEYS, BareMetadata
from peerd.model.keys import IMPORT_NAMESPACES, ISSUER
from peerd.model.mode import RunMode
from tests.support.builders import kube_objects
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, put, service
from tests.support.rigs.derived import derive
from tests.support.rigs.documented import ROOT

GATEWAY = "gateway.networking.k8s.io/v1\nkind: Gateway\nspec: {gatewayClassName: %s}"
OBJECTS = {
    "Service": "v1\nkind: Service\nspec: {clusterIP: 10.96.0.1, ports: [{port: 80}]}",
    "selector": "v1\nkind: Service\nspec: {selector: {solo.io/service-scope: global}}",
    "Namespace": "v1\nkind: Namespace",
    "Pod": "v1\nkind: Pod",
    "link": GATEWAY % "istio-remote",
    "ingress": GATEWAY % "istio",
    "ServiceEntry": "networking.istio.io/v1\nkind: ServiceEntry\nspec: {hosts: [a.example]}",
}
OURS = "peering.peerd.io/"
MISTAKES = {
    "UnknownKey": [
        ("Service", "labels: {Solo.io/service-scop: global}", "solo.io/service-scope,"),
        ("Service", "annotations: {service-scope: global}", "service-scope under metadata.labels"),
        ("Service", "annotations: {networking.istio.io/trafic-distribution: Any}", "/traffic-"),
        ("Service", "annotations: {example.com/failover: west}", f"{OURS}failover"),
        ("Service", "annotations: {peerd.io/cluster-weights-list: ''}", OURS),
        ("Namespace", "labels: {istio.io/use-waypont: w}", "istio.io/use-waypoint"),
        ("link", "annotations: {peering.peerd.io/expires: 1h}", f"{OURS}expire-after"),
        ("link", "annotations: {peering.peerd.io/draining-weight: '9'}", "solo.io/draining-weight"),
    ],
    "KeyInWrongField": [
        ("ServiceEntry", "annotations: {solo.io/service-scope: global}", "metadata.labels"),
        ("Namespace", "annotations: {istio.io/use-waypoint: w}", "metadata.labels"),
        ("Service", "labels: {networking.istio.io/traffic-distribution: Any}", "metadata.annotations"),
        ("selector", "", "metadata.labels"),
    ],
    "KeyOnWrongKind": [
        ("Pod", "annotations: {peering.peerd.io/weights: west=1}", "Service"),
        ("Namespace", "annotations: {peering.peerd.io/bridge: '*'}", "Service"),
        ("Service", "annotations: {solo.io/draining-weight: '9'}", "Gateway"),
    ],
    "InvalidKeyValue": [
        ("link", "annotations: {gateway.istio.io/trust-domain: 'spiffe://west'}", "no certificate matches"),
        ("Service", "labels: {solo.io/service-scope: Global}", "global, global-only"),
        ("Service", "labels: {istio.io/global: 'True'}", "true, false"),
        ("Namespace", "labels: {solo.io/service-takeover: 'yes'}", "means false"),
        ("Namespace", "labels: {istio.io/ingress-use-waypoint: 'yes'}", "true, false"),
        ("ingress", "labels: {istio.io/waypoint-for: Service}", "service, workload"),
        ("link", "annotations: {peering.peerd.io/allow-takeover: 'True'}", "true, false"),
        ("link", "annotations: {peering.peerd.io/import-namespaces: 'shop a*'}", "that entry is ignored"),
    ],
    "UnreadableRestriction": [
        ("Service", "labels: {solo.io/service-scope: local}", "the scope is cluster"),
        ("link", "annotations: {peering.peerd.io/issuer: ab}", "does not connect"),
    ],
}


def problems(kind, metadata):
    seen = derive(f"apiVersion: {OBJECTS[kind]}\nmetadata: {{name: x, {metadata}}}\n")
    return [each for each in seen.parts["diagnostics"].values() if each.code in MISTAKES]


@pytest.mark.parametrize("code", [pytest.param(code, marks=pytest.mark.provokes(code)) for code in MISTAKES])
def test_a_mistake_is_reported_once_with_its_fix(code):
    for kind, metadata, hint in MISTAKES[code]:
        assert list(problems(kind, metadata)) == [Reported(code, hint)], metadata


@pytest.mark.parametrize(
    ("kind", "metadata"),
    [
        ("Service", "labels: {istio.io/ingress-use-waypoint: 'True', exporter: node, importer: csv}"),
        ("Service", "annotations: {example.com/weights: heavy, gloo.solo.io/export-metrics: a}"),
        ("Service", "annotations: {networking.istio.io/traffic-distribution: preferclose}"),
        ("Service", "labels: &both {solo.io/service-scope: segment}, annotations: *both"),
        ("Pod", "labels: {solo.io/service-scope: global}, annotations: {prometheus.io/port: 80}"),
        ("ingress", "labels: {solo.io/service-scope: global}"),
        ("Service", "annotations: {hyperdx.io/export: a, peering.example.com/export-routes: b}"),
        ("Service", "labels: {service-scope: internal, solo.io/service-scope: global}"),
        ("Pod", "labels: {peerd.io/trusted-domains: 0a1b}"),
    ],
)
def test_valid_keys_and_those_of_others_are_not_reported(kind, metadata):
    assert problems(kind, metadata) == []


def test_a_restriction_is_reported_even_after_too_many_other_mistakes():
    many = "".join(f"{OURS}a{number}: b, " for number in range(100))
    codes = [each.code for each in problems("Service", f"annotations: {{{many}export-to: east}}")]
    assert sorted(codes) == ["UnknownKey"] * KEY_PROBLEMS.value + ["UnreadableRestriction"]


def test_the_restrictions_of_a_link_close_when_they_are_misspelt():
    link = BareMetadata({f"{OURS}import-namespaces": "shop"}, {f"{OURS}issuer": "ab" * 32})
    assert (IMPORT_NAMESPACES.read(link), ISSUER.read(link)) == (frozenset(), None)


def test_the_table_has_every_key_that_the_source_spells():
    source = "".join(path.read_text("utf-8") for path in (ROOT / "peerd").rglob("*.py"))
    others = set(re.findall(r'"((?:peering\.)?peerd\.io/[a-z][-\w]+)"', source)) - KEYS.keys()
    assert others == {f"{OURS}current", f"{OURS}former", "peerd.io/eastwest-controller"}, "these are no keys"


@pytest.mark.parametrize("mode", [RunMode.ADDON, RunMode.STANDALONE])
@pytest.mark.parametrize(
    ("copy", "is_copy"),
    [
        (kube_objects.pod("model-1", "reviews", "10.0.0.1"), True),
        (kube_objects.pod("reviews-migrate-1", "migrate", "10.0.0.1"), True),
        (kube_objects.pod("pending", "reviews", ""), True),
        ({"kind": "NetworkPolicy", "metadata": {"name": "reviews-public", "namespace": "shop"}}, True),
        (kube_objects.pod("ratings-1", "ratings", "10.0.0.1"), False),
        (kube_objects.pod("reviews-1", "reviews", "10.0.0.1", namespace="lab"), False),
        ({"kind": "NetworkPolicy", "metadata": {"name": "ratings", "namespace": "shop"}}, False),
    ],
    ids=lambda each: each if isinstance(each, bool) else each["metadata"]["name"],
)
def test_a_copy_of_a_services_key_is_no_mistake_while_the_service_has_it(mode, copy, is_copy):
    def is_reported():
        return "KeyOnWrongKind" in {each.code for each in cluster.diagnostics.values()}

    notes = {f"{OURS}failover": "west"}
    marked = put(copy["kind"], copy | {"metadata": copy["metadata"] | {"annotations": notes}})
    cluster = Cluster("east", [marked, service("reviews", annotations=notes)], mode=mode)
    assert is_reported() != is_copy
    cluster.apply([service("reviews")])
    assert is_reported()
