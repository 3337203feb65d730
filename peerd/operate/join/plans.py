"""The plans of `join` and `leave`. Each has only the steps that are still missing."""

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import combinations, permutations

from peerd.kube.resources import SECRET
from peerd.model import forms, keys
from peerd.model.mode import RunMode
from peerd.operate.check.facts import containers, variable
from peerd.operate.install import versions
from peerd.operate.install.running_istio import DEFAULT_CLUSTER, argument
from peerd.operate.join import istiod, linking, releases, remote_secrets, restarts, roots
from peerd.operate.join.journal import NAME
from peerd.operate.join.site import NO_EFFECT, Plan, Site, manager_of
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
    if remotes := sorted(name for tree in site.remote_secrets for name in tree.get("data", ())):
        yield f"remote secrets for {', '.join(remotes)}; Istio's own east-west gateway stays as it is"


def _version(workload: Tree) -> str:
    image = next(containers(workload))["image"].partition("@")[0].rpartition("/")[2]
    return versions.dotted(versions.numbers(image.partition(":")[2]))


async def plan_join(sites: Sequence[Site]) -> Plan:
    """First let the clusters trust each other, then link them, and only then remove remote secrets."""
    plan = Plan()
    for site in sites:
        _check(plan, site)
        _name(plan, site, sites)
    for site, other in combinations(sites, 2):
        _check_pair(plan, site, other)
    if plan.problems:
        return Plan(problems=plan.problems)
    for site in sites:
        roots.plan_trust(plan, site, [other for other in sites if other is not site])
        istiod.plan_network(plan, site)
        restarts.plan_istiod(plan, site, istiod.plan_flags(plan, site))
    for site in sites:  # before the proxies restart, so that a wrong image costs no connection
        await releases.plan_install(plan, site)
    for site in sites:
        restarts.plan_proxies(plan, site, adds_trust=True)
    for site, other in permutations(sites, 2):
        await linking.plan_link(plan, site, other)
    for site, other in permutations(sites, 2):
        await remote_secrets.plan_removal(plan, site, other)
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
        plan.add(site, title, NO_EFFECT, site.note)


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


async def plan_leave(leaving: Sequence[Site], staying: Sequence[Site]) -> Plan:
    """The *staying* clusters undo only what they did for the *leaving* ones."""
    plan = Plan()
    plan.notes += (f"{site}: has not joined" for site in (*leaving, *staying) if not site.name)
    leaving = [site for site in leaving if site.name]
    sites = [*leaving, *(site for site in staying if site.name)]
    links = {site: await linking.read_links(site) for site in sites}
    gone = {site: {each.name for each in leaving} for site in sites}
    for site in leaving:
        gone[site] = {*site.journal.peers, *(each.cluster for each in links[site])}
        # A peer that has neither a link nor a secret of ours loses nothing.
        tied = {name for name, peer in site.journal.peers.items() if peer.secret_key}
        absent = tied.union(each.cluster for each in links[site]) - {each.name for each in sites}
        if absent and not site.options.force:
            plan.refuse(
                site,
                f"it is linked with {', '.join(sorted(absent))}; name the contexts of clusters that stay with"
                " --peers, or use --force if you cannot reach them",
            )
    secrets = set()
    for site, other in permutations(sites, 2):
        if other.name in gone[site] and remote_secrets.plan_return(plan, site, other):
            secrets.add((site, other.name))
    for site in sites:
        for link in links[site]:
            if link.cluster in gone[site]:
                linking.plan_unlink(plan, site, link, has_secret=(site, link.cluster) in secrets)
    for site in leaving:
        releases.plan_uninstall(plan, site)
    for site in reversed(sites):  # a leaving cluster keeps its name until the others have forgotten it
        _plan_undoing(plan, site, gone[site], leaves=site in leaving)
    return plan


def _plan_undoing(plan: Plan, site: Site, gone: set[str], *, leaves: bool) -> None:
    roots.plan_distrust(plan, site, gone)
    if leaves:
        istiod.plan_no_network(plan, site)
    if flags := istiod.former_flags(site) if leaves else {}:
        plan.notes.append(f"{site}: if you added istiod's flags to your own values, remove them there too")
    restarts.plan_istiod(plan, site, flags)
    restarts.plan_proxies(plan, site, adds_trust=False)
    if leaves:
        plan.add(site, f"Delete Secret {NAME}", NO_EFFECT, partial(_delete_journal, site))
    elif names := sorted(gone & site.journal.peers.keys()):
        plan.add(
            site, f"Remove {', '.join(names)} from Secret {NAME}", NO_EFFECT, partial(_forget, site, names)
        )


async def _delete_journal(site: Site) -> None:
    await site.cluster.client.delete(SECRET, site.istio.namespace, NAME)


async def _forget(site: Site, names: Sequence[str]) -> None:
    for name in names:
        del site.journal.peers[name]
    await site.note()
