"""The plans of `join --generate`.

Each has all of peerd's objects, also those that exist, because a deployment tool deletes what a file lacks.
Steps without actions change Istio's objects, which have their own source.
"""

from collections.abc import Sequence
from itertools import permutations

from msgspec.structs import replace

from peerd.identity.ca_bundle import TLS_SECRET
from peerd.identity.pem import write_certificates
from peerd.kube.resources import GATEWAY, OPERATOR_CA, ROOTS_KEY
from peerd.model.keys import ISSUER
from peerd.operate.errors import CommandError
from peerd.operate.join import (
    card_peers,
    families,
    istiod,
    linking,
    mirrors,
    pairs,
    reach,
    releases,
    restarts,
    roots,
    takeovers,
)
from peerd.operate.join.checks import check_and_name
from peerd.operate.join.site import CardPeer, Other, Plan, Site
from peerd.operate.link import plan_pin
from peerd.operate.plan.steps import Write


async def plan_files(sites: Sequence[Site], files: Sequence[CardPeer], charts: str) -> Plan:
    """Plan the files of `join --generate`.

    A link appears only when both of its clusters are ready for calls. So one generates twice.
    """
    plan = Plan()
    if not await check_and_name(plan, sites, files):
        return plan
    everybody: list[Other] = [*sites, *files]
    links = await pairs.read_links(sites)
    unlinked = pairs.unlinked_in_files(plan, sites, links)
    peers = {
        site: [other for other in everybody if other is not site and (site, other) not in unlinked]
        for site in sites
    }
    pairs.note_absent_peers(plan, set(permutations(sites, 2)) - unlinked, sites, links)
    for site in sites:
        if taken := sorted(mirrors.in_use(site, [other.name for other in peers[site]])):
            plan.refuse(
                site,
                f"--generate: istiod knows a cluster {taken[0]} already; replace a remote secret without"
                " --generate, or choose another --name",
            )
        await _plan_istio(plan, site, peers[site])
        await reach.check(plan, site, await releases.plan_releases(plan, site, charts, sites))
    unready = {step.context for step in plan.steps if not step.actions}
    for site in sites:
        await takeovers.plan_values(plan, site)  # no link has to wait for this step
        linked = links[site]
        if missing := sorted(linked - {site.name, *(other.name for other in peers[site])}):
            plan.notes.append(f"{site}: this file LACKS its links to {', '.join(missing)}; name all peers")
        for other in peers[site]:
            if other.name in linked:  # an error must stop the command, or the tool would delete the link
                await _plan_link(plan, site, other)
                continue
            await families.check_link(plan, site, other)
            if obstacle := await _try_link(plan, site, other, unready):
                plan.add(site, f"Generate this file again for the link to {other}. First, {obstacle}", "")
            pairs.note_new_link(plan, site, other, links, is_ready=not obstacle)
    return plan


async def _plan_istio(plan: Plan, site: Site, peers: Sequence[Other]) -> None:
    roots.check_loaded(plan, site)
    # Without a journal, nothing shows that the gateways have restarted.
    stale = await restarts.without_roots(site, peers) - {"gateways"}
    trusted = roots.by_key(site.ca.bundle.roots if site.ca else site.istio.roots)
    for other in peers:
        if trusted.keys().isdisjoint(theirs := roots.own_roots(other)):
            file = ROOTS_KEY if site.ca and ROOTS_KEY in site.ca.files else TLS_SECRET[-1]
            where = f"{file} of Secret {OPERATOR_CA}" if site.ca else "the roots of the mesh's CA"
            title = (
                f"Add the root of {other} ({', '.join(theirs)}) to {where} (docs/start/join-from-git.md):\n"
            )
            plan.add(
                site,
                title + write_certificates(*theirs.values()).decode(),
                "that root can then sign any identity of this mesh",
            )
            trusted |= theirs
            stale |= {"istiod", "ztunnels"}
    flags = istiod.plan_values(plan, site)
    if istiod.needs_proxy_config(site):
        istiod.plan_proxy_config(plan, site)
    if not istiod.envoy_network(site):
        stale |= {"istiod", "gateways"}
    if flags or "istiod" in stale:
        plan.add(site, "Restart istiod after these changes", await restarts.effect_of_istiod(site, flags))
    if stale:
        proxies = "the ztunnels, " if site.istio.ztunnels else "the Pods with a sidecar, "
        ztunnels = proxies if "ztunnels" in stale else ""
        plan.add(site, f"Restart {ztunnels}waypoints and ingress gateways", restarts.CLOSES)


async def _try_link(plan: Plan, site: Site, other: Other, unready: set[str]) -> str:
    """Plan a new link, or return what must happen first."""
    if isinstance(other, CardPeer) and not card_peers.trusts(other, site):
        return f"finish the other steps, and {card_peers.exchange(site, other)}"
    for end in (site, other):
        if isinstance(end, Site) and (str(end) in unready or not end.peerd):
            return f"finish the other steps in {end}"
    try:
        await _plan_link(plan, site, other)
    except CommandError as error:
        return f"give peerd two minutes to learn new roots and addresses. If this stays, solve it: {error}"
    return ""


async def _plan_link(plan: Plan, site: Site, other: Other) -> None:
    present = next((each for each in await linking.read_links(site) if each.cluster == other.name), None)
    # A pin that is still right must stay, because it may have followed a renewal.
    pin = present.pin if present and await linking.accepts(site, other, present) else ""
    if pin and isinstance(other, CardPeer):
        certificates = replace(other.card.certificates, issuer=pin)
        other = CardPeer(replace(other.card, certificates=certificates), other.roots)
    link = await linking.read_link(site, other)
    if pin:
        link.gateway["metadata"]["annotations"][ISSUER.name] = pin
    elif present and await plan_pin(link):
        plan.notes.append(
            f"{site}: this file cannot end the other CAs that count for {other}; when it is applied, run"
            f" `{linking.pin_command(site, other)}`"
        )
    if link.summary:
        plan.notes.append(f"{site}: the link to {other} has {'; '.join(link.summary)}")
    plan.add(site, f"Link to {other}", "", Write(site.cluster, "apply", GATEWAY, link.gateway))
