"""The objects of a watched directory reach the sink; broken edits change nothing (decision D7)."""

import os

import pytest

from peerd.model.diagnostic import Level
from peerd.model.kube.istio import PolicyRule
from peerd.sources.base import SourceError
from peerd.sources.directory import DirectorySource
from peerd.sources.files import find_truncation
from tests.support.reported import Reported
from tests.unit.sources.directories import directory, namespaces, running

__all__ = ["directory"]


async def test_existing_files_are_applied_at_once_and_then_synced(directory):
    directory.write("a.yaml", one="a")
    directory.write("deep/er/b.yml", two="a")
    directory.write("c.json", '{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "three"}}')
    in_list = "- {apiVersion: v1, kind: Namespace, metadata: {name: five}}\n"
    a_list = f"apiVersion: v1\nkind: List\nitems:\n{in_list}"
    directory.write("d.yaml", f"---\n# nothing\n---\n{namespaces(four='a')}---\n{a_list}")
    directory.write("ignored.txt", "nothing")
    directory.write(".hidden.yaml", hidden="a")
    directory.write("..data/e.yaml", hidden="a")
    async with running(directory) as sink:
        assert sorted(sink.objects) == [f"Namespace/{n}" for n in ("five", "four", "one", "three", "two")]
        assert sink.events == ["apply", "synced"]
        assert sink.reported == []


async def test_an_empty_directory_is_synced(directory):
    async with running(directory) as sink:
        assert sink.events == ["synced"]


async def test_the_source_is_synced_after_files_that_were_just_written_are_read(directory):
    directory.write("a.yaml", one="a")
    async with running(directory, age=None) as sink:
        # The test's clock is behind the file's time, so the file counts as just changed.
        assert sink.events == []
        await directory.settle()
        assert sink.events == ["apply", "synced"]


async def test_an_invalid_file_does_not_delay_the_other_files(directory):
    directory.write("a.yaml", "{")
    directory.write("b.yaml", one="a")
    async with running(directory) as sink:
        assert sink.events == ["apply", "synced"]
        assert len(sink.reported) == 1


async def test_an_edit_is_applied_within_a_second(directory):
    directory.write("a.yaml", one="before", two="same")
    async with running(directory) as sink:
        directory.write("a.yaml", one="after", two="same")
        await directory.time.advance(0.15)
        assert sink.labels["one"] == "before"
        await directory.time.advance(0.25)
        assert sink.labels["one"] == "after"
        assert [[str(change.key) for change in batch] for batch in sink.batches[1:]] == [["one"]]


async def test_a_file_that_keeps_changing_is_read_after_a_second(directory):
    directory.write("a.yaml", one="before")
    async with running(directory) as sink:
        for number in range(13):
            directory.write("a.yaml", one=f"n{number}")
            await directory.time.advance(0.1)
            assert sink.labels["one"] == "before" or number >= 8
        assert sink.labels["one"] not in {"before", "n12"}
        await directory.settle()
        assert sink.labels["one"] == "n12"


async def test_deleting_a_file_removes_its_objects(directory):
    """If an editor deletes a file and at once writes it again, its objects are not removed in between."""
    directory.write("a.yaml", one="before")
    async with running(directory) as sink:
        (directory.root / "a.yaml").unlink()
        await directory.time.advance(0.1)
        directory.write("a.yaml", one="after")
        await directory.settle()
        assert sink.labels == {"one": "after"}
        (directory.root / "a.yaml").unlink()
        await directory.settle()
        assert sink.objects == {}


async def test_a_broken_edit_keeps_the_last_good_objects(directory):
    directory.write("a.yaml", one="good")
    async with running(directory) as sink:
        directory.write("a.yaml", "apiVersion: v1\nkind: Namespace\nmetadata: {name: one\n")
        await directory.settle()
        assert sink.labels == {"one": "good"}
        (problem,) = sink.reported
        assert (problem.where, problem.object) == (f"{directory.root}/a.yaml", "Namespace/one")
        assert problem == Reported("FileUnreadable", "line 4", "last good objects stay")
        directory.write("a.yaml", one="corrected")
        await directory.settle()
        assert sink.labels == {"one": "corrected"}
        assert sink.reported == []


async def test_one_invalid_object_does_not_affect_the_rest_of_its_file(directory):
    directory.write("a.yaml", one="good", two="before")
    async with running(directory) as sink:
        directory.write("a.yaml", one="true", two="after")
        await directory.settle()
        assert sink.labels == {"one": "good", "two": "after"}
        (problem,) = sink.reported
        assert str(problem) == (
            f"{directory.root}/a.yaml: Namespace/one: metadata.labels[is]: is true or false, not a string; "
            'write it in quotes: "…"'
        )


