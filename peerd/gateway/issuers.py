"""Remembers the recent keys of this cluster's CA, because the local hop must admit their certificates.

They are stored in an annotation of the gateway's Service, so that all replicas and new Pods know them.
"""

from collections.abc import Mapping

_SECONDS = 25 * 3600  # a workload's certificate is valid for a day


def with_issuer(recorded: Mapping[str, int], issuer: str, now: float) -> str:
    """Return the annotation's new value. *recorded* says until when each key counts; 0 means: in use."""
    ends = dict(recorded)
    if issuer:
        ends = {key: end or int(now) + _SECONDS for key, end in ends.items()} | {issuer: 0}
    return ",".join(
        f"{key}={end}" if end else key for key, end in sorted(ends.items()) if not end or end > now
    )
