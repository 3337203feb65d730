"""Leads the istiods to read all mirrors from one replica.

Each replica has its own probes and its own pace, so one can move a Service's calls a minute before the other.
If istiod read the old peer's mirror from the first and the new peer's from the second, the Service would have
no endpoint for that long. But each mirror has its own connection, which reaches any replica. So the replicas
with fewer readers make istiod dial again, until it has reached the one with the most.
"""

from collections import deque
from collections.abc import Iterable

from peerd.addon.mirror_server.readers import IstiodReaders

_PAUSE_SECONDS = 3.0  # by then, the other replica has reported the readers that it gained
_TRIES, _PERIOD_SECONDS = 20, 300.0  # an istiod may be unable to reach the other replica


class Gathering:
    """Chooses the mirrors whose readers this replica sends away. Times are monotonic."""

    def __init__(self, readers: IstiodReaders) -> None:
        self._readers = readers
        self._tried_at: deque[float] = deque(maxlen=_TRIES)

    def to_reconnect(self, read_here: Iterable[str], now: float) -> set[str]:
        """Return those of the mirrors *read_here* that istiod should dial again now.

        A mirror stays if the other replica is not connected to its peer.
        """
        main, tried = self._readers.main_elsewhere(), self._tried_at
        is_paused = bool(tried) and now - tried[-1] < _PAUSE_SECONDS
        if main is None or is_paused or (len(tried) == _TRIES and now - tried[0] < _PERIOD_SECONDS):
            return set()
        if names := set(read_here).difference(main.unheard):
            tried.append(now)
        return names
