"""`peerd multicluster check`: wrong usage is reported before the command contacts any cluster."""

from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from peerd.cli.check import _shows_symbols, check


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--only", "peers,perrs"], "--only perrs: is not a check; the checks are env, licence"),
        (["--only", "peers", "--skip", "peers"], "--skip: leaves no check"),
        (["--wait", "soon"], "--wait soon: is not a duration"),
        (["--kubeconfig", "missing"], "kubeconfig missing"),
    ],
)
def test_wrong_usage_has_exit_code_2(arguments, message):
    result = CliRunner().invoke(check, arguments)
    assert (result.exit_code, message in result.output) == (2, True), result.output


def test_a_report_never_mixes_with_other_files(tmp_path):
    (tmp_path / "notes.txt").write_text("mine")
    result = CliRunner().invoke(check, ["--directory", str(tmp_path)])
    assert (result.exit_code, "is not empty; name a new directory" in result.output) == (2, True)


@pytest.mark.parametrize(
    ("terminal", "encoding", "variables", "symbols"),
    [
        (True, "utf-8", {"TERM": "xterm"}, True),
        (False, "utf-8", {"TERM": "xterm"}, False),
        (True, "ascii", {"TERM": "xterm"}, False),
        (True, "UTF-8", {"TERM": "dumb"}, False),
        (True, "UTF-8", {"TERM": "xterm", "NO_COLOR": "1"}, False),
    ],
)
def test_symbols_are_for_terminals_that_show_them(monkeypatch, terminal, encoding, variables, symbols):
    monkeypatch.setattr("sys.stdout", SimpleNamespace(isatty=lambda: terminal, encoding=encoding))
    monkeypatch.delenv("NO_COLOR", raising=False)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert _shows_symbols() is symbols
