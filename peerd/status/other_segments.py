"""Derives which linked clusters are in another segment, and so get no service of the scope `segment`."""

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.model.federation import RemotePeer


def in_other_segments(engine: Engine, given: GivenNames) -> Collection[str, str]:
    """Return the id of each such cluster, under the key of its link."""
    views = given.inputs.views

    def cluster(ctx: Context, _key: str, remote: RemotePeer) -> str | None:
        view = ctx.same(views)
        if view is None or view.info is None or view.info.segment == given.segments.of(ctx).name:
            return None
        return remote.cluster or view.info.cluster

    return engine.derive("links to other segments", given.peers.table, cluster, joined=(views,))
