"""Recognises the Service of a canary among the backends of a route.

peerd must not advise anybody to share it. In a cluster that is not releasing, Argo Rollouts lets that Service
select the stable Pods, so an analysis would judge the old version.
"""

from collections.abc import Sequence

from peerd.derive.attachments.routes import TrafficObject
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Context

_ARGO_HASH = "rollouts-pod-template-hash"
_WORDS = frozenset({"canary", "preview"})


def is_canary(ctx: Context, given: GivenNames, routes: Sequence[TrafficObject], host: str) -> bool:
    """Return whether the backend *host* of *routes* may be the Service of a canary.

    Flagger's name ends in `-canary`. Argo's may have any name, and selects a hash as the stable one does. So
    each of these two counts as the canary, unless it is shared, or the other is unshared and gets nothing.
    """
    if _has_canarys_name(host):
        return True
    infos = ctx.find(given.hostnames.by_host, host)
    if not any(_ARGO_HASH in dict(info.selector) for info in infos) or _is_shared(ctx, given, host):
        return False
    rules = (rule for route in routes for rule in route.rules if any(to.host == host for to in rule.backends))
    others = (to for rule in rules for to in rule.backends if to.host != host)
    return any(
        not _has_canarys_name(to.host) and (to.weight or _is_shared(ctx, given, to.host)) for to in others
    )


def _has_canarys_name(host: str) -> bool:
    words = host.partition(".")[0].split("-")
    return not _WORDS.isdisjoint(words) and words[-1] not in {"primary", "stable"}


def _is_shared(ctx: Context, given: GivenNames, host: str) -> bool:
    infos = ctx.find(given.hostnames.by_host, host)
    scoped = (ctx.get(given.global_services.scoped, str(info.object)) for info in infos)
    return any(each is not None and each.definition is not None for each in scoped)
