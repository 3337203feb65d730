"""After any history of changes, a World depends only on the present objects. It reports only changes."""

import re
from itertools import pairwise

import msgspec
from hypothesis import given, settings
from hypothesis import strategies as st

from peerd.model.changes import ObjectChange
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.model.mesh import Settings
from peerd.modes import new_world
from tests.support.builders.random_worlds import histories, populated, settings_of_worlds, worlds
from tests.support.oracles.ztunnel_rules import world_violations
from tests.support.rigs.clusters import pod, service
from tests.support.rigs.worlds import PARTS, Inputs, Seen, finish, from_scratch

relaxed = settings(max_examples=80)


class Follower:
    def __init__(self, settings=None):
        self.world, self.seen, self.inputs = new_world(settings or Settings()), Seen(), Inputs()

    def apply(self, batch):
        """Derive a batch. `Seen` fails the test if a reported change has no effect or a name occurs twice."""
        self.world.apply(batch)
        self.seen.take(finish(self.world))
        self.inputs.note(batch)

    def watchers(self):
        return [
            (
                each.name,
                each.values,
                sorted(str(key) for edge in each._edges.values() for key in edge.watchers),
            )
            for each in self.world.engine._collections
        ]


@relaxed
@given(histories, settings_of_worlds)
def test_any_history_gives_what_a_fresh_start_gives(history, given_to):
    """After all objects are deleted, only the records, results and dependencies of an empty mesh remain."""
    follower = Follower(given_to)
    for batch in history:
        follower.apply(batch)
        fresh = from_scratch(follower.inputs.puts(), given_to)
        assert follower.seen.everything() == fresh.everything()
    follower.apply(follower.inputs.deletes())
    untouched = Follower(given_to)
    untouched.apply(follower.inputs.lasting())
    assert follower.seen.everything() == untouched.seen.everything()
    assert follower.watchers() == untouched.watchers()


@relaxed
@given(histories, st.randoms(use_true_random=False))
def test_no_revision_shows_half_a_batch(history, order):
    """The next batch arrives while the current batch is still being derived."""
    world, seen, undisturbed = new_world(Settings()), Seen(), Follower()
    world.apply(history[0])
    for batch, following in pairwise([*history, []]):
        world.work(lambda: True)  # starts to derive the batch, and pauses at once
        world.apply(following)
        seen.take(finish(world, lambda: order.random() < 0.5))
        undisturbed.apply(batch)
        assert seen.everything() == undisturbed.seen.everything()


@relaxed
@given(st.one_of(worlds, populated), st.randoms(use_true_random=False), settings_of_worlds)
def test_the_order_of_objects_does_not_matter(objects, order, given_to):
    inputs = Inputs()
    inputs.note(objects)
    shuffled = inputs.puts()
    order.shuffle(shuffled)
    expected = from_scratch(inputs.puts(), given_to).everything()
    assert from_scratch(shuffled, given_to).everything() == expected
    follower = Follower(given_to)
    for change in shuffled:
        follower.apply([change])
    if not shuffled:
        follower.apply([])
    assert follower.seen.everything() == expected


def as_text(record):
    """Leave out the digest of a Service's name, which a replacement of text cannot rename."""
    return re.sub(rb'("enforcement":\{"service":)[1-9]\d*', rb"\g<1>1", msgspec.json.encode(record))


def renamed(text):
    return text.replace(b"nsaaa", b"nsxaa").replace(b"nsbbb", b"nsxbb")


@relaxed
@given(worlds)
def test_if_namespaces_are_renamed_the_results_are_renamed(objects):
    inputs = Inputs()
    inputs.note(objects)
    moved = []
    for change in inputs.puts():
        kind = KINDS_BY_NAME[change.kind].type
        there = msgspec.json.decode(renamed(msgspec.json.encode(change.object)), type=kind)
        moved.append(ObjectChange(change.kind, there.key, there))
    before, after = from_scratch(inputs.puts()), from_scratch(moved)
    for part in PARTS:
        expected = sorted(renamed(as_text(item)) for item in before.parts[part].items())
        assert expected == sorted(map(as_text, after.parts[part].items()))


# These violations are caused by the user's objects, not by peerd. Example: two Services with one address.
_MISTAKES_OF_OBJECTS = ("nobody can reach it", "share VIP", "no valid destination", "no subject_alt_names")


@relaxed
@given(st.one_of(worlds, populated))
def test_ztunnel_accepts_everything_that_is_sent(objects):
    """Records of any random world obey ztunnel's rules, alone and together (wire-contract §1.6)."""
    seen = from_scratch(objects)
    addresses, policies = seen.parts["addresses"].values(), seen.parts["policies"].values()
    problems = world_violations(addresses, policies, network=seen.network)
    assert [text for text in problems if not any(each in text for each in _MISTAKES_OF_OBJECTS)] == []


def test_work_of_a_change_does_not_grow_with_the_cluster():
    for size in (10, 1000):
        pods = [pod(f"web-{i}", "web", f"10.0.{i // 256}.{i % 256}") for i in range(size)]
        follower = Follower()
        follower.apply([service("web"), *pods])
        before = follower.world.transformations
        follower.world.apply([pod("web-5", "web", "10.0.0.5", ready=False)])
        commit = finish(follower.world)
        assert [name for name, _ in commit.addresses] == ["Kubernetes//Pod/shop/web-5"]
        # One function runs for the Pod itself, and two for the capacity of its Service and its ports.
        assert follower.world.transformations - before == 3
