"""All followers receive the objects from a source, and peerd notices if the cluster was rebuilt."""

import pytest

from peerd.app.intake import Intake, LineageCheck
from peerd.model.changes import GeneratedChange, ObjectChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.core import Namespace
from peerd.model.kube.meta import AnnotatedMeta, ObjectKey
from peerd.observe.problems import Problems
from tests.support.reported import Reported

SYSTEM = ObjectKey("", "istio-system")


def namespace(uid, key=SYSTEM):
    return ObjectChange("Namespace", key, Namespace(AnnotatedMeta(name=key.name, uid=uid)))


def test_changes_reach_all_followers_in_order():
    problems = Problems()
    intake = Intake(problems)
    calls = []
    intake.followers += [
        lambda changes: calls.append(("first", changes)),
        lambda _changes: calls.append("then"),
    ]
    intake.generated_followers.append(calls.append)
    own = GeneratedChange("ServiceEntry", ObjectKey("shop", "autogen"), {})
    intake.apply([namespace("u")])
    intake.apply_generated([own])
    assert not intake.complete.is_set()
    intake.synced()
    intake.report("API server", (Diagnostic("a", "b", "c", "d"),))

    assert calls == [("first", [namespace("u")]), "then", [own]]
    assert intake.complete.is_set()
    assert len(problems.present()) == 1
    intake.report("API server", ())
    assert problems.present() == ()


@pytest.mark.provokes("ClusterRecreated")
def test_a_recreated_system_namespace_is_reported():
    problems = Problems()
    check = LineageCheck(problems, "istio-system", "first")
    check(
        [
            namespace("first"),
            namespace("other", ObjectKey("", "shop")),
            ObjectChange("Namespace", SYSTEM, None),
        ]
    )
    assert problems.present() == ()
    check([namespace("second")])
    (problem,) = problems.present()
    assert problem.object == "Namespace/istio-system"
    assert problem == Reported("ClusterRecreated", "first")
    check([namespace("first")])
    assert problems.present() == ()
