"""Which hosts an Envoy of this cluster may be told to call.

Gateways and waypoints call only what some configuration names: as a backend, a mirror, an authorizer, a
collector, a source of keys, or in a script. Each release of Istio adds such fields, so we search all text.
A host too many costs only memory, and a host too few would fail calls.
"""

import re
from collections.abc import Iterator

from peerd.derive.given import Given
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.names.clusterset import clusterset_host
from peerd.model.generated import IstiodFlags
from peerd.model.kube.attached import ALL_UNREADABLE, Attached

_ANY = "*"
_WORD = re.compile(r"[a-z0-9.-]+")
_EXTENSIONS = {"EnvoyFilter", "TrafficExtension"}
# Compiled code, a choice of Envoy's cluster at run time, or the name of a cluster without its host.
_HIDES_HOSTS = re.compile(
    r"wasm|cluster_?(header|specifier)|sni_?cluster|outbound\|(?!\d+\|[\w-]*\|[\w-]+\.\w)"
)


class EnvoyCalls:
    """Reads routes, rules, extensions, mesh configurations, and the ExternalNames that a route may use."""

    def __init__(self, engine: Engine, given: Given) -> None:
        inputs = given.inputs
        sources = (
            engine.derive("hosts in attached objects", inputs.attached, _of_attached),
            engine.derive("hosts that istiods hide", inputs.istiod, _of_istiods),
            engine.derive(
                "hosts in mesh configurations", inputs.mesh_texts, lambda _c, _k, text: _hosts(text)
            ),
            engine.derive(
                "hosts of ExternalNames", inputs.services, lambda _c, _k, to: _hosts(to.spec.external_name)
            ),
        )
        self._named = engine.distinct("hosts that Envoys may call", sources, lambda hosts: hosts)

    def may_call(self, ctx: Context, host: str) -> bool:
        """Return whether an object names *host*, or hides which hosts it calls."""
        return self.is_named(ctx, host) or self.is_named(ctx, _ANY)

    def is_named(self, ctx: Context, host: str) -> bool:
        return ctx.get(self._named, host) is not None


def _of_istiods(_ctx: Context, _key: str, flags: IstiodFlags) -> tuple[str, ...] | None:
    return (_ANY,) if any(istiod.has_shared_mesh for istiod in flags.istiods) else None


def _of_attached(_ctx: Context, name: str, obj: Attached) -> tuple[str, ...] | None:
    kind, _, key = name.partition("/")
    text = all_text(obj)
    if (
        key == str(ALL_UNREADABLE)
        or kind == "WasmPlugin"
        or (kind in _EXTENSIONS and _HIDES_HOSTS.search(text))
    ):
        return (_ANY,)
    return _hosts(text)


def all_text(obj: Attached) -> str:
    """Return the keys and texts of an object's spec as one text in lower case."""
    return " ".join(_texts(obj)).lower()


def _texts(obj: Attached) -> Iterator[str]:
    """Yield all keys and texts of the spec. It may be too deep for recursion."""
    parts: list[object] = [obj.spec]
    while parts:
        part = parts.pop()
        if isinstance(part, str):
            yield part
        elif isinstance(part, list):
            parts += part
        elif isinstance(part, dict):
            parts += (*part, *part.values())
            if part.get("kind") == "ServiceImport":
                yield clusterset_host(part.get("name", ""), part.get("namespace") or obj.metadata.namespace)


def _hosts(text: str) -> tuple[str, ...] | None:
    return tuple(sorted({word.strip(".") for word in _WORD.findall(text.lower()) if "." in word})) or None
