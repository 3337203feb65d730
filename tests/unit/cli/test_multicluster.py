"""`peerd multicluster` refuses invalid command lines before it reads a kubeconfig."""

import re

import pytest
from click.testing import CliRunner

from peerd.cli.main import main


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("link", "--contexts: name two clusters or more, or use --from and --to, or --peer"),
        ("link --contexts east,east", "--contexts: name two clusters or more"),
        ("link --from east", "--from and --to belong together; give both"),
        ("link --from east --to west --contexts north,south", "leave out --contexts and --peer"),
        ("link --contexts east,west --dir links", "--dir: can be used only with -o yaml or -o values"),
        ("link --contexts east,west --wait 2days", "--wait 2days: is not a duration .* write 90s, 2m or 1h"),
        ("expose --dir gateways", "--dir: can be used only with --generate"),
        ("expose --namespace My_Space", "--namespace My_Space: is not the name of a namespace"),
        (
            "unlink --context east",
            "--contexts: name two clusters or more, or use --from and --to, or --cluster",
        ),
        ("unlink --to west", "--from and --to belong together; give both"),
        ("unlink --cluster west --from a --to b", "leave out --contexts and --cluster"),
        ("drain west --weight 101", "101 is not in the range 0<=x<=100"),
        ("drain west --grace 10s --from east", "leave out --from and --weight"),
        ("drain west --grace 10s --weight 50", "leave out --from and --weight"),
    ],
)
def test_wrong_usage_ends_with_code_2_and_the_fix(command, message, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "none"))
    result = CliRunner().invoke(main, ["multicluster", *command.split()])
    assert (result.exit_code, list(tmp_path.iterdir())) == (2, [])
    assert re.search(message, result.stderr), result.stderr


def test_missing_kubeconfig_is_wrong_usage(tmp_path):
    result = CliRunner().invoke(main, ["ps", "--kubeconfig", str(tmp_path / "none")])
    assert (result.exit_code, result.stderr) == (
        2,
        f"peerd: error: kubeconfig {tmp_path / 'none'}: No such file or directory\n",
    )
