"""A file above its limit is refused before it is read, wherever a user can name one."""

import io
import tracemalloc

import pytest
from click.testing import CliRunner

from peerd import limits
from peerd.cli.main import main
from peerd.files import FileTooLargeError, read_file, read_token, read_within

SMALL = limits.CARD_BYTES._replace(value=10)


def test_a_stream_without_a_size_is_read_up_to_the_limit():
    assert read_within(io.BytesIO(b"x" * 10), SMALL) == b"x" * 10
    before = limits.hits(SMALL)
    with pytest.raises(FileTooLargeError):
        read_file("/dev/zero", SMALL)
    assert limits.hits(SMALL) == before + 1


def test_a_token_that_powershell_has_saved(tmp_path):
    (tmp_path / "token").write_text("a.b.c\r\n", "utf-16")
    assert read_token(tmp_path / "token") == "a.b.c"


@pytest.mark.parametrize(
    "line",
    [
        "serve --config large",
        "serve --source dir:. --state-dir state --inventories large",
        "install large --generate",
        "join --contexts east,west --values large",
        "multicluster link --peer large",
        "status --kubeconfig large",
        "certs show large",
    ],
)
def test_a_command_names_the_file_and_does_not_read_it(line, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with (tmp_path / "large").open("wb") as file:
        file.truncate(800 << 20)
    CliRunner().invoke(main, [*line.split()[:1], "--help"])  # import the command first
    tracemalloc.start()
    result = CliRunner().invoke(main, line.split(), catch_exceptions=False)
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert result.exit_code
    assert "large: " in result.output
    assert "larger than the limit" in result.output
    assert peak < limits.SOURCE_FILE_BYTES.value
