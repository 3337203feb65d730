"""A watch may repeat and reorder events, but the result is always correct."""

from hypothesis import given, settings
from hypothesis import strategies as st

from peerd.kube.known import KnownObjects, News
from peerd.kube.messages import ObjectVersion
from peerd.model.kube.meta import ObjectKey

NAMES = ("a", "b", "c")


@st.composite
def histories(draw):
    """Draw the events as they really happened: the version grows by one with each event."""
    events = []
    alive = {}
    for version in range(1, draw(st.integers(1, 20)) + 1):
        name = draw(st.sampled_from(NAMES))
        deleted = name in alive and draw(st.booleans())
        uid = alive.setdefault(name, f"u{version}")
        if deleted:
            del alive[name]
        events.append(
            ("DELETED" if deleted else "MODIFIED", ObjectVersion(ObjectKey("", name), uid, str(version)))
        )
    return events


@st.composite
def disordered(draw):
    truth = draw(histories())
    events = list(truth)
    for _ in range(draw(st.integers(0, 6))):
        place = draw(st.integers(0, len(events) - 1))
        if draw(st.booleans()) and place + 1 < len(events):
            events[place], events[place + 1] = events[place + 1], events[place]
        else:
            events.insert(draw(st.integers(place, len(events))), events[place])
    return truth, events


def state(events):
    objects = {}
    for type_, head in events:
        if type_ == "DELETED":
            objects.pop(head.key, None)
        else:
            objects[head.key] = head
    return objects


@given(disordered())
@settings(max_examples=200)
def test_reported_objects_are_those_that_exist(story):
    truth, events = story
    known, reported = KnownObjects(), dict[ObjectKey, ObjectVersion]()
    known.begin_list()
    known.end_list("0")
    for type_, head in events:
        if type_ == "DELETED":
            if known.delete(head) is News.CHANGED:
                del reported[head.key]
            continue
        word = known.put(head)
        if word is News.CHANGED:
            assert reported.get(head.key) != head
            reported[head.key] = head
        elif word is News.OUT_OF_ORDER:
            _list(known, reported, truth)
    assert reported == state(truth)
    assert len(known) == len(reported)


def _list(known, reported, truth):
    known.begin_list()
    for head in state(truth).values():
        if known.add_listed(head) is News.CHANGED:
            reported[head.key] = head
    for key in known.missing:
        del reported[key]
    known.end_list(str(len(truth)))
