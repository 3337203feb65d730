"""Gives each delegate VirtualService the gateways and hosts of its roots, into which istiod merges its rules.

Any team can write a root for another team's delegate. That must not count as a route of the delegate's team
(decision D107), unless that team has chosen the root's namespace, or has no such root and relies on others.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from peerd.derive.attachments.routes import TrafficObject
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import Mesh


def with_roots(
    engine: Engine, mesh: Mesh, written: Collection[str, TrafficObject]
) -> Collection[str, TrafficObject]:
    """Return the *written* objects as proxies run them. An uninvited root gets a copy of its delegate."""
    by_delegate = engine.index("roots by delegate", written, lambda _key, root: sorted(set(root.delegates)))

    def merge(ctx: Context, name: str, route: TrafficObject) -> dict[str, TrafficObject]:
        visible = route.delegate_for
        every = ctx.find(by_delegate, route.key) if visible else ()
        roots = [to for to in every if not to.delegate_for and not {"*", to.namespace}.isdisjoint(visible)]
        if not roots:
            return {name: route}
        invited = {route.namespace, mesh.of(ctx).config.root_namespace, *visible}
        if not (own := [root for root in roots if root.namespace in invited]):
            return {name: replace(_under(route, roots), has_foreign_root=True)}
        others = (root for root in roots if root.namespace not in invited)
        copies = {f"{name} {root.key}": replace(_under(route, [root]), key=root.key) for root in others}
        return {name: _under(route, own), **copies}

    return engine.derive_many("traffic objects with their roots", written, merge)


def _under(delegate: TrafficObject, roots: Sequence[TrafficObject]) -> TrafficObject:
    return replace(
        delegate,
        gateways=tuple(sorted({gateway for root in roots for gateway in root.gateways})),
        has_ingress=any(root.has_ingress for root in roots),
        root_targets=tuple(dict.fromkeys(target for root in roots for target in root.targets)),
    )
