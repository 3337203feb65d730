"""The writer makes few writes. It deletes only on request, and only with proof that peerd made the object."""

import pytest

from peerd.kube.notices import NoticeKind
from peerd.kube.objects import Ref, live_object
from tests.support.fakes.fake_objects import FakeObjects
from tests.support.rigs.writer_rig import ENTRIES, REF, WriterRig, entry


@pytest.fixture
def rig():
    return WriterRig()


def of_a_user(*hosts):
    return {"metadata": {"namespace": "shop", "name": REF.name}, "spec": {"hosts": list(hosts)}}


async def test_a_requested_object_is_written_once(rig):
    await rig.ensure(entry())
    assert rig.spec() == {"hosts": ["web.shop.mesh.internal"]}
    assert rig.api.get("serviceentries", "shop", REF.name)["kind"] == "ServiceEntry"
    await rig.ensure(entry(), 60)
    assert [each[0] for each in rig.api.requests] == ["GET", "PATCH"]
    assert rig.writer.counts["ServiceEntry", "apply", "ok"] == 1


async def test_of_several_changes_only_the_last_one_is_written(rig):
    await rig.ensure(entry())
    rig.writer.ensure(REF, entry(hosts=("a",)))
    await rig.ensure(entry(hosts=("b",)))
    assert rig.spec() == {"hosts": ["b"]}
    assert len(rig.api.writes) == 2


async def test_a_change_that_is_taken_back_at_once_is_not_written(rig):
    await rig.ensure(entry())
    rig.writer.ensure(REF, None)
    await rig.ensure(entry())
    assert len(rig.api.writes) == 1


async def test_after_a_restart_only_differences_are_written(rig):
    await rig.ensure(entry())
    again = WriterRig(rig.api)
    for key, tree in list(rig.api.objects.items()):
        again._watch(*key, tree)
    rig.api.requests.clear()
    again.writer.ensure(REF, entry())
    assert again.writer.pending == 0  # this also holds on a replica that does not write
    await again.work(60)
    assert rig.api.requests == []
    await again.ensure(entry(hosts=("b",)))
    assert [each[0] for each in rig.api.requests] == ["PATCH"]


async def test_unknown_objects_are_not_deleted(rig):
    rig.api.put("serviceentries", entry())
    rig.api.put("serviceentries", {"metadata": {"namespace": "shop", "name": "users"}, "spec": {}})
    await rig.work(600)
    assert rig.writer.unrequested() == [REF]
    assert rig.api.writes == []
    await rig.ensure(None)
    assert rig.spec() is None
    assert rig.writer.unrequested() == []


async def test_an_object_that_replaced_ours_is_not_deleted(rig):
    await rig.ensure(entry())
    rig.lagging = True
    rig.api.drop("serviceentries", "shop", REF.name)
    rig.api.put("serviceentries", of_a_user())
    await rig.ensure(None, 120)
    assert rig.spec() == {"hosts": []}


async def test_a_users_object_with_our_name_is_not_changed(rig):
    rig.api.put("serviceentries", of_a_user("u"))
    await rig.ensure(entry(), 120)
    assert rig.spec() == {"hosts": ["u"]}
    assert rig.reported == [(NoticeKind.TAKEN, "ServiceEntry/shop/autogen.shop.web")]
    assert [str(ref) for ref in rig.writer.problems()] == ["ServiceEntry/shop/autogen.shop.web"]
    rig.api.drop("serviceentries", "shop", REF.name)
    await rig.work(120)
    assert rig.spec() == {"hosts": ["web.shop.mesh.internal"]}
    assert rig.writer.problems() == {}


