"""Finishes the move of a link to another namespace: the old link goes only when the new one works."""

from collections.abc import Callable
from functools import partial

from peerd.kube.resources import GATEWAY
from peerd.model.federation import PeerState
from peerd.operate.control_plane import PageError, running_replicas
from peerd.operate.errors import NotDoneError
from peerd.operate.link import PlannedLink
from peerd.operate.links import problem_of
from peerd.operate.pages import PEERS
from peerd.operate.plan.executor import carry_out_and_tell
from peerd.operate.plan.steps import Pause, Step, Wait, delete

_SETTLE_SECONDS = 5.0
"""The new link must still work after this time, in which each replica probes it."""


async def finish_move(link: PlannedLink, say: Callable[[str], None], patience: float) -> None:
    """Delete the links that *link* replaces. Raises NotDoneError if it does not work within *patience*.

    Without any patience, that is only a note, because nobody has asked to wait.
    """
    if not link.replaced:
        return
    side, works = link.side, Wait(partial(_obstacle, link))
    try:
        await carry_out_and_tell([Step("", [works, Pause(_SETTLE_SECONDS), works])], say, patience)
    except NotDoneError as error:
        text = (
            f'cluster "{side.name}" keeps Gateway {link.replaced[0]}, because {link} does not work yet:'
            f" {error}. To finish the move, repeat `peerd multicluster link` with --namespace"
            f" {link.gateway['metadata']['namespace']}. To undo it, use --namespace"
            f" {link.replaced[0].namespace}"
        )
        if patience:
            raise NotDoneError(text) from None
        say(f"Note: {text}")
        return
    for old in link.replaced:
        title = f'Gateway {old} deleted in cluster "{side.name}", because {link} replaces it'
        await carry_out_and_tell([Step(title, [delete(side.cluster, GATEWAY, old.namespace, old.name)])], say)


async def _obstacle(link: PlannedLink) -> str:
    """Return why the link cannot carry all calls yet. Its conditions speak for only one replica."""
    cluster, metadata = link.side.cluster, link.gateway["metadata"]
    if problem := problem_of(
        await cluster.client.get(GATEWAY, metadata["namespace"], metadata["name"]) or {}
    ):
        return problem
    for replica in await running_replicas(cluster):
        try:
            rows = await PEERS.read(cluster, replica)
        except PageError as error:
            return str(error)
        if not any(row.gateway == str(link) and row.state == PeerState.LIVE for row in rows):
            return f"Pod {replica.name} has not imported the peer's services through it"
    return ""
