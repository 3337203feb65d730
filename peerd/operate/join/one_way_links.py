"""The part of `join` that concerns clusters which link to a named one without a link back."""

from collections.abc import Collection, Sequence
from functools import partial

from peerd.model.audience import KnownCluster
from peerd.operate import linked_from
from peerd.operate.errors import NotDoneError
from peerd.operate.join.site import NO_EFFECT, Plan, Site
from peerd.operate.links import Side, read_side
from peerd.operate.lost_access import lost_access
from peerd.operate.plan.steps import Action, Later


async def plan_upgrade(plan: Plan, upgraded: Sequence[Site], sites: Sequence[Site]) -> None:
    """Admit the callers whose links we can see, and name the others. These steps must precede the upgrade."""
    losing = await lost_access([site.cluster for site in sites if site.peerd])
    for site in upgraded:
        here = [each for each in losing if each.called.cluster is site.cluster]
        kept = [each.side for each in here if each.side is not None]
        lost = (each.warning for each in here if each.side is None)
        plan.notes += (f"{site}: {each.message}; {each.fix}" for each in lost)
        if not kept:
            continue
        try:
            callers = [linked_from.as_caller(side) for side in kept]
            edit = await linked_from.edit(here[0].called, add=callers)
            like = [] if edit is None else [edit.write()]
        except NotDoneError as error:
            plan.refuse(site, str(error))
            continue
        names = ", ".join(side.name for side in kept)
        title = f"Keep the one-way link from {names}: the new peerd admits only the clusters that it knows"
        plan.add(site, title, NO_EFFECT, Later(partial(_edit, here[0].called, callers), like=like))


async def _edit(side: Side, add: Sequence[KnownCluster] = (), remove: Collection[str] = ()) -> list[Action]:
    edit = await linked_from.edit(side, add=add, remove=remove)
    return [] if edit is None else [edit.write()]


async def end_strangers(site: Site) -> list[Action]:
    """Refuse the clusters that have connected to a new peerd unasked, before it had its first link."""
    side = await read_side(site.cluster)
    strangers = {each.cluster for each in side.overview.linked_from or ()} - site.journal.peers.keys()
    if not strangers or linked_from.is_written(await linked_from.system_namespace(side)):
        return []
    return await _edit(side, remove=strangers)
