"""Labels determine a workload's canonical name, and the revision to which an object belongs."""

import pytest

from peerd.derive import labels


@pytest.mark.parametrize(
    ("object_labels", "name", "revision"),
    [
        ({}, "own", "latest"),
        ({"app": "a", "version": "v1"}, "a", "v1"),
        ({"app": "a", "app.kubernetes.io/name": "b", "app.kubernetes.io/version": "2"}, "b", "2"),
        (
            {
                "app.kubernetes.io/name": "b",
                "service.istio.io/canonical-name": "c",
                "service.istio.io/canonical-revision": "r",
                "version": "v1",
            },
            "c",
            "r",
        ),
        ({"app": ""}, "", "latest"),
    ],
)
def test_the_first_known_label_gives_the_canonical_name_and_revision(object_labels, name, revision):
    """The order is Istio's label, Kubernetes' recommended label, `app`, then the workload's name (§4.2)."""
    assert labels.canonical_name(object_labels, "own") == name
    assert labels.canonical_revision(object_labels) == revision


@pytest.mark.parametrize(
    ("object_labels", "revision", "ours"),
    [
        ({}, "r1", True),
        ({"istio.io/rev": "r1"}, "r1", True),
        ({"istio.io/rev": "r2"}, "r1", False),
        ({"istio.io/rev": "default"}, "", True),
        ({"istio.io/rev": "r1"}, "", True),
    ],
)
def test_objects_of_our_revision_or_without_one_count(object_labels, revision, ours):
    """If we have no revision, every object counts (wire-contract §4.1)."""
    assert labels.in_revision(object_labels, revision) is ours