@pytest.mark.parametrize(
    ("edit", "field"),
    [
        (lambda tree: tree["spec"].update(hosts=["evil"]), "spec.hosts"),
        (lambda tree: tree["spec"].update(exportTo=["."]), "spec.exportTo"),
        (lambda tree: tree["metadata"]["labels"].clear(), "metadata.labels.peerd.io/generated"),
    ],
)
async def test_a_manual_edit_is_undone_and_reported(rig, edit, field):
    await rig.ensure(entry())
    tree = rig.api.get("serviceentries", "shop", REF.name)
    edit(tree)
    rig.api.put("serviceentries", tree)
    await rig.work(60)
    if field.startswith("metadata"):
        assert rig.reported == [(NoticeKind.TAKEN, "ServiceEntry/shop/autogen.shop.web")]
        return
    assert rig.spec() == {"hosts": ["web.shop.mesh.internal"]}
    assert rig.reported == [(NoticeKind.REVERTED, "ServiceEntry/shop/autogen.shop.web")]
    assert field in rig.notices[0].message


@pytest.mark.parametrize("is_late", [False, True])
async def test_what_the_previous_holder_wrote_is_no_edit(rig, is_late):
    """Replicas may differ for a moment. The watch may report the other's last write after the handover."""
    await rig.ensure(entry(), 60)
    rig.permitted, rig.lagging = 0.0, is_late
    rig.api.put(
        "serviceentries", rig.api.get("serviceentries", "shop", REF.name) | {"spec": {"hosts": ["a"]}}
    )
    await rig.work(60)
    rig.permitted = 9.0
    rig.writer.wake(inherited=True)
    await rig.work(1)
    rig.catch_up()
    await rig.work(60)
    assert (rig.spec(), rig.reported) == (entry()["spec"], [])
    rig.api.drop("serviceentries", "shop", REF.name)
    await rig.work(60)
    assert rig.reported == [(NoticeKind.REVERTED, str(REF))]


async def test_a_name_that_a_user_has_taken_is_checked_now_and_then(rig):
    rig = WriterRig(watch=False)
    rig.api.put("serviceentries", of_a_user("u"))
    await rig.ensure(entry(), 600)
    assert len(rig.api.requests) <= 20
    assert {each[0] for each in rig.api.requests} == {"GET"}
    assert len(rig.reported) == 1
    rig.api.drop("serviceentries", "shop", REF.name)
    await rig.work(70)
    assert rig.spec() == {"hosts": ["web.shop.mesh.internal"]}


async def test_a_users_object_in_place_of_ours_is_not_changed(rig):
    await rig.ensure(entry())
    rig.api.drop("serviceentries", "shop", REF.name)
    rig.lagging = True
    rig.api.put("serviceentries", of_a_user("u"))
    await rig.work(120)
    assert rig.spec() == {"hosts": ["u"]}
    assert rig.reported == [(NoticeKind.TAKEN, "ServiceEntry/shop/autogen.shop.web")]


@pytest.mark.parametrize(
    ("fields", "generated"),
    [
        ({"manager": "peerd", "operation": "Apply"}, True),
        ({"manager": "peerd", "operation": "Apply", "subresource": "status"}, False),
        ({"manager": "kubectl", "operation": "Apply"}, False),
    ],
)
def test_object_applied_by_peerd_is_generated_without_the_label(fields, generated):
    assert live_object({"metadata": {"labels": {}, "managedFields": [fields]}}).generated is generated


async def test_a_label_of_another_program_stays(rig):
    await rig.ensure(entry())
    tree = rig.api.get("serviceentries", "shop", REF.name)
    tree["metadata"]["labels"]["team"] = "blue"
    rig.api.put("serviceentries", tree)
    await rig.work(60)
    assert len(rig.api.writes) == 1
    await rig.ensure(entry(hosts=("b",)), 60)
    assert rig.api.get("serviceentries", "shop", REF.name)["metadata"]["labels"]["team"] == "blue"
    assert rig.notices == []


async def test_an_object_that_a_user_deletes_is_written_again(rig):
    await rig.ensure(entry())
    rig.api.drop("serviceentries", "shop", REF.name)
    await rig.work(60)
    assert rig.spec() == {"hosts": ["web.shop.mesh.internal"]}
    assert rig.reported == [(NoticeKind.REVERTED, "ServiceEntry/shop/autogen.shop.web")]


