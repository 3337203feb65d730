"""Diagnostics for labels and annotations that have no effect because of a typing error, or a wrong place.

Only labels that would otherwise fail silently are checked here. Others, such as `solo.io/service-scope`, are
checked where they are read.
"""

import difflib
from collections.abc import Iterator, Mapping
from functools import lru_cache

from msgspec.structs import astuple, fields

from peerd.derive import labels
from peerd.derive.names import scope
from peerd.derive.names.global_names import DISTRIBUTIONS
from peerd.derive.problems import warning
from peerd.model.diagnostic import Diagnostic
from peerd.model.differences import EXCUSES, MAY_DIFFER
from peerd.model.kube.core import Service
from peerd.model.kube.meta import Annotations, KubeObject
from peerd.model.record import Record


class _Values(Record, frozen=True):
    words: tuple[str, ...]
    case_sensitive: bool = False
    is_list: bool = False


_FLAG = _Values(("true", "false", "1", "0", "t", "f"))
_SERVICE_TYPE = _Values(("LoadBalancer", "NodePort"))
_VALUES = {
    labels.WAYPOINT_FOR: _Values(("service", "workload", "all", "none"), case_sensitive=True),
    labels.INGRESS_USE_WAYPOINT: _FLAG,
    labels.AUTO_ALLOCATE: _FLAG,
    "istio.io/global": _Values(("true", "false"), case_sensitive=True),
    "networking.istio.io/traffic-distribution": _Values(DISTRIBUTIONS),
    "peering.solo.io/data-plane-service-type": _SERVICE_TYPE,
    "peering.solo.io/preferred-data-plane-service-type": _SERVICE_TYPE,
    "peering.peerd.io/cluster-names": _Values(("true", "false")),
    "peering.peerd.io/allow-steering": _Values(("true", "false"), case_sensitive=True),
    "peering.peerd.io/allow-takeover": _Values(("true", "false"), case_sensitive=True),
    MAY_DIFFER: _Values(tuple(EXCUSES), is_list=True),
}
_ANNOTATIONS = tuple(field.encode_name for field in fields(Annotations))
_KNOWN = (
    *(value for name, value in vars(labels).items() if name.isupper() and isinstance(value, str)),
    scope.SCOPE,
    scope.TAKEOVER,
    *_ANNOTATIONS,
    *_VALUES,
)
_LABELS, _NOTES = "metadata.labels", "metadata.annotations"
_PLACES = dict.fromkeys((*_ANNOTATIONS, "networking.istio.io/exportTo"), _NOTES) | dict.fromkeys(
    (
        scope.SCOPE, scope.TAKEOVER, "istio.io/global", labels.DATAPLANE_MODE, labels.NETWORK,
        labels.USE_WAYPOINT, labels.USE_WAYPOINT_NAMESPACE, labels.CANARY, labels.CANARY_NAMESPACE,
        labels.WAYPOINT_FOR, labels.INGRESS_USE_WAYPOINT, labels.AUTO_ALLOCATE,
    ),
    _LABELS,
)  # fmt: skip
"""Where each name has its effect."""
# Labels that belong to other projects but resemble a label that peerd reads.
_FOREIGN = {"gateway.networking.k8s.io/gateway-class-name"}

# An unknown name counts as a typing error if it is at least this similar to a known name.
_SIMILARITY = 0.92


def find_typos(where: str, obj: KubeObject) -> tuple[Diagnostic, ...]:
    known = obj.metadata.annotations
    annotations = known if isinstance(known, dict) else dict(zip(_ANNOTATIONS, astuple(known), strict=True))
    written = {_LABELS: obj.metadata.labels, _NOTES: annotations}
    if isinstance(obj, Service) and scope.SCOPE in obj.spec.selector:
        written["spec.selector"] = {scope.SCOPE: obj.spec.selector[scope.SCOPE]}
    return tuple(problem for place in written for problem in _check(where, place, written))


def _check(where: str, place: str, written: Mapping[str, Mapping[str, str]]) -> Iterator[Diagnostic]:
    for name, value in written[place].items():
        if "/" not in name or not value:
            continue
        field, intended = f"{place}[{name}]", _intended_name(name)
        home = _PLACES.get(intended or name, place)
        if intended:
            fix = f"write {intended}{'' if home == place else f' under {home}'}, if you mean that"
            yield warning(where, field, "is not a name that peerd reads", fix)
        elif home != place:
            if written[home].get(name) != value:  # some charts write each pair in both places
                text = f"has no effect here: it is {'a label' if home == _LABELS else 'an annotation'}"
                yield warning(where, field, text, f"move it to {home}")
        elif (valid := _VALUES.get(name)) is not None:
            words = valid.words if valid.case_sensitive else [word.lower() for word in valid.words]
            for each in value.replace(",", " ").split() if valid.is_list else (value,):
                if (each if valid.case_sensitive else each.lower()) not in words:
                    yield warning(where, field, f"unknown {each!r}", f"write one of {', '.join(valid.words)}")
                    break


@lru_cache(4096)
def _intended_name(name: str) -> str:
    """Return the known name that *name* resembles; empty if *name* is known, or resembles none."""
    if name in _KNOWN or name in _FOREIGN:
        return ""
    lower_case = {known.lower(): known for known in _KNOWN}
    matches = difflib.get_close_matches(name.lower(), lower_case, 1, _SIMILARITY)
    return lower_case[matches[0]] if matches else ""
