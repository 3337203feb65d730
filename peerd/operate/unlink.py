"""Delete links, after showing the effect on global names."""

import asyncio
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

from peerd.kube.base import ApiError
from peerd.kube.resources import GATEWAY, SERVICE_ENTRY
from peerd.model.audience import KnownCluster
from peerd.model.generated import GENERATED_VALUE, is_generated
from peerd.model.keys import DOMAIN_LABEL, GENERATED_LABEL, TRUST_DOMAIN
from peerd.model.record import Record
from peerd.operate import linked_from
from peerd.operate.apply import owner_of
from peerd.operate.drain import plan_weight
from peerd.operate.errors import Attempt, NotDoneError, errors_of
from peerd.operate.links import Link, Side
from peerd.operate.pages import NameRow, read_names
from peerd.operate.plan.executor import carry_out_and_tell
from peerd.operate.plan.steps import Step, Write
from peerd.operate.trees import annotation
from peerd.operate.ways_in import ways_in


class Effect(Record, frozen=True):
    """The effect of deleting links on a cluster's global names.

    `ending` has the names that will no longer resolve. `unserved` has the names that will still resolve, but
    without a healthy endpoint in any remaining cluster. `staying` has the other affected names, grouped by
    the clusters that will still serve them.
    """

    ending: tuple[str, ...] = ()
    unserved: tuple[str, ...] = ()
    staying: dict[tuple[str, ...], tuple[str, ...]] = {}


def effect(names: Iterable[NameRow], gateways: Collection[str], local: Collection[str]) -> Effect:
    """Return the effect of deleting *gateways* (`<namespace>/<name>`).

    *names* are the entries of `/debug/names`. *local* has the hosts of this cluster's own ServiceEntries.
    """
    ending, unserved = [], []
    staying: dict[tuple[str, ...], tuple[str, ...]] = {}
    for name in names:
        host, servers = name.host, name.clusters
        left = [each for each in servers if each.gateway not in gateways]
        if len(left) == len(servers):
            continue
        if not left and host not in local:
            ending.append(host)
        elif left and not any(each.healthy != 0 for each in left):
            unserved.append(host)
        else:
            clusters = tuple(each.cluster for each in left) or ("a ServiceEntry",)
            staying[clusters] = (*staying.get(clusters, ()), host)
    return Effect(tuple(sorted(ending)), tuple(sorted(unserved)), staying)


def links_between(
    sides: Sequence[Side], pairs: Iterable[tuple[str, str]], attempt: Attempt
) -> list[tuple[Side, list[Link]]]:
    """Return the links to delete in each cluster. Links that a deployment tool owns are reported and skipped.

    Each of *pairs* is a source and a target. The source is a context. The target is a context or cluster id.
    """
    by_context = {side.cluster.context: side for side in sides}
    links_by_context: dict[str, list[Link]] = {}
    for source, target in pairs:
        if source in by_context:
            side = by_context[source]
            for link in side.links_to(by_context[target].name if target in by_context else target):
                with attempt(source):
                    _check_owner(side, link)
                    links_by_context.setdefault(source, []).append(link)
    return [(by_context[context], links) for context, links in links_by_context.items()]


def _check_owner(side: Side, link: Link) -> None:
    if link.automatic:
        raise NotDoneError(
            f'Gateway {link} of cluster "{side.name}" is an automatic link, and peerd would make it again;'
            f' leave "{link.cluster}" out of linking-allow there, or set linking to manual'
        )
    owner = owner_of(link.tree)
    if owner is not None:
        raise NotDoneError(
            f'Gateway {link} of cluster "{side.name}" belongs to {owner}, which would make it again; remove'
            " it there (for the chart peering, delete it from remote.items in the values)"
        )


async def read_effect(side: Side, links: Sequence[Link]) -> Effect:
    """May raise PageError, among other errors."""
    gateways = sorted(link.key for link in links)
    names = await read_names(side.cluster, gateways)
    without_entries = effect(names, gateways, ())
    return effect(names, gateways, await _own_hosts(side)) if without_entries.ending else without_entries


async def _own_hosts(side: Side) -> set[str]:
    """Return the hosts of the ServiceEntries that users wrote, or an empty set if listing them fails."""
    try:
        # Filter by label, because there may be 20,000 generated ServiceEntries.
        entries = await side.cluster.client.list(
            SERVICE_ENTRY, labels=f"{GENERATED_LABEL}!={GENERATED_VALUE}"
        )
    except ApiError:
        return set()
    return {
        host
        for entry in entries
        if not is_generated(entry["metadata"])
        for host in (entry.get("spec") or {}).get("hosts") or ()
    }


