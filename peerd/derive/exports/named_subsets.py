"""Finds out which subsets a route names. No request goes to the others, so they must change no endpoint."""

import re

from peerd.derive.attachments.envoy_calls import all_text
from peerd.derive.attachments.routes import TrafficObject
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.services import service_of_host
from peerd.model.kube.attached import Attached

_ENVOY_CLUSTER = re.compile(r"outbound\|\d+\|([\w-]+)\|([\w.-]+)")
_Names = tuple[tuple[str, str], ...]  # hosts, each with a subset


class NamedSubsets:
    """Reads all namespaces. The weight 0 counts too, so that a canary is ready before its first request."""

    def __init__(self, engine: Engine, given: GivenNames) -> None:
        self._services = given.inputs.services
        sources = (
            engine.derive("subsets in routes", given.global_services.traffic.objects, self._of_route),
            engine.derive("subsets in extensions", given.inputs.attached, _of_extension),
        )
        self._named = engine.distinct("named subsets", sources, lambda names: names)

    def has(self, ctx: Context, host: str, subset: str) -> bool:
        return ctx.get(self._named, (host, subset)) is not None

    def _of_route(self, ctx: Context, _key: str, route: TrafficObject) -> _Names | None:
        names = *((to.host, to.subset) for to in route.backends if to.subset), *route.mirrored_subsets
        return tuple((self._real_host(ctx, host), subset) for host, subset in names) or None

    def _real_host(self, ctx: Context, host: str) -> str:
        """Istiod sends the requests for an ExternalName to the same subset of its target."""
        service = ctx.get(self._services, service_of_host(host)) if ".svc." in host else None
        return (service.spec.external_name.rstrip(".") if service else "") or host


def _of_extension(_ctx: Context, _key: str, obj: Attached) -> _Names | None:
    """Return the subsets whose Envoy clusters an object spells out, as an EnvoyFilter may."""
    return tuple((host, subset) for subset, host in _ENVOY_CLUSTER.findall(all_text(obj))) or None
