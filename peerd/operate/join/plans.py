"""The plan of `join`. It has only the steps that are still missing."""

from collections.abc import Iterator, Sequence
from itertools import combinations, permutations

from peerd.kube.resources import SECRET
from peerd.model import forms, keys
from peerd.model.istio_faults import (
    INGRESS_SKIPS_WAYPOINT,
    advice,
    asks_alone_for_waypoint,
    dotted,
    numbers,
    version_of_image,
)
from peerd.model.mode import RunMode
from peerd.operate.check.facts import containers, variable
from peerd.operate.install import versions
from peerd.operate.install.running_istio import DEFAULT_CLUSTER, argument
from peerd.operate.join import istiod, linking, mirrors, releases, remote_secrets, restarts, roots, values
from peerd.operate.join.journal import NAME, secret_of
from peerd.operate.join.replacement import global_services
from peerd.operate.join.site import NO_EFFECT, Plan, Site, manager_of
from peerd.operate.link import problem_of
from peerd.operate.plan.steps import Later, Write
from peerd.operate.trees import Tree, key_of


def findings(site: Site) -> Iterator[str]:
    """Describe what is installed."""
    istio = site.istio
    yield (
        f"istiod {_version(istio.istiods[0]) or '(unknown version)'} in {istio.namespace}, revision"
        f" {istio.revision or 'default'}, installed by {manager_of(istio.istiods[0]) or 'hand'}"
    )
    yield f"cluster {istio.cluster}, network {istio.network or '(none)'}, trust domain {istio.trust_domain}"
    source = f"Secret {site.ca.secret['metadata']['name']}" if site.ca else "an external CA"
    yield f"root {', '.join(roots.own_roots(site))}, from {source}"
    if remotes := sorted(site.remote_clusters):
        yield f"remote secrets for {', '.join(remotes)}; Istio's own east-west gateway stays as it is"


def _version(workload: Tree) -> str:
    return dotted(version_of_image(next(containers(workload))["image"]))


async def istio_faults(site: Site) -> list[str]:
    """Describe the faults of the oldest istiod. The Services that may lose a policy come first."""
    oldest, lines = min(numbers(_version(tree)) for tree in site.istio.istiods), []
    if INGRESS_SKIPS_WAYPOINT.affects(oldest):
        lines += [
            f"Service {key}: ingress gateways may skip its waypoint; {INGRESS_SKIPS_WAYPOINT.remedy}"
            for key in sorted(await global_services(site, asks_alone_for_waypoint))
        ]
    return lines + advice(oldest, RunMode.ADDON)


async def plan_join(sites: Sequence[Site]) -> Plan:
    """First let the clusters trust each other, then link them, and only then remove remote secrets."""
    plan = Plan()
    for site in sites:
        _check(plan, site)
        _name(plan, site, sites)
    for site, other in combinations(sites, 2):
        _check_pair(plan, site, other)
    for site, other in permutations(sites, 2):
        _recognize(plan, site, other)
    values.inherit(plan, sites)
    if plan.problems:
        return Plan(problems=plan.problems)
    for site in sites:
        restarts.note_renewal(site)
        roots.plan_trust(plan, site, [other for other in sites if other is not site])
        istiod.plan_network(plan, site)
    for site in sites:
        restarts.plan_istiod(plan, site, await istiod.plan_flags(plan, site))
    for site in sites:
        await mirrors.plan_second_ids(plan, site, site.journal.peers)
    for site in sites:  # before the proxies restart, so that a wrong image costs no connection
        await releases.plan_install(plan, site)
    restarts.plan_proxies(plan, sites, adds_trust=True)
    linked = [pair for pair in permutations(sites, 2) if await linking.plan_link(plan, *pair)]
    for site, other in linked:
        await remote_secrets.plan_removal(plan, site, other)
    for site in sites:
        peers = {other.name for source, other in linked if source is site}
        # An upgrade also concerns peers that are not named, but one that is down must not block it.
        peers.update(link.cluster for link in await linking.read_links(site) if not problem_of(link.tree))
        await mirrors.plan_wait(plan, site, sorted(peers - {site.name}))
    return plan


def _check(plan: Plan, site: Site) -> None:
    istio = site.istio
    if site.peerd and (mode := argument(site.peerd, "--mode")) != RunMode.ADDON:
        plan.refuse(site, f"peerd runs there in mode {mode}; link it with `peerd multicluster link`")
    if shared := variable(istio.istiods[0], "SHARED_MESH_CONFIG"):
        plan.notes.append(
            f"{site}: peerd does not read ConfigMap {shared}; if that has serviceScopeConfigs or"
            " discoverySelectors, move them to istiod's meshConfig"
        )
    if not istio.ztunnels:
        plan.refuse(site, "it has no ztunnel; install Istio's ambient mode first")
    for tree in (*istio.istiods, *istio.ztunnels):
        if not (version := _version(tree)):
            plan.notes.append(
                f"{site}: the image of {key_of(tree)} has no version; check that it is supported"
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
    taken = {DEFAULT_CLUSTER, *(other.istio.cluster for other in sites if other is not site)}
    if site.peerd and is_new:
        journal.name, journal.network = (argument(site.peerd, each) for each in ("--cluster-id", "--network"))
    asked = site.options.names.get(context)
    journal.name = journal.name or asked or (context if istio.cluster in taken else istio.cluster)
    journal.network = istio.network or journal.network or istiod.envoy_network(site) or f"{site.name}-net"
    if asked and asked != site.name:
        plan.refuse(site, f"--name: it has joined as {site.name}; to rename it, run `peerd leave` first")
    elif not all(forms.fits(forms.NETWORK, each) for each in (site.name, journal.network)):
        plan.refuse(site, f"{site.name} cannot be a cluster's name; choose one with --name {context}=NAME")
    if is_new:
        title = f"Create Secret {NAME}, which notes each change. Peers will call this cluster {site.name}"
        empty = Write(site.cluster, "apply", SECRET, secret_of(istio.namespace, NAME, {}))
        plan.add(site, title, NO_EFFECT, Later(site.store, like=[empty]))


def _recognize(plan: Plan, site: Site, other: Site) -> None:
    """No cluster may take over the name, and with it the link, of another one."""
    peer, is_new = site.peer(other), not other.journal_version
    # A journal of an older release has no UID.
    is_another = peer.uid != other.istio.uid if peer.uid else peer.linked and is_new
    if is_another:
        plan.refuse(
            other,
            f"{site} knows another cluster as {other.name}; choose a name with --name {other}=NAME. If that"
            f" cluster is gone, first run `peerd leave --lost {other.name} --peers {site}`",
        )
    peer.uid = other.istio.uid
    if is_new:  # it may have left without this peer, and then gets a gateway with another address
        peer.linked = False


def _check_pair(plan: Plan, site: Site, other: Site) -> None:
    if site.istio.istiods[0]["metadata"]["uid"] == other.istio.istiods[0]["metadata"]["uid"]:
        plan.refuse(site, f"it is the same cluster as {other}; name it once")
    elif site.name == other.name:
        plan.refuse(site, f"it has the same name as {other}, {site.name}; choose another with --name")
    if site.istio.trust_domain != other.istio.trust_domain:
        plan.refuse(
            site,
            f"it has trust domain {site.istio.trust_domain}, and {other} has {other.istio.trust_domain}."
            " With istiod's certificates, ztunnels refuse other trust domains; give both the same"
            " meshConfig.trustDomain, or see docs/optional/trust-domains.md",
        )
