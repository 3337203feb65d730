"""The real ztunnel, and a caller that keeps its connection."""

import os

import pytest

ZTUNNEL = os.environ.get("PEERD_TEST_ZTUNNEL", "")
pytestmark = [
    pytest.mark.timeout(600),
    pytest.mark.skipif(not ZTUNNEL, reason="make test-ztunnel ZTUNNEL=/path/to/ztunnel"),
]
# Sends requests over one connection until there is a file `done`. Prints each answer.
STAY = """
import http.client, pathlib, sys, time
connection = http.client.HTTPConnection(sys.argv[1], timeout=20)
files = pathlib.Path(sys.argv[2])
while True:
    connection.request("GET", "/")
    print(connection.getresponse().read().decode(), flush=True)
    (files / "begun").touch()
    if (files / "done").exists():
        break
    time.sleep(0.2)
"""
