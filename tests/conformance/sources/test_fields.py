"""The fields that peerd knows match those of a real API server."""

import importlib.util
from pathlib import Path

_SCRIPT = Path(__file__).parents[3] / "manifests" / "fields.py"


def test_the_committed_facts_are_what_an_api_server_says(api_server):
    """After an upgrade of the API definitions, run `make fields` to regenerate the list of known fields."""
    spec = importlib.util.spec_from_file_location("fields", _SCRIPT)
    assert spec.loader is not None
    script = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(script)
    collected = script.collect(lambda place: api_server.admin.request("GET", f"/openapi/v3/{place}"))
    assert collected == script.FILE.read_text()
