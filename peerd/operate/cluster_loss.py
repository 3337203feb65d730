"""Answers what the shared names would lose if one cluster died now."""

from collections.abc import Iterator, Sequence

from peerd.model.routing import CallShare, Effect, Reason
from peerd.operate.errors import refusals_of
from peerd.operate.links import Side
from peerd.operate.pages import NameRow, read_names

_FAULTS = {reason for reason in Reason if CallShare(reason, last=True).effect is Effect.FAILING}
_UNUSABLE = _FAULTS | {
    Reason.CLOSED,
    Reason.NO_GLOBAL_NAMES,
    Reason.LEFT_OUT,
    Reason.NO_WAYPOINT,
    Reason.NETWORK_POLICY,
}
"""A cluster with such a reason cannot take over. One that is drained or stands by can."""


async def read_loss(side: Side, cluster: str) -> list[str]:
    """Ask the peerd of *side*. Raises PageError and NotDoneError."""
    with refusals_of(f'cluster "{side.name}"'):
        names = await read_names(side.cluster)
    return list(describe_loss(names, side.name, cluster))


def describe_loss(names: Sequence[NameRow], viewer: str, cluster: str) -> Iterator[str]:
    """Yield lines about what the *names*, as the cluster *viewer* knows them, would lose with *cluster*."""
    alone, subsets, halved = list[str](), list[str](), list[str]()
    for name in sorted(names, key=lambda name: name.host):
        there = [row.healthy or 0 for row in name.clusters if row.cluster == cluster]
        others = [row for row in name.clusters if row.cluster != cluster]
        left = {
            row.cluster: row.healthy or 0
            for row in others
            if row.healthy != 0 and row.reason not in _UNUSABLE
        }
        if there and not left and (sum(there) or not others):
            alone.append(name.host)
            continue
        subsets += (
            f"subset {subset} of {name.host}"
            for subset, clusters in name.subsets.items()
            if cluster in clusters and left.keys().isdisjoint(clusters)
        )
        if sum(there) > (kept := sum(left.values())):
            halved.append(f"{name.host}: {kept} of {kept + sum(there)} would remain")
    knows = f'As far as "{viewer}" knows,'
    for title, lines in (
        (f'only "{cluster}" serves these names', alone),
        (f'only "{cluster}" serves these routed subsets', subsets),
        (f'"{cluster}" has over half of the ready Pods of these names', halved),
    ):
        yield from (f"{knows} {title}:", *(f"  {line}" for line in lines)) if lines else ()
    if not (alone or subsets or halved):
        yield f'{knows} each name keeps at least half of its ready Pods without "{cluster}".'
