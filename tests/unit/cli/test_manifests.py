"""What `--generate` prints is safe to apply, to commit and to delete."""

from types import SimpleNamespace

import click
import yaml
from click.testing import CliRunner

from peerd.cli.manifests import show_file
from peerd.operate.apply import gateway_writes
from peerd.operate.manifests import namespace
from peerd.operate.plan.files import for_kubectl

GATEWAY = {
    "apiVersion": "gateway.networking.k8s.io/v1",
    "kind": "Gateway",
    "metadata": {"name": "link", "namespace": "edge"},
}


def shown(names, directory=None):
    @click.command()
    def command():
        for name in names:
            cluster = SimpleNamespace(option=f"--context {name}")
            show_file(for_kubectl(name, gateway_writes(cluster, [namespace("edge"), GATEWAY])), directory)

    return CliRunner().invoke(command)


def test_a_missing_namespace_is_a_command_and_no_manifest(tmp_path):
    create = "kubectl --context east create namespace edge\n"
    result = shown(["east"])
    assert (list(yaml.safe_load_all(result.stdout)), result.stderr) == ([GATEWAY], "")
    assert create in result.stdout
    assert shown(["east"], tmp_path).stdout.startswith(create)
    assert list(yaml.safe_load_all((tmp_path / "east.yaml").read_text())) == [GATEWAY]


def test_one_stream_for_several_clusters_comes_with_a_warning(tmp_path):
    assert "this output is for several clusters" in shown(["east", "west"]).stderr
    assert not shown(["east", "west"], tmp_path).stderr


def test_a_directory_that_cannot_be_made_gives_one_line(tmp_path):
    (tmp_path / "file").touch()
    result = shown(["east"], tmp_path / "file" / "links")
    assert (result.exit_code, "links: cannot be written: Not a directory" in result.stderr) == (2, True)
