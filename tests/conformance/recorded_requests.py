"""The requests that real ztunnels sent, as seeds for fuzzing."""

import base64
import json
from pathlib import Path

from tests.support.rigs.delta import policy, put

TRANSCRIPTS = Path(__file__).parent / "transcripts"
WORLD = (
    put("w0", b"1", aliases=("n/1",), groups=("node/node-a", "service/ns/svc")),
    put("w1", b"2", groups=("service/ns/svc",)),
    put("ns/svc", b"3", aliases=("n/2",)),
    policy("ns/p", b"4"),
)


def recorded_requests():
    return [
        base64.b64decode(entry["bytes"])
        for path in sorted(TRANSCRIPTS.glob("*.json"))
        for entry in json.loads(path.read_text())
        if entry["from"] == "client"
    ]
