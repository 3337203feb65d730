"""`peerd completion`: the shell completes commands, options, values and files."""

import subprocess

import pytest
from click.testing import CliRunner

from peerd.cli.main import completion, main


@pytest.mark.parametrize(
    ("words", "suggested"),
    [
        ("peerd ser", "plain,serve"),
        ("peerd serve --cluster-i", "plain,--cluster-id"),
        ("peerd serve --mode add", "plain,addon"),
        ("peerd serve --ca-dir ", "file,"),
        ("peerd serve --config ", "file,"),
        ("peerd certs verify ", "dir,"),
        ("peerd gateway --token ", "file,"),
    ],
)
def test_shell_gets_suggestions(monkeypatch, capsys, words, suggested):
    """The test sets the same environment variables as bash."""
    monkeypatch.setenv("_PEERD_COMPLETE", "bash_complete")
    monkeypatch.setenv("COMP_WORDS", words)
    monkeypatch.setenv("COMP_CWORD", str(words.count(" ")))
    with pytest.raises(SystemExit):
        main([], prog_name="peerd")
    assert capsys.readouterr().out.split() == [suggested]


def test_bash_completes_files_without_a_suggestion():
    """For example, bash completes file names after `--source dir:`."""
    script = CliRunner().invoke(completion, ["bash"]).output
    result = subprocess.run(
        ["bash"], input=f"{script}\ncomplete -p peerd", capture_output=True, text=True, check=True
    )
    assert "-o default" in result.stdout
