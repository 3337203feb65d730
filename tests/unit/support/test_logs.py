"""Tests can read a log at any moment."""

from tests.support.logs import json_lines


def test_a_line_counts_once_it_is_finished(tmp_path):
    log = tmp_path / "log"
    log.write_text('starting\n{"code":200}\n{"code":404,"direction":"eastwest"')
    assert json_lines(log) == [{"code": 200}]
    with log.open("a") as file:
        file.write("}\n")
    assert json_lines(log) == [{"code": 200}, {"code": 404, "direction": "eastwest"}]