def sentences(side: Side, links: Sequence[Link], result: Effect) -> list[str]:
    clusters = " and ".join(f'"{name}"' for name in dict.fromkeys(link.cluster for link in links))
    lines = [f'Unlinking {clusters} from "{side.name}":']
    if result.ending:
        lines.append(f"  names that no longer resolve: {len(result.ending)} (no other cluster serves them)")
        lines += [f"    {host}" for host in result.ending]
    if result.unserved:
        lines.append(f"  names that lose their last healthy endpoint: {len(result.unserved)}")
        lines += [f"    {host}" for host in result.unserved]
    for servers, hosts in sorted(result.staying.items()):
        lines.append(f"  names that stay: {len(hosts)} (served by {', '.join(servers)})")
    return lines if len(lines) > 1 else [*lines, "  it serves no names"]


class Callers(Record, frozen=True):
    """What `unlink` changes for those who call `side`.

    The clusters in `ending` lose their entry in `linked-from`. Those in `staying` get one, because their link
    becomes a one-way link. `remarks` name the ways in that stay open.
    """

    side: Side
    ending: frozenset[str]
    staying: tuple[KnownCluster, ...]
    remarks: tuple[str, ...]


async def callers_of(
    side: Side,
    sides: Sequence[Side],
    pairs: Collection[tuple[str, str]],
    deleted: Mapping[str, Collection[str]],
) -> Callers:
    """*pairs* are as for `links_between`. *deleted* has the keys of the links to delete, by cluster id."""
    here, by_context = side.cluster.context, {each.cluster.context: each for each in sides}
    own = deleted.get(side.name, ())
    unlinked = {link.cluster for link in side.links if link.key in own}
    listed = {each.cluster for each in linked_from.callers(side, await linked_from.system_namespace(side))}
    ending, staying = set(), []
    for source, target in pairs:
        if target == here and (caller := by_context.get(source)):
            links = {link.key for link in caller.links_to(side.name)}
            if links.issubset(deleted.get(caller.name, ())) and (links or caller.name in unlinked | listed):
                ending.add(caller.name)
        elif source == here and target not in by_context:
            ending |= {target} & (unlinked | listed)
        elif source == here and (target, source) not in pairs:
            other = by_context[target]
            if other.name in unlinked and other.links_to(side.name):
                staying.append(linked_from.as_caller(other))
    remarks = [line for cluster in sorted(ending) for line in await ways_in(side, cluster, own)]
    return Callers(side, frozenset(ending & listed), tuple(staying), tuple(remarks))


async def delete_all(
    links: Sequence[tuple[Side, Sequence[Link]]],
    callers: Sequence[Callers],
    drain_seconds: float,
    say: Callable[[str], None],
    attempt: Attempt,
) -> None:
    """Drain the links for *drain_seconds*, so that new connections go elsewhere. Then delete the links."""
    flat = [(side, link) for side, group in links for link in group]
    for each in callers:
        if each.staying:  # an error here ends the command, because the deletion would fail their calls
            with errors_of(each.side.cluster.context):
                await carry_out_and_tell(await linked_from.steps(each.side, add=each.staying), say)
    if drain_seconds:
        for side, link in flat:
            with attempt(side.cluster.context):
                await carry_out_and_tell([plan_weight(side, link.tree, 100)], say)
        await asyncio.sleep(drain_seconds)
    for side, link in flat:
        with attempt(side.cluster.context):
            await carry_out_and_tell([_plan_deletion(side, link)], say)
    for each in callers:
        with attempt(each.side.cluster.context):
            if each.ending:
                await carry_out_and_tell(await linked_from.steps(each.side, remove=each.ending), say)
        for line in each.remarks:
            say(line)


def deletion(side: Side, link: Link) -> Write:
    return Write(side.cluster, "delete", GATEWAY, link.tree)


def _plan_deletion(side: Side, link: Link) -> Step:
    lines = [f'Gateway {link} deleted in cluster "{side.name}"']
    domain = annotation(link.tree, TRUST_DOMAIN.name) or side.overview.trust_domain
    if any(trusted.name == domain for trusted in side.overview.trusted_domains):
        lines.append(f"{domain} stays trusted until you delete its ConfigMap with the label {DOMAIN_LABEL}")
    return Step("\n  ".join(lines), [deletion(side, link)], side.cluster.context)