@pytest.mark.parametrize("keep", [0, 1, 20, 60, 100])
async def test_a_truncated_file_keeps_its_last_good_objects(directory, keep):
    """This also holds if the remaining text is valid YAML."""
    pod = (
        "apiVersion: v1\nkind: Pod\nmetadata:\n  name: p\n  labels:\n    app: web\n"
        "spec: {}\nstatus:\n  podIP: 10.0.0.1\n"
    )
    directory.write("a.yaml", pod)
    async with running(directory) as sink:
        before = dict(sink.objects)
        (directory.root / "a.yaml").write_text(pod[:keep])
        await directory.settle()
        assert sink.objects == before
        assert "its last good objects stay" in sink.reported[0].message


async def test_removing_whole_lines_at_the_end_is_an_edit(directory):
    directory.write("a.yaml", one="a", two="a")
    async with running(directory) as sink:
        directory.write("a.yaml", namespaces(one="a").rstrip("\n"))
        await directory.settle()
        assert sink.labels == {"one": "a"}
        assert sink.reported == []


@pytest.mark.provokes("ObjectInTwoFiles")
async def test_of_two_files_with_the_same_object_the_first_one_counts(directory):
    directory.write("a.yaml", one="a")
    directory.write("b.yaml", one="b")
    async with running(directory) as sink:
        assert sink.labels == {"one": "a"}
        assert sink.reported == [Reported("ObjectInTwoFiles", f"{directory.root}/a.yaml")]
        assert sink.reported[0].where == f"{directory.root}/b.yaml"
        (directory.root / "a.yaml").unlink()
        await directory.settle()
        assert sink.labels == {"one": "b"}
        assert all(change.object is not None for batch in sink.batches for change in batch)
        assert sink.reported == []


async def test_an_unknown_kind_is_reported_once(directory):
    deployment = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: d%d, namespace: n}\n"
    directory.write("a.yaml", deployment % 1 + "---\n" + deployment % 2)
    directory.write("b.yaml", deployment % 3 + "---\n" + namespaces(one="a"))
    async with running(directory) as sink:
        assert list(sink.objects) == ["Namespace/one"]
        (problem,) = [problem for reported in sink.problems.values() for problem in reported]
        assert problem.severity is Level.WARNING
        assert (problem.object, problem.where) == ("Deployment/n/d1", f"{directory.root}/a.yaml")


@pytest.mark.provokes("KindUnknown", "PolicyKindUnknown")
@pytest.mark.parametrize(
    ("kind", "fix"),
    [
        ("apps/v1\nkind: Deployment\nspec: {template: {spec: {}}}", "write its Pods"),
        ("security.istio.io/v1\nkind: AuthorisationPolicy", "write kind: AuthorizationPolicy"),
        ("security.istio.io/v2\nkind: AuthorizationPolicy", "write apiVersion: security.istio.io/v1,"),
        ("batch/v1\nkind: Job", "nothing to do"),
    ],
)
async def test_an_unknown_kind_is_reported_with_a_fix(directory, kind, fix):
    directory.write("a.yaml", f"apiVersion: {kind}\nmetadata: {{name: a}}\n")
    async with running(directory) as sink:
        assert any(fix in each.fix for each in sink.reported)


async def test_an_edit_does_not_change_the_creation_time(directory):
    directory.write("a.yaml", one="x")
    async with running(directory) as sink:
        first = sink.objects["Namespace/one"].metadata
        assert first.creation_timestamp == "2023-11-14T21:13:20Z"
        directory.write("a.yaml", one="y")
        await directory.settle()
        second = sink.objects["Namespace/one"].metadata
        assert (second.creation_timestamp, second.uid) == (first.creation_timestamp, first.uid)


@pytest.mark.provokes("DirectoryUnreadable")
async def test_a_missing_directory_deletes_nothing(directory):
    directory.write("a.yaml", one="before")
    async with running(directory) as sink:
        away = directory.root.rename(directory.root.with_name("away"))
        await directory.time.advance(2.0)
        assert sink.labels == {"one": "before"}
        assert sink.reported[0] == Reported("DirectoryUnreadable", "No such file")
        away.rename(directory.root)
        await directory.settle()
        assert sink.reported == []


async def test_links_to_directories_are_followed_except_circles(directory):
    directory.write("real/a.yaml", one="a")
    (directory.root / "real" / "round").symlink_to(directory.root, target_is_directory=True)
    (directory.root / "dangling.yaml").symlink_to("nowhere")
    async with running(directory) as sink:
        assert list(sink.objects) == ["Namespace/one"]
        assert "synced" in sink.events


async def test_a_large_file_is_parsed_in_a_thread(directory):
    directory.write("big.yaml", **{f"n{number}": "a" for number in range(2000)})
    async with running(directory) as sink:
        await sink.is_synced.wait()
        assert len(sink.objects) == 2000


@pytest.mark.parametrize("name", ["missing", "file"])
async def test_a_path_that_is_not_a_directory_is_refused(directory, tmp_path, name):
    (tmp_path / "file").write_text("")
    source = DirectorySource(tmp_path / name)
    with pytest.raises(SourceError, match=rf"--source dir:.*/{name}: cannot be read: .*; name a directory"):
        await source.run(directory.sink)


