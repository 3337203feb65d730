"""Reads the audit log of an API server: which user made which request.

Requests of the group system:masters (the tests themselves) and of the API server itself are left out.
"""

import json
from dataclasses import dataclass
from pathlib import Path

POLICY = """\
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived, Panic]
rules:
  - {level: None, userGroups: [system:masters]}
  - {level: Metadata}
"""


@dataclass(frozen=True)
class Request:
    """One request. A watch appears when it begins and once more when it ends (`finished`)."""

    user: str
    verb: str
    group: str
    resource: str  # `pods`, `pods/status`; empty if the path does not name a resource
    namespace: str
    name: str
    path: str
    status: int
    finished: bool

    @property
    def refused(self) -> bool:
        return self.status in (401, 403)


class Audit:
    def __init__(self, path: Path) -> None:
        self._path = path

    def mark(self) -> int:
        """Return the present position in the log, for the argument *since* of `requests`."""
        return self._path.stat().st_size if self._path.exists() else 0

    def requests(self, user: str = "", since: int = 0) -> list[Request]:
        """Return the requests of *user* (or all users) after position *since*, ordered by response time."""
        if not self._path.exists():
            return []
        with self._path.open("rb") as file:
            file.seek(since)
            lines = file.read().splitlines(keepends=True)
        logged = [_request(json.loads(line)) for line in lines if line.endswith(b"\n")]
        return [each for each in logged if not user or each.user == user]


def _request(event: dict[str, object]) -> Request:
    target, status, user = (event.get(name) or {} for name in ("objectRef", "responseStatus", "user"))
    assert isinstance(target, dict)
    assert isinstance(status, dict)
    assert isinstance(user, dict)
    resource, part = target.get("resource", ""), target.get("subresource", "")
    return Request(
        user=user.get("username", ""),
        verb=str(event["verb"]),
        group=target.get("apiGroup", ""),
        resource=f"{resource}/{part}" if part else resource,
        namespace=target.get("namespace", ""),
        name=target.get("name", ""),
        path=str(event["requestURI"]),
        status=status.get("code", 0),
        finished=event["stage"] == "ResponseComplete",
    )
