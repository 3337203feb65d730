"""What `join` finds in the clusters, whether they can join, and under which names."""

import re
import shlex
from collections.abc import Collection, Iterator, Sequence
from itertools import chain, combinations, count, permutations, product

from peerd.model import forms, keys
from peerd.model.istio_faults import INGRESS_SKIPS_WAYPOINT, READY_TOO_EARLY, asks_alone_for_waypoint
from peerd.model.mode import RunMode, refusal_of_removed
from peerd.model.versions import dotted
from peerd.operate.card_links import how_to_allow
from peerd.operate.check.istio_releases import advice, support_warnings, version_of
from peerd.operate.install import versions
from peerd.operate.install.running_istio import DEFAULT_CLUSTER
from peerd.operate.join import families, istiod, mesh_settings, roots, sidecars
from peerd.operate.join.images import other_chart_version
from peerd.operate.join.ingresses import unlabelled_ingresses
from peerd.operate.join.replacement import global_services
from peerd.operate.join.site import CardPeer, Other, Plan, Site, manager_of
from peerd.operate.oldest_release import refusal_of_older
from peerd.operate.trees import argument, key_of, variable

_NAME_LENGTH = 40  # of a suggested name, which becomes part of other names


def findings(site: Site) -> Iterator[str]:
    """Describe what is installed."""
    istio = site.istio
    yield (
        f"istiod {dotted(version_of(istio.istiods[0])) or '(unknown version)'} in {istio.namespace}, revision"
        f" {istio.revision or 'default'}, installed by {manager_of(istio.istiods[0]) or 'hand'}"
    )
    yield f"cluster {istio.cluster}, network {istio.network or '(none)'}, trust domain {istio.trust_domain}"
    source = f"Secret {site.ca.secret['metadata']['name']}" if site.ca else "an external CA"
    yield f"root {', '.join(roots.own_roots(site))}, from {source}"
    if remotes := sorted(site.remote_clusters):
        yield f"remote secrets for {', '.join(remotes)}; Istio's own east-west gateway stays as it is"


async def istio_faults(site: Site) -> list[str]:
    """Describe the faults of all releases of Istio that run there, and the objects that they harm."""
    istio = site.istio
    running = sorted({version_of(tree) for tree in (*istio.istiods, *istio.ztunnels)})
    lines = [warning for version in running for warning in support_warnings(version)]
    lines += [f"{problem.message}; {problem.fix}" for problem in await unlabelled_ingresses(site)]
    if INGRESS_SKIPS_WAYPOINT.affects_any(istio.versions):
        lines += [
            f"Service {key}: ingress gateways may skip its waypoint; {INGRESS_SKIPS_WAYPOINT.remedy}"
            for key in sorted(await global_services(site, asks_alone_for_waypoint))
        ]
    # peerd and the plan deal with the other faults, so those ask nothing of the user now.
    return lines + advice(istio.istiods, RunMode.ADDON, among=(INGRESS_SKIPS_WAYPOINT, READY_TOO_EARLY))


async def check_and_name(plan: Plan, sites: Sequence[Site], files: Sequence[CardPeer]) -> bool:
    """Return whether planning can go on, which then finds the other obstacles too.

    It cannot while the command may mistake one cluster for another, or peerd is too old or has another mode.
    """
    for site in sites:
        _check(plan, site)
        await sidecars.check(plan, site)
        await mesh_settings.check(plan, site)
        _name(plan, site, sites)
    for site, other in combinations(sites, 2):
        _check_trust_domains(plan, site, other)
    for site, file in product(sites, files):
        _check_trust_domains(plan, site, file)
    await families.choose(sites)
    harmless = len(plan.problems)
    for site in sites:
        if too_old := refusal_of_older(other_chart_version(site)):
            plan.refuse(site, too_old)
        if site.peerd and (mode := argument(site.peerd, "--mode") or RunMode.STANDALONE) != RunMode.ADDON:
            advice = f"peerd runs there in mode {mode}; link it with `peerd multicluster link`"
            plan.refuse(site, refusal_of_removed(mode) or advice)
    for site, other in combinations(sites, 2):
        _check_pair(plan, site, other)
    for site, other in permutations(sites, 2):
        _recognize(plan, site, other)
    for site, file in product(sites, files):
        _check_pair(plan, site, file)
        _recognize_card(plan, site, file)
    names = sorted({site.name for site in sites} | {file.name for file in files})
    for name in sorted({name for site in sites for name in site.options.replace}.difference(names)):
        plan.problems.append(f"--replace {name}: is none of the clusters of this command: {', '.join(names)}")
    if len(plan.problems) > harmless:
        plan.notes = ["the other checks need a plan, so they run only when these errors are corrected"]
    return len(plan.problems) == harmless


def _check(plan: Plan, site: Site) -> None:
    istio = site.istio
    for tree in (*istio.istiods, *istio.ztunnels):
        if not (version := dotted(version_of(tree))):
            plan.notes.append(
                f"{site}: the image of {key_of(tree)} has no version, and no label names one;"
                " check that it is supported"
            )
        elif problem := next(versions.istio_warnings(version, RunMode.ADDON), ""):
            plan.refuse(site, f"{key_of(tree)}: {problem}")
    for tree in istio.ztunnels:
        if (network := variable(tree, "NETWORK") or "") != istio.network:
            plan.refuse(
                site,
                f"DaemonSet {key_of(tree)} has network {network or '(none)'}, but the label {keys.NETWORK} of"
                f" {istio.namespace} says {istio.network or '(none)'}; make them equal",
            )


