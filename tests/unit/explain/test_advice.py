"""The advice of `explain` leads to a call that works, and asks for nothing that is in place."""

import re

import pytest

from peerd.model.mode import RunMode
from tests.support.builders.kube_objects import HTTP, namespace, pod, service
from tests.support.rigs.addon import BY_RULE, ORDINARY
from tests.support.rigs.explained import CLIENT, GLOBAL, NAME, SCOPE, Mesh, server
from tests.support.wording import says

anybody = pytest.mark.parametrize("developer", [False, True], ids=["operator", "developer"])


def mesh_of(east, west, mode=RunMode.ADDON, annotations=None, **options):
    """*east* and *west* are the labels of the Service there. With None, east lacks it."""
    ours = [] if east is None else [service("reviews", east, ports=[HTTP])]
    theirs = service("reviews", west, ports=[HTTP], annotations=annotations)
    return Mesh(mode=mode, east=[CLIENT, *ours], west=[theirs, server()], **options)


@anybody
@pytest.mark.parametrize(
    "options", [{}, {"without_names": ["east", "west"]}, {"mode": RunMode.STANDALONE}], ids=str
)
@pytest.mark.parametrize(
    ("east", "west"),
    [(None, {}), ({}, BY_RULE), (GLOBAL, GLOBAL), ({SCOPE: "cluster"}, {SCOPE: "cluster"})],
    ids=str,
)
def test_who_adds_the_advised_labels_reaches_west_by_the_ordinary_name(east, west, options, developer):
    labels = {"east": east, "west": west}
    while (explanation := mesh_of(**labels, **options).explain(ORDINARY, developer=developer)).fails:
        verdict = explanation.verdict
        advice = re.search(r"in (east|west): .*label (?:it |the Service )?(\S+)=(\w+)", verdict)
        assert advice, verdict
        cluster, key, value = advice.groups()
        present = labels[cluster] or {}
        assert present.get(key) != value, verdict
        labels[cluster] = present | {key: value}
    assert [(step.cluster, step.result) for step in explanation.steps if step.kind == "pods"] == [
        ("west", "ok")
    ]


def test_our_own_unready_pod_comes_before_a_missing_label():
    both = service("reviews"), server(ready=False)
    assert "readiness" in Mesh(east=[CLIENT, *both], west=both).explain(ORDINARY).verdict


@anybody
@pytest.mark.parametrize("contexts", [True, False])
@pytest.mark.parametrize(
    ("host", "words"),
    [
        ("reviews.shop.svc.mesh.internal", f"perhaps you mean {NAME}"),
        ("reviws.shop.mesh.internal", f"perhaps you mean {NAME}"),
        ("reviws.shop", f"perhaps you mean {ORDINARY}"),
        ("other.shop.mesh.internal", "check the name"),
    ],
)
def test_a_mistyped_host_is_not_blamed_on_a_label(host, words, contexts, developer):
    verdict = mesh_of(BY_RULE, BY_RULE).explain(host, contexts=contexts, developer=developer).verdict
    assert words in verdict
    assert "label" not in verdict


def test_a_mistyped_cluster_is_not_blamed_on_an_annotation():
    mesh = mesh_of(None, BY_RULE, annotations={"peering.peerd.io/cluster-names": "true"})
    assert says(mesh.explain(f"wets.{NAME}").verdict, "explain.no-such-cluster", "wets")


def test_without_global_names_a_labelled_service_needs_only_another_name():
    verdict = mesh_of(BY_RULE, BY_RULE, without_names=["east"]).explain(NAME).verdict
    assert says(verdict, "explain.names-off")


def test_a_namespace_that_cannot_be_read_may_have_its_label():
    ambient = namespace("shop", {"istio.io/dataplane-mode": "ambient"})
    mesh = Mesh(east=[ambient, pod("client", "client", "10.0.0.1", ambient=False)])
    assert says(
        mesh.explain(NAME, developer=True, hidden=["Namespace"]).verdict, "explain.label-unread", "shop"
    )
