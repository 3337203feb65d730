"""Contexts of kubeconfigs in their usual forms."""

import pytest

from peerd.kube.kubeconfig import CredentialsError
from peerd.operate.clusters import has_context, open_clusters
from tests.support.apiserver import kubeconfig
from tests.support.wording import raises_saying

NAMES = ("admin@east/eu:1", "arn:aws:eks:eu-west-1:1:cluster/west")


def written(path, *names, current=""):
    access = {"server": f"https://{path.stem}.example"}, {"token": "t"}
    return kubeconfig.write(path, dict.fromkeys(names, access), current)


async def test_contexts_of_several_files_are_known(tmp_path, monkeypatch):
    first = written(tmp_path / "one", NAMES[0], current=NAMES[0])
    second = written(tmp_path / "two", NAMES[1])
    monkeypatch.setenv("KUBECONFIG", f"{first}:{tmp_path / 'none'}:{second}")
    async with open_clusters("", (*NAMES, NAMES[0])) as clusters:
        assert [cluster.context for cluster in clusters] == list(NAMES)
        assert [cluster.credentials.host for cluster in clusters] == [
            "https://one.example",
            "https://two.example",
        ]
        assert clusters[0].option == "--context admin@east/eu:1"
    async with open_clusters("", ()) as (cluster,):
        assert cluster.context == NAMES[0]
    assert has_context("", NAMES[1])
    assert not has_context(str(first), NAMES[1])
    with raises_saying(CredentialsError, "contexts.unknown", "west", "admin@east"):
        async with open_clusters("", ("west",)):
            pass


async def test_named_contexts_need_no_current_one(tmp_path):
    file = str(written(tmp_path / "one", *NAMES))
    async with open_clusters(file, NAMES) as clusters:
        assert len(clusters) == 2
    with raises_saying(CredentialsError, "contexts.no-current"):
        async with open_clusters(file, ()):
            pass


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (None, "No such file"),
        *((text, "is not a kubeconfig") for text in ("a: [", "- a", "a: !!timestamp 2026-13-45")),
    ],
)
async def test_unusable_kubeconfig_is_named(tmp_path, content, message):
    file = tmp_path / "config"
    if content is not None:
        file.write_text(content)
    with pytest.raises(CredentialsError, match=f"{file}: {message}"):
        async with open_clusters(str(file), ("east",)):
            pass
