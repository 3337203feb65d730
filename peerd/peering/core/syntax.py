"""The syntax and the length of each text that a peer sends. validation.py then checks what the texts mean.

Derivation repeats these texts in thousands of objects. A list is limited by the size of its resource.
"""

import re
from collections.abc import Callable
from functools import lru_cache
from typing import Any

from msgspec.structs import replace

from peerd.limits import PEER_UID_CHARACTERS
from peerd.model import forms
from peerd.model.address import Locality, ServicePorts, Workload
from peerd.model.federation import (
    Capacity,
    DataPlaneAddress,
    FederatedPort,
    FederatedService,
    Member,
    NamedPod,
    PeerInfo,
    PortSet,
)
from peerd.model.forms import Form
from peerd.model.pod_groups import SubsetWays
from peerd.model.private_networks import PrivateNetwork
from peerd.model.protection import Enforcement, Protection
from peerd.model.record import Record


def _optional(form: Form) -> Form:
    return replace(form, pattern=f"({form.pattern})?")


_CONTROL = r"\x00-\x1f\x7f-\x9f"
_TEXT = Form(f"[^{_CONTROL}]*", "has a control character", "")
_SHORT = replace(_TEXT, longest=63)
_LONG = replace(_TEXT, longest=PEER_UID_CHARACTERS.value)
# With a dot in its name, a service could get a host name in another namespace or domain.
_LABEL = replace(forms.NAMESPACE, problem="is not a DNS label (lower case, no dots)")
_HOST = replace(forms.DOMAIN, problem="is not a DNS name")
_PLACE = Form(f"[^/{_CONTROL}]*", "has a slash or a control character", "", 63)
_PORT_NAME = Form(f"(?ai:{_LABEL.pattern})?", "is not the name of a port", "", 63)
_NETWORK = replace(
    forms.NETWORK,
    pattern=f"(?!{'|'.join(map(re.escape, PrivateNetwork))})({forms.NETWORK.pattern})?",
    problem="is not the name of a network, or is one that peerd keeps for its mirrors",
)
_IDENTITY = Form(
    f"spiffe://{forms.TRUST_DOMAIN.pattern}/ns/{_LABEL.pattern}/sa/(?=.{{1,253}}$){forms.OBJECT.pattern}",
    "is not a SPIFFE id of a service account",
    "",
    600,
)
_CLUSTER: dict[str, Form | None] = {
    "cluster": forms.CLUSTER_ID,
    "network": _NETWORK,
    "trust_domain": forms.TRUST_DOMAIN,
    "addresses": None,
    "gateway_namespace": _optional(forms.NAMESPACE),
    "gateway_service_account": _optional(forms.OBJECT),
}

_FORMS: dict[type[Record], dict[str, Form | None]] = {
    PeerInfo: {
        **_CLUSTER,
        "internal_addresses": None,
        **dict.fromkeys(("lineage", "segment", "segment_domain", "capabilities", "version"), _TEXT),
    },
    Member: {
        **_CLUSTER,
        "namespace": forms.NAMESPACE,
        "service_account": forms.OBJECT,
        "issuer": Form("[0-9a-f]{64}", "is no SHA-256", ""),
    },
    DataPlaneAddress: {"type": _TEXT, "value": _TEXT},  # derivation leaves out an address that it cannot use
    FederatedService: {
        **dict.fromkeys(("name", "namespace"), _LABEL),
        **dict.fromkeys(("global_host", "local_host", "aliases"), _HOST),
        **dict.fromkeys(("identities", "bridge"), _IDENTITY),
        **dict.fromkeys(("distribution", "created"), _SHORT),
        "waypoint": _LONG,
        **dict.fromkeys(("ports", "capacity", "sidecars", "port_sets", "pods", "protection")),
    },
    FederatedPort: {"name": _PORT_NAME, "protocol": _SHORT},
    PortSet: {"capacity": None},
    Capacity: {"network": _NETWORK, "locality": None},
    Locality: dict.fromkeys(("region", "zone", "subzone"), _PLACE),
    NamedPod: {"hostname": _LABEL, "workloads": _TEXT},
    Protection: {
        "closed": _LONG,
        "open_by_grant": _LONG,
        "routed_hosts": _LONG,
        "enforcement": None,
        "route_parents": None,
        "subset_ways": None,
    },
    Enforcement: {"foreign_waypoints": _LONG},
    SubsetWays: {"by_route": _LONG},
    Workload: {
        "uid": _LONG,
        "name": forms.OBJECT,
        "namespace": _LABEL,
        "service_account": _optional(forms.OBJECT),
        **dict.fromkeys(("node", "workload_name", "canonical_name", "canonical_revision"), _TEXT),
        **dict.fromkeys(("locality", "services")),
    },
    ServicePorts: {"service": _LONG},
}
"""The form of each field, or of each item in it. None stands for records, which have a row of their own.

The other texts must be empty or equal to one of these, or resources.py cuts or drops them.
"""


class _FormError(Exception):
    """Its text begins with the rest of the field's path."""


def syntax_error(record: Record, *only: str) -> str:
    """Return which field of *record* lacks its form, or "". *only* names the fields that have changed."""
    try:
        _check(record, only)
    except _FormError as error:
        return str(error).removeprefix(".")
    return ""


def _check(record: Record | None, only: tuple[str, ...] = ()) -> None:
    for field, check in _CHECKS.get(type(record), ()):
        if only and field not in only:
            continue
        value = getattr(record, field)
        try:
            if isinstance(value, tuple):
                for item in value:
                    check(item)
            else:
                check(value)
        except _FormError as error:
            raise _FormError(f".{field}{error}") from None


def _checker(form: Form) -> Callable[[str], None]:
    fits = re.compile(form.pattern).fullmatch

    @lru_cache(maxsize=256)  # it keeps no text that raised an error, so none that is long
    def check(text: str) -> None:
        if len(text) > form.longest:
            raise _FormError(f" {text[:80]!r} is longer than {form.longest} characters")
        if not fits(text):
            raise _FormError(f" {text[:80]!r} {form.problem}")

    return check


_CHECKS: dict[type, list[tuple[str, Callable[[Any], None]]]] = {
    kind: [(field, _check if form is None else _checker(form)) for field, form in fields.items()]
    for kind, fields in _FORMS.items()
}
