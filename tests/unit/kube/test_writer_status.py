"""How the writer handles peerd's own conditions, conditions of other controllers, and missing objects."""

import pytest

from peerd.kube.base import Response
from peerd.kube.objects import LiveObject
from tests.support.fakes.fake_apiserver.faults import status
from tests.support.rigs.writer_rig import STATUS, WriterRig, condition, conditions


@pytest.fixture
def rig():
    return WriterRig(ref=STATUS)


def gateway():
    return {"metadata": {"namespace": "istio-eastwest", "name": "west"}, "spec": {}}


def written(rig):
    return rig.api.get("gateways", "istio-eastwest", "west")["status"]["conditions"]


def by_type(rig):
    return {each["type"]: each for each in written(rig)}


async def test_conditions_keep_the_time_of_their_last_change(rig):
    other = {**condition("True", "Other"), "lastTransitionTime": "2020-01-01T00:00:00Z"}
    rig.api.put("gateways", {**conditions(other), "spec": {}})
    await rig.ensure(conditions(condition("True")))
    held = by_type(rig)
    assert held["Other"] == other
    first = held["Accepted"]["lastTransitionTime"]
    assert first == "2023-11-14T22:13:20Z"
    await rig.work(100)
    await rig.ensure(conditions(condition("True", reason="Other")))
    held = by_type(rig)
    assert (held["Accepted"]["reason"], held["Accepted"]["lastTransitionTime"]) == ("Other", first)
    await rig.ensure(conditions(condition("False")))
    held = by_type(rig)
    assert held["Accepted"]["lastTransitionTime"] == "2023-11-14T22:15:00Z"
    assert {each[-1] for each in rig.api.writes} == {"status"}


async def test_transitions_are_reported_once_they_are_written(rig):
    """A transition is a change of a condition's status or reason. A change of its message does not count."""
    rig.api.put("gateways", {**conditions(condition("True"), condition("False", "B")), "spec": {}})
    wanted = conditions(
        condition("True"), {**condition("False", "B"), "message": "new"}, condition("True", "C")
    )
    await rig.ensure(wanted)
    assert [(each.before, each.after["type"]) for each in rig.transitions] == [(None, "C")]
    rig.writer.ensure(
        STATUS, conditions(condition("False"), condition("False", "B", "Why"), condition("True", "C"))
    )
    await rig.work()
    assert [(each.before["status"], each.after["reason"]) for each in rig.transitions[1:]] == [
        ("True", "Known"),
        ("False", "Why"),
    ]


async def test_an_edit_of_a_status_whose_version_is_not_kept_is_undone():
    rig = WriterRig(watch=False, ref=STATUS)

    def watch(plural, namespace, name, tree):
        rig.writer.observe(
            STATUS, LiveObject(tree["metadata"]["uid"], "", {"status": tree.get("status", {})})
        )

    rig.api.changed = watch
    rig.api.put("gateways", gateway())
    await rig.ensure(conditions(condition("True")))
    tree = rig.api.get("gateways", "istio-eastwest", "west")
    tree["status"]["conditions"][0]["status"] = "False"
    rig.api.put("gateways", tree)
    await rig.work(4)
    assert len(rig.api.writes) == 1
    await rig.work(2)
    assert written(rig)[0]["status"] == "True"
    assert len(rig.api.writes) == 2


async def test_an_unneeded_condition_of_peerd_is_removed():
    rig = WriterRig(ref=STATUS)
    rig.writer._owns = "C".__eq__
    rig.api.put("gateways", gateway())
    await rig.ensure(conditions(condition("True"), condition("True", "C")))
    again = WriterRig(rig.api, ref=STATUS)
    again.writer._owns = "C".__eq__
    again._watch("gateways", "istio-eastwest", "west", rig.api.get("gateways", "istio-eastwest", "west"))
    await again.ensure(conditions(condition("True")))
    held = written(rig)
    assert [each["type"] for each in held] == ["Accepted"]
    await again.work(60)
    assert len(rig.api.writes) == 2


async def test_an_unneeded_status_removes_only_the_conditions_of_peerd(rig):
    other = {**condition("True", "Other"), "lastTransitionTime": "2020-01-01T00:00:00Z"}
    rig.api.put("gateways", {**conditions(other), "spec": {}})
    await rig.ensure(conditions(condition("True")))
    await rig.ensure(None)
    assert written(rig) == [other]


async def test_the_status_of_a_missing_object_is_written_when_it_exists(rig):
    await rig.ensure(conditions(condition("True")), 600)
    assert [each[0] for each in rig.api.requests] == ["GET"]
    rig.api.put("gateways", gateway())
    await rig.work(60)
    assert written(rig)


async def test_the_status_of_a_deleted_object_is_tried_until_the_watch_reports_that(rig):
    rig.api.put("gateways", gateway())
    rig.lagging = True
    rig.api.drop("gateways", "istio-eastwest", "west")
    await rig.ensure(conditions(condition("True")), 600)
    assert {each[0] for each in rig.api.requests} == {"PATCH"}
    assert 10 < len(rig.api.requests) < 30
    assert rig.notices == []
    rig.catch_up()
    rig.api.requests.clear()
    await rig.work(600)
    assert rig.api.requests == []


@pytest.mark.parametrize(
    ("cause", "notices"),
    [
        pytest.param("spec.ports: Required value", 0, id="deleted"),  # the answer of Kubernetes 1.34
        pytest.param("status.conditions[0].reason: Required value", 1, id="invalid"),
    ],
)
async def test_a_deleted_service_is_told_apart_from_an_invalid_status(rig, cause, notices):
    rig.api.put("gateways", gateway())
    rig.api.fail = [Response(422, status(422, "Invalid", f'Service "gone" is invalid: {cause}'))]
    await rig.ensure(conditions(condition("True")))
    assert len(rig.notices) == notices


async def test_a_status_is_written_after_the_api_server_was_restored(rig):
    """The object returns from a backup unchanged, so a watch reports nothing."""
    rig.api.put("gateways", gateway())
    lost, rig.lagging = rig.api.get("gateways", "istio-eastwest", "west"), True
    rig.api.drop("gateways", "istio-eastwest", "west")
    await rig.ensure(conditions(condition("True")), 20)
    rig.api.objects["gateways", "istio-eastwest", "west"] = lost
    await rig.work(60)
    assert written(rig)


async def test_the_status_of_an_object_that_came_back_is_written():
    rig = WriterRig(watch=False, ref=STATUS)
    rig.api.put("gateways", gateway())
    await rig.ensure(conditions(condition("True")))
    rig.api.drop("gateways", "istio-eastwest", "west")
    await rig.ensure(None, 60)
    rig.api.put("gateways", gateway())
    await rig.ensure(conditions(condition("True")), 60)
    assert written(rig)
