"""The flags of `join` that choose something, and the Helm values that each one stands for."""

import shlex
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from peerd.explain.facts import dig
from peerd.model import balancers
from peerd.model.keys import LOCAL_HOP
from peerd.operate.install.releases import Values
from peerd.operate.join.values import GATEWAY, SERVICE_ANNOTATIONS, SERVICE_SPEC, map_at, with_value

ON, OFF, ASKED = "on", "off", "asked"

HOP_PATH = (*GATEWAY, "annotations", LOCAL_HOP.name)
NAMES_PATH = ("peerd", "settings", "global-names")
TYPES_PATH = (*GATEWAY, "dataplaneServiceTypes")
TYPE_PATH = (*GATEWAY, "service", "spec", "type")


@dataclass(frozen=True, eq=False)
class Choice:
    """`name` is stored in journals. `read` returns "" if the values say nothing."""

    name: str
    flags: Mapping[str, str]
    """The flag for each value."""
    read: Callable[[Values], str]
    write: Callable[[Values, str], Values]
    default: str
    """What values that say nothing mean for an installation of release 0.12.0."""
    in_doubt: str
    """What a new cluster gets if the others differ."""

    def of(self, values: Values) -> str:
        return self.read(values) or self.default

    def flag(self, value: str, context: str) -> str:
        if value not in self.flags:
            return f"{self.name}={value}"
        return self.flags[value].format(context=shlex.quote(context))


def _switch(values: Values, path: tuple[str, ...]) -> str:
    """YAML reads `on` and `off` as booleans."""
    text = str(dig(values, *path)).lower()
    return {"true": ON, "false": OFF, "none": ""}.get(text, text)


def _read_internal(values: Values) -> str:
    annotations = map_at(values, SERVICE_ANNOTATIONS)
    if balancers.asks_for_public(annotations, map_at(values, SERVICE_SPEC)):
        return OFF
    return ON if balancers.internal_marks(annotations) else ""


def _write_internal(values: Values, value: str) -> Values:
    annotations = map_at(values, SERVICE_ANNOTATIONS)
    if value == ON:
        # Each run writes its choices again, and further annotations could move a gateway that exists.
        others = {} if balancers.internal_marks(annotations) else balancers.OTHER_CLOUDS
        return with_value(
            values, SERVICE_ANNOTATIONS, balancers.ALL_REGIONS | annotations | balancers.INTERNAL | others
        )
    values = without_internal_marks(values)
    return with_value(values, SERVICE_ANNOTATIONS, map_at(values, SERVICE_ANNOTATIONS) | balancers.PUBLIC)


def without_internal_marks(values: Values) -> Values:
    for name in (*balancers.internal_marks(map_at(values, SERVICE_ANNOTATIONS)), *balancers.ALL_REGIONS):
        values = with_value(values, (*SERVICE_ANNOTATIONS, name), None)
    return values


def is_internet_facing(values: Values) -> bool:
    return balancers.is_internet_facing(map_at(values, SERVICE_ANNOTATIONS))


def becomes_internet_facing(before: Values, after: Values) -> bool:
    return is_internet_facing(after) and not is_internet_facing(before)


def without_public_scheme(values: Values) -> Values:
    path = (*SERVICE_ANNOTATIONS, balancers.AWS_SCHEME)
    return with_value(values, path, None) if is_internet_facing(values) else values


def service_type(values: Values) -> str:
    """Return the type of the gateway's Service in lower case, or "" if the values name none."""
    types = dig(values, *TYPES_PATH)
    first = types[0] if types and isinstance(types, list) else ""
    return str(dig(values, *TYPE_PATH) or first).lower()


def _read_node_ports(values: Values) -> str:
    return {"": "", "nodeport": ON}.get(service_type(values), OFF)


def _write_node_ports(values: Values, value: str) -> Values:
    if value == ON:
        return with_value(values, TYPES_PATH, ["nodeport"])
    return with_value(with_value(values, TYPES_PATH, None), TYPE_PATH, None)


INTERNAL = Choice(
    "internal-load-balancer",
    {ON: "--internal-load-balancer", OFF: "--no-internal-load-balancer"},
    _read_internal,
    _write_internal,
    default=OFF,
    in_doubt=ON,
)
NODE_PORTS = Choice(
    "node-ports",
    {ON: "--node-ports {context}", OFF: "--no-node-ports {context}"},
    _read_node_ports,
    _write_node_ports,
    default=OFF,
    in_doubt=OFF,
)
HOP = Choice(
    "local-hop",
    {ON: "--local-hop", OFF: "--no-local-hop"},
    lambda values: _switch(values, HOP_PATH),
    lambda values, value: with_value(values, HOP_PATH, "true" if value == ON else None),
    default=OFF,
    in_doubt=OFF,
)
GLOBAL_NAMES = Choice(
    "global-names",
    {value: f"--global-names {value}" for value in (ON, ASKED, OFF)},
    lambda values: _switch(values, NAMES_PATH),
    lambda values, value: with_value(values, NAMES_PATH, value),
    default=ON,
    in_doubt=ASKED,
)
ALL = (INTERNAL, NODE_PORTS, HOP, GLOBAL_NAMES)


def apply(chosen: Mapping[str, str], values: Values) -> Values:
    for choice in ALL:
        if choice.name in chosen:
            values = choice.write(values, chosen[choice.name])
    return values
