"""Input that may hide a policy deletes nothing, and blocks a start (decision D7)."""

import os

import pytest
import yaml

from peerd.sources.feed import FeedSource
from tests.support.builders.malformed import MALFORMED, POLICY
from tests.unit.sources.directories import Directory, directory, namespaces, running
from tests.unit.sources.feeds import ONE, reading, run

__all__ = ["directory"]

KEY = "AuthorizationPolicy/shop/only-front"


def blocks(sink):
    return any(problem.blocks_start for problems in sink.problems.values() for problem in problems)


@pytest.mark.provokes("ObjectsMerged", "PolicyNameHasSlash", "PolicyNamespaceUnclear")
@pytest.mark.parametrize("text", MALFORMED.values(), ids=MALFORMED)
async def test_malformed_input_keeps_the_last_good_policy_and_blocks_the_next_start(directory, text):
    directory.write("policy.yaml", POLICY)
    async with running(directory) as sink:
        good = sink.objects[KEY]
        for _ in range(2):
            directory.write("policy.yaml", text)
            await directory.settle()
            assert sink.objects[KEY] == good
            assert not [name for name in sink.objects if "/default/" in name]
    restarted = Directory(directory.root)
    async with running(restarted) as sink:
        assert blocks(sink)
        restarted.write("policy.yaml", POLICY)
        await restarted.settle()
        assert sink.reported == []


@pytest.mark.parametrize(
    "text",
    [
        "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: only-front, namespace: shop}\n",
        POLICY.replace("AuthorizationPolicy", "RequestAuthentication"),
        POLICY.replace("security.istio.io/v1", "policy.linkerd.io/v1alpha1"),
        POLICY.replace("shop", "lab"),
        POLICY.replace("  namespace: shop", "  lables: {}"),
        "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\nresources: [policy.yaml]\n",
        "apiversion: v1\nkind: Service\nmetadata: {name: only-front}\n",
        "# no policy for now\n",
    ],
)
async def test_a_policy_that_is_replaced_by_something_else_is_deleted(directory, text):
    directory.write("policy.yaml", POLICY)
    async with running(directory) as sink:
        directory.write("policy.yaml", text)
        await directory.settle()
        assert KEY not in sink.objects
        assert not blocks(sink)


@pytest.mark.parametrize(
    "text",
    ["kind: Deployment\nmetadata: {{ .Values.metadata }}\n\t", "replicas: 2\n", "a: [", "- {op: remove}\n"],
)
async def test_a_faulty_file_without_policies_does_not_block_the_start(directory, text):
    directory.write("other.yaml", text)
    async with running(directory) as sink:
        assert sink.reported
        assert not blocks(sink)


async def test_malformed_input_keeps_other_kinds_too_until_it_is_removed(directory):
    directory.write("a.yaml", one="a", two="a", three="a")
    async with running(directory) as sink:
        directory.write("a.yaml", namespaces(one="b", two="b").replace("Namespace", "Namspace", 1))
        await directory.settle()
        assert sink.labels == {"one": "a", "two": "b"}
        assert (sink.reported[0].object, sink.reported[0].code) == ("Namespace/one", "ObjectHidden")
        directory.write("a.yaml", two="b")
        await directory.settle()
        assert sink.labels == {"two": "b"}


@pytest.mark.parametrize(("folder", "blocked"), [("team", True), ("lost+found", False)])
async def test_an_unreadable_folder_blocks_the_start_until_its_files_are_read(
    directory, monkeypatch, folder, blocked
):
    directory.write(f"{folder}/policy.yaml", POLICY)
    real = os.scandir

    def refuse(path):
        if str(path).endswith(folder):
            raise PermissionError(13, "Permission denied")
        return real(path)

    monkeypatch.setattr(os, "scandir", refuse)
    async with running(directory, age=None) as sink:
        assert blocks(sink) is blocked
        monkeypatch.undo()
        while KEY not in sink.objects:
            assert blocks(sink) is blocked
            await directory.time.advance(0.1)
        assert sink.reported == []


def listing(*items, **fields):
    return {"apiVersion": "v1", "kind": "List", "items": list(items), **fields}


STATUS = {"apiVersion": "v1", "kind": "Status", "status": "Failure"}
INCOMPLETE = {
    "Status": [STATUS],
    "Status after objects": [ONE, STATUS],
    "an error with a kind": [{"apiVersion": "inventory/v1", "kind": "Error"}],
    "an error after objects": [ONE, {"error": "no database"}],
    "a text after objects": [ONE, "timeout"],
    "a list with errors": [listing(ONE, errors=["timeout"])],
    "continue": [listing(ONE, metadata={"continue": "abc"})],
    "remainingItemCount": [listing(ONE, metadata={"remainingItemCount": 1})],
    "nextPageToken": [listing(ONE, nextPageToken="abc")],
    "an empty first page": [listing(metadata={"continue": "abc"})],
}


@pytest.mark.provokes("NeitherObjectNorList")
@pytest.mark.parametrize("answer", INCOMPLETE.values(), ids=INCOMPLETE)
async def test_an_incomplete_answer_of_a_feed_deletes_nothing_and_blocks_a_start(answer):
    whole = [ONE, yaml.safe_load(POLICY)]
    sink = await run(FeedSource("x", reading([whole, answer])), lambda sink: bool(sink.problems))
    assert sink.deletions == []
    sink = await run(FeedSource("x", reading([answer])), lambda sink: bool(sink.problems))
    assert sink.at_sync is None or blocks(sink)


async def test_a_failure_after_an_incomplete_answer_still_blocks_the_start():
    source = FeedSource("x", reading([INCOMPLETE["continue"], ValueError("away")]))
    assert blocks(await run(source, lambda sink: "away" in str(sink.problems)))


async def test_all_pages_in_one_answer_are_a_whole_list():
    pages = [
        listing(ONE, metadata={"continue": "abc"}),
        listing(yaml.safe_load(POLICY), metadata={"continue": ""}),
    ]
    sink = await run(FeedSource("x", reading([pages])), lambda sink: sink.at_sync is not None)
    assert (len(sink.objects), sink.problems) == (2, {})
