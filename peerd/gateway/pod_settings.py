"""The arguments and times of a gateway's Pod that follow from the operator's other settings."""

import math
from collections.abc import Mapping
from typing import Any

from peerd.model.documents import UnreadableFileError, read_settings
from peerd.model.gateway_config import DRAIN_NOTICE_SECONDS, DRAIN_SECONDS
from peerd.model.record import Record
from peerd.model.units import parse_duration, parse_quantity

EXIT_SECONDS = 10
"""A Pod's grace period is this much longer than its drain."""

_PROXY_CONFIG, _DURATION = "proxy.istio.io/config", "terminationDrainDuration"
_GRACE = "terminationGracePeriodSeconds"
_LONGEST_DRAIN = 86_400  # as `peerd gateway` allows
_WORKERS, _MOST_WORKERS = 2, 64


class PodSettings(Record, frozen=True):
    """A stopping replica runs for at least `notice` seconds, and for at most `drain` seconds."""

    workers: int = _WORKERS
    notice: int = DRAIN_NOTICE_SECONDS
    drain: int = DRAIN_SECONDS


def pod_settings(deployment: Mapping[str, Any], annotations: Mapping[str, str]) -> PodSettings:
    """*deployment* has the parameters for the Deployment, and *annotations* those of `spec.infrastructure`.

    Raises ValueError with the field and the fix.
    """
    template = field_at(deployment, "spec", "template")
    workers = _workers(field_at(template, "spec", "containers"))
    config = field_at(template, "metadata", "annotations", _PROXY_CONFIG) or annotations.get(
        _PROXY_CONFIG, ""
    )
    drain, grace = _drain_duration(str(config)), field_at(template, "spec", _GRACE)
    if type(grace) is int:  # the API server refuses anything else
        needed = (drain or 0) + EXIT_SECONDS
        if grace < needed:
            raise ValueError(
                f"deployment.spec.template.spec.{_GRACE}: {grace} leaves too little time for the drain;"
                f" write at least {needed}, or remove it"
            )
        drain = min(grace - EXIT_SECONDS, _LONGEST_DRAIN) if drain is None else drain
    # A replica cannot know whether a load balancer will send more, so it stays as long as it was asked to.
    return PodSettings(workers) if drain is None else PodSettings(workers, drain, drain)


def _drain_duration(config: str) -> int | None:
    where = f"annotation {_PROXY_CONFIG}"
    try:
        tree = read_settings(config.encode("utf-8", "replace"), strict=False)
    except UnreadableFileError as error:
        raise ValueError(f"{where}: {error}") from error
    value = field_at(tree, _DURATION)
    if value is None:
        return None
    text = str(value)
    seconds = parse_duration(text, as_go=True)
    if seconds is None or seconds > _LONGEST_DRAIN:
        raise ValueError(f"{where}: {_DURATION} {text!r:.80} is not a duration of at most a day; write 150s")
    return math.ceil(seconds)


def _workers(containers: Any) -> int:
    """By itself, Envoy would start a worker for each core of the node, and each worker needs memory."""
    listed = containers if isinstance(containers, list) else []
    envoy = next((each for each in listed if field_at(each, "name") == "envoy"), None)
    limit, request = (_cores(field_at(envoy, "resources", kind, "cpu")) for kind in ("limits", "requests"))
    return min(limit or max(request, _WORKERS), _MOST_WORKERS)


def _cores(quantity: Any) -> int:
    return math.ceil(parse_quantity(quantity) or 0)


def field_at(tree: Any, *path: str) -> Any:
    for key in path:
        tree = tree.get(key) if isinstance(tree, Mapping) else None
    return tree
