"""The write queue releases each object once, in order and in time."""

import pytest

from peerd.kube.managed_object import ManagedObject
from peerd.kube.objects import Ref
from peerd.kube.priorities import Urgency, WritePriority
from peerd.kube.resources import SERVICE_ENTRY
from peerd.kube.write_queue import WriteQueue


def managed(name, *, order=0, delete=False):
    item = ManagedObject(Ref(SERVICE_ENTRY, "shop", name), lambda _type: False)
    item.request(None if delete else b"{}", order=order, exact=True)
    return item


def pop_all(queue):
    names = []
    while (item := queue.pop()) is not None:
        names.append(item.ref.name)
    return names


@pytest.fixture
def queue():
    return WriteQueue()


def test_writes_come_in_order_and_deletions_last_in_reverse_order(queue):
    items = (
        managed("d", delete=True),
        managed("b", order=1),
        managed("c", order=1, delete=True),
        managed("a"),
    )
    for item in items:
        queue.add(item, 0.0, 0.0)
    assert pop_all(queue) == ["a", "b", "c", "d"]
    assert queue.pending == 0


def test_an_object_is_queued_once(queue):
    item = managed("a")
    queue.add(item, 0.0, 0.0)
    queue.add(item, 0.0, 5.0)
    assert queue.pending == 1
    assert pop_all(queue) == []
    assert queue.until_due(1.0) == 4.0
    assert list(queue.due(5.0)) == []
    assert pop_all(queue) == ["a"]


def test_a_removed_object_is_not_written(queue):
    ready, waiting = managed("a"), managed("b")
    queue.add(ready, 0.0, 0.0)
    queue.add(waiting, 0.0, 1.0)
    for item in (ready, waiting, waiting):
        queue.remove(item)
    assert queue.pending == 0
    assert list(queue.due(9.0)) == []
    assert pop_all(queue) == []


def test_a_check_is_not_a_write(queue):
    item = managed("a")
    queue.check_at(item, 3.0)
    queue.check_at(item, 5.0)
    assert queue.pending == 0
    assert list(queue.due(4.0)) == []
    assert list(queue.due(5.0)) == [item]
    assert pop_all(queue) == []


def test_a_new_object_can_have_the_name_of_a_forgotten_one(queue):
    old, new = managed("a"), managed("a")
    queue.add(old, 0.0, 1.0)
    queue.forget(old)
    queue.add(new, 0.0, 1.0)
    assert list(queue.due(1.0)) == []
    assert queue.pop() is new
    assert queue.pop() is None


def test_a_queued_write_wakes_the_writer(queue):
    queue.wake.clear()
    queue.add(managed("a"), 0.0, 0.0)
    assert queue.wake.is_set()


def test_a_server_that_does_not_answer_gets_few_reports_but_still_the_objects_that_calls_need(queue):
    for number in range(100):
        report = managed(f"report-{number}")
        report.priority = WritePriority(Urgency.REPORT, topics=())
        queue.add(report, 0.0, 0.0)
    assert len(pop_all(queue)) == 4
    queue.add(managed("entry"), 0.0, 0.0)
    assert pop_all(queue) == ["entry"]