def _name(plan: Plan, site: Site, sites: Sequence[Site]) -> None:
    """Choose the names that peers see. Istio keeps its own: after a change, ztunnels get no certificates."""
    journal, istio, context = site.journal, site.istio, site.cluster.context
    is_new = not journal.name
    if site.peerd and is_new:
        journal.name, journal.network = (argument(site.peerd, each) for each in ("--cluster-id", "--network"))
    asked = site.options.names.get(context)
    journal.name = journal.name or asked or default_name(site, sites)
    journal.network = istio.network or journal.network or istiod.envoy_network(site) or f"{site.name}-net"
    if asked and asked != site.name:
        plan.refuse(site, f"--name: it has joined as {site.name}; to rename it, run `peerd leave` first")
    elif not all(forms.fits(forms.NETWORK, each) for each in (site.name, journal.network)):
        name = name_from(context, [other.name for other in sites])
        flag = shlex.join(("--name", f"{context}={name}"))
        fix = f"rename the context, or give `peerd join` a name that stays for good, as with `{flag}`"
        plan.refuse(site, f"{site.name} cannot be a cluster's name; {fix}")
        if is_new and not site.peerd:  # planning goes on, and its objects need a name
            journal.name, journal.network = name, istio.network or istiod.envoy_network(site) or f"{name}-net"


def default_name(site: Site, sites: Sequence[Site]) -> str:
    """Return the name that a cluster gets without `--name`. It may not be valid."""
    taken = {DEFAULT_CLUSTER, *(other.istio.cluster for other in sites if other is not site)}
    return site.name or (site.cluster.context if site.istio.cluster in taken else site.istio.cluster)


def name_from(context: str, taken: Collection[str]) -> str:
    """Return a cluster's name for a context as the tools of clouds, OpenShift and kubeadm write it."""
    if found := re.fullmatch(r"[^/]+/([^/]+):\d+/.+", context):  # oc login: PROJECT/SERVER:PORT/USER
        context = found[1].removeprefix("api-")
    last = re.split("[/@]", context.strip("/@"))[-1]
    stem = re.sub("[^a-z0-9]+", "-", last.lower())[-_NAME_LENGTH:].strip("-") or "cluster"
    return next(name for name in chain([stem], (f"{stem}-{each}" for each in count(2))) if name not in taken)


def _recognize(plan: Plan, site: Site, other: Site) -> None:
    """No cluster may take over the name, and with it the link, of another one."""
    peer, uid, is_new = site.peer(other), other.istio.uid, not other.journal_version
    # A stored journal may have no UID.
    is_another = peer.uid != uid if peer.uid else peer.linked and is_new
    is_replaced = other.name in site.options.replace
    if is_another and not is_replaced:
        plan.refuse(
            site,
            f"it knows another cluster as {other.name}; join {other} with --name {other}=NAME. If that"
            f" cluster is gone, first run `peerd leave --lost {other.name} --peers {site}`. If {other} was"
            f" restored from its backup, and replaces it, add --replace {other.name}",
        )
    peer.uid = uid
    if is_new or is_replaced:  # its gateway may have another address now
        peer.linked = False


def _recognize_card(plan: Plan, site: Site, file: CardPeer) -> None:
    """Compare a card's UID with the one that the cluster knows.

    A stored card may have no UID. It then cannot stand for a cluster whose UID we know.
    """
    peer, uid = site.peer(file), file.card.uid
    if uid and uid == peer.uid:
        file.known_to.add(site)
    elif peer.uid and not file.may_replace(site):
        plan.refuse(
            site,
            f"it knows {file} by the uid {peer.uid}, but the card has {uid or 'none'};"
            f" {how_to_allow(file.card)}. Another cluster must join with another --name, or after"
            f" `peerd leave --lost {file} --peers {site}`",
        )
    peer.uid = uid or peer.uid


def _check_pair(plan: Plan, site: Site, other: Other) -> None:
    theirs = other.istio if isinstance(other, Site) else other.card
    if site.istio.uid == theirs.uid:
        plan.refuse(site, f"it is the same cluster as {other}; name it once")
    elif site.name == other.name:
        plan.refuse(site, f"it has the same name as {other}, {site.name}; choose another with --name")


def _check_trust_domains(plan: Plan, site: Site, other: Other) -> None:
    theirs = other.istio if isinstance(other, Site) else other.card
    if site.istio.trust_domain != theirs.trust_domain:
        plan.refuse(
            site,
            f"it has trust domain {site.istio.trust_domain}, and {other} has {theirs.trust_domain}."
            " With istiod's certificates, ztunnels refuse other trust domains; give both the same"
            " meshConfig.trustDomain. That changes the principals in policies, so first read"
            " docs/platform/migration.md#reach-one-trust-domain",
        )