@pytest.mark.provokes("FileUnreadable")
async def test_a_file_that_a_program_is_writing_is_not_read(directory):
    """`(kubectl get …; kubectl get …) > a.yaml` writes in pieces. A file that stays open is reported."""
    directory.write("a.yaml", one="a", two="a")
    async with running(directory) as sink:
        with (directory.root / "a.yaml").open("w") as writer:
            writer.write(namespaces(one="b"))
            writer.flush()
            await directory.time.advance(6.0)
            assert sink.labels == {"one": "a", "two": "a"}
            assert sink.reported == [Reported("FileUnreadable", "still open")]
        await directory.settle()
        assert sink.labels == {"one": "b"}
        assert sink.reported == []


async def test_a_file_that_stays_open_for_writing_is_read_after_half_a_minute(directory):
    directory.write("a.yaml", one="a")
    with (directory.root / "a.yaml").open("a"):
        async with running(directory, age=60.0) as sink:
            assert sink.labels == {"one": "a"}


@pytest.mark.provokes("PathUnreadable")
async def test_objects_of_an_unreadable_folder_stay(directory, monkeypatch):
    """The error is simulated, because the root user can list every folder."""
    directory.write("a.yaml", one="a")
    directory.write("team/b.yaml", two="a")
    real = os.scandir

    def refuse(path):
        if str(path).endswith("team"):
            raise PermissionError(13, "Permission denied")
        return real(path)

    async with running(directory) as sink:
        monkeypatch.setattr(os, "scandir", refuse)
        await directory.settle()
        assert sink.reported == [Reported("PathUnreadable", "Permission")]
        assert sink.reported[0].where == f"{directory.root}/team"
        assert sink.labels == {"one": "a", "two": "a"}
        monkeypatch.undo()
        await directory.settle()
        assert sink.reported == []


@pytest.mark.parametrize("name", ["a.YAML", "a.Yml"])
async def test_suffixes_may_have_capitals(directory, name):
    directory.write(name, one="a")
    async with running(directory) as sink:
        assert list(sink.objects) == ["Namespace/one"]


@pytest.mark.provokes("DirectoryEmpty")
async def test_a_directory_without_objects_gives_a_warning(directory):
    directory.write("a.yaml.txt", "kind: Namespace")
    async with running(directory, age=None) as sink:
        assert sink.reported[0] == Reported("DirectoryEmpty", ".yaml, .yml, .json")
        directory.write("a.yaml", "# nothing yet\n")
        await directory.settle()
        assert sink.reported[0] == Reported("DirectoryEmpty", "its 1 manifests")
        directory.write("a.yaml", one="a")
        await directory.settle()
        assert sink.reported == []


def policy(name, field, namespace="x"):
    return f"""\
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {{name: {name}, namespace: n}}
spec: {{action: DENY, rules: [{{{field}: [{{source: {{namespaces: [{namespace}]}}}}]}}]}}
"""


async def test_a_faulty_policy_keeps_its_last_good_state_or_denies_more(directory):
    directory.write("a.yaml", policy("old", "from"))
    directory.write("b.yaml", policy("new", "form"))
    async with running(directory) as sink:
        good = sink.objects["AuthorizationPolicy/n/old"]
        assert sink.objects["AuthorizationPolicy/n/new"].spec.rules == (PolicyRule(),)
        directory.write("a.yaml", policy("old", "form", "y"))
        directory.write("b.yaml", policy("new", "from"))
        await directory.settle()
        assert sink.objects["AuthorizationPolicy/n/old"] == good
        assert sink.objects["AuthorizationPolicy/n/new"].spec == good.spec
        assert "spec.rules[0].form" in [each.field for each in sink.reported]


@pytest.mark.parametrize(
    ("beginning", "blocks_start"), [('{"status": 200}\n', False), (namespaces(b="a"), True)]
)
async def test_a_file_above_the_limit_harms_nothing_unless_it_may_have_policies(
    directory, beginning, blocks_start
):
    directory.write("a.yaml", one="a")
    with (directory.root / "large.json").open("w") as file:
        file.write(beginning)
        file.truncate(800 << 20)
    async with running(directory) as sink:
        await sink.is_synced.wait()
        assert list(sink.objects) == ["Namespace/one"]
        assert [(each.code, each.blocks_start) for each in sink.reported] == [
            ("FileUnreadable", blocks_start)
        ]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_a_file_that_loses_whole_lines_is_not_taken_for_cut_off(encoding):
    before, whole, cut = (text.encode(encoding) for text in ("a: 1\r\nb: 2\r\n", "a: 1\r\n", "a: 1\r\nb"))
    assert (find_truncation(whole, before), bool(find_truncation(cut, before))) == (None, True)
