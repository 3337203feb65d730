"""Takes a forgotten cluster out of the lists that would admit it even without a link."""

from collections.abc import Set

from peerd.kube.base import FORBIDDEN, NOT_FOUND
from peerd.kube.resources import SERVICE, SERVICE_ENTRY
from peerd.model.audience import EVERYBODY
from peerd.model.key_values import split_list
from peerd.model.keys import EXPORT_TO, IMPORTERS, LINKED_FROM
from peerd.model.printable import some
from peerd.operate import importers
from peerd.operate.apply import owner_of, owner_of_annotation
from peerd.operate.join.site import Plan, Site
from peerd.operate.trees import NAMESPACE, Tree, annotation, arguments, key_of

_SHOWN = 10
_LISTS = IMPORTERS, LINKED_FROM


async def _system(site: Site) -> Tree:
    return await site.cluster.client.get(NAMESPACE, "", site.istio.namespace) or {"metadata": {}}


def _clusters(text: str) -> set[str]:
    return set(map(importers.cluster_of, split_list(text)))


async def importers_of(site: Site) -> set[str]:
    namespace = await _system(site)
    entries = (entry for key in _LISTS for entry in importers.entries(namespace, key.name))
    return set(map(importers.cluster_of, entries)) - {EVERYBODY}


async def plan_removal(plan: Plan, site: Site, gone: Set[str]) -> None:
    """Edit `importers`, and name the lists that others own."""
    if not gone:
        return
    namespace, edits, names_by_key = await _system(site), {}, []
    for key in _LISTS:
        if names := ", ".join(sorted(gone & _clusters(annotation(namespace, key.name)))):
            kept = importers.without(importers.entries(namespace, key.name), *gone)
            where = f"the annotation {key} of Namespace {site.istio.namespace}"
            if owner := owner_of(namespace) if key is IMPORTERS else owner_of_annotation(namespace, key.name):
                plan.notes.append(
                    f"{site}: {names} MAY STILL IMPORT AND CALL, because {where} belongs to {owner}; set it"
                    f" to '{importers.text(kept)}' there"
                )
            else:
                edits[key.name] = kept
                names_by_key.append((names, where))
    if edits:
        title = "Remove " + ", and ".join(f"{names} from {where}" for names, where in names_by_key)
        effect = f"those from {names_by_key[0][0]} FAIL wherever only listed clusters may call"
        plan.add(site, title, effect, importers.write(site.cluster, namespace, edits))
    allowed = ",".join(arguments(site.peerd, "--linking-allow"))
    if names := ", ".join(sorted(gone & _clusters(allowed))):
        plan.notes.append(f"{site}: {names} MAY LINK AGAIN; remove that from peerd's setting linking-allow")
    exports = [
        f"{resource.kind} {key_of(tree)}"
        for resource in (NAMESPACE, SERVICE, SERVICE_ENTRY)
        for tree in await site.cluster.client.list(resource, empty_on={FORBIDDEN, NOT_FOUND})
        if gone & _clusters(annotation(tree, EXPORT_TO.name))
    ]
    if exports:
        plan.notes.append(
            f"{site}: remove {', '.join(sorted(gone))} from the annotation {EXPORT_TO} of"
            f" {some(exports, most=_SHOWN)}, or the next cluster of that name may call them"
        )