async def test_a_late_watch_causes_no_writes(rig):
    await rig.ensure(entry(hosts=("a",)))
    rig.lagging = True
    for host in "bcd":
        await rig.ensure(entry(hosts=(host,)), 1)
    rig.catch_up()
    await rig.work(120)
    assert len(rig.api.writes) == 4
    assert rig.notices == []
    assert rig.writer.pending == 0


async def test_an_older_version_that_stays_is_accepted_after_30_seconds(rig):
    """An API server has older versions after a restore from a backup."""
    await rig.ensure(entry(hosts=("a",)))
    rig.lagging = True
    await rig.ensure(entry(hosts=("b",)))
    rig.late.clear()
    rig.lagging = False
    tree = entry(hosts=("a",))
    tree["metadata"] |= {"uid": rig.api.get("serviceentries", "shop", REF.name)["metadata"]["uid"]}
    rig.api._version = 50
    rig.api.put("serviceentries", tree)
    await rig.work(29)
    assert rig.spec() == {"hosts": ["a"]}
    await rig.work(60)
    assert rig.spec() == {"hosts": ["b"]}


async def test_objects_deleted_while_nothing_watched_are_created_again(rig):
    rig.lagging = True
    await rig.ensure(entry())
    rig.api.drop("serviceentries", "shop", "autogen.shop.web")
    rig.late, rig.lagging = [], False
    await rig.work(20)
    assert rig.spec() is None
    await rig.work(40)
    assert rig.spec() is not None
    rig.api.requests.clear()
    await rig.work(600)
    assert rig.api.requests == []


async def test_writes_follow_their_order_and_deletes_reverse_it(rig):
    refs = [Ref(ENTRIES, "shop", name) for name in ("c", "b", "a")]
    for order, ref in enumerate(refs):
        rig.writer.ensure(ref, entry(ref.name), order=order)
    await rig.work()
    assert [each[3] for each in rig.api.writes] == ["c", "b", "a"]
    rig.api.requests.clear()
    for order, ref in enumerate(refs):
        rig.writer.ensure(ref, None, order=order)
    await rig.work()
    assert [each[3] for each in rig.api.writes] == ["a", "b", "c"]


async def test_defaults_that_the_server_adds_do_not_count_as_edits():
    class Normalising(FakeObjects):
        def _store(self, key, tree):
            if tree is not None and "weight" in tree.get("spec", {}):
                tree["spec"]["weight"] = int(tree["spec"]["weight"])
            super()._store(key, tree)

    rig = WriterRig(Normalising())
    await rig.ensure(entry(weight="5"), 600)
    assert len(rig.api.writes) == 1
    tree = rig.api.get("serviceentries", "shop", REF.name)
    rig.api.put("serviceentries", {**tree, "spec": {**tree["spec"], "hosts": ["evil"]}})
    await rig.work(600)
    assert rig.spec() == {"hosts": ["web.shop.mesh.internal"], "weight": 5}


async def test_kinds_that_nobody_watches_are_listed_at_the_start():
    rig = WriterRig(watch=False)
    rig.api.put("serviceentries", entry())
    rig.api.put("serviceentries", {"metadata": {"namespace": "shop", "name": "users"}, "spec": {}})
    await rig.writer.load(ENTRIES)
    assert rig.writer.unrequested() == [REF]
    await rig.ensure(entry())
    assert rig.api.writes == []


async def test_an_object_that_waits_for_its_finalizers_is_deleted_once():
    rig = WriterRig(watch=False)
    ending = entry()
    ending["metadata"] |= {"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": ["a/b"]}
    rig.api.put("serviceentries", ending)
    for _ in range(20):
        await rig.writer.load(ENTRIES)
        await rig.ensure(None, 5)
    assert rig.api.writes == []
    rig.writer.ensure(REF, entry())
    rig.api.drop("serviceentries", "shop", REF.name)
    rig.writer.observe(REF, None)
    await rig.work(60)
    assert rig.spec() == {"hosts": ["web.shop.mesh.internal"]}
