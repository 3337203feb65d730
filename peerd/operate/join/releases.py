"""Installs and removes peerd's own two releases, as `peerd install` does."""

import asyncio
from hashlib import sha256

import msgspec

from peerd.kube.resources import CRD, SECRET
from peerd.model.mode import RunMode
from peerd.operate.errors import NotDoneError
from peerd.operate.install import readiness, script, tools
from peerd.operate.install.install_file import GATEWAY_API, InstallFile, InvalidInstallFileError
from peerd.operate.install.preflight import Preflight
from peerd.operate.install.releases import Release, releases, with_defaults
from peerd.operate.join.site import Plan, Site
from peerd.operate.uninstall import StillRunningError, Uninstall

NAMES = ("peerd", "peering")


async def plan_install(plan: Plan, site: Site) -> None:
    journal, options = site.journal, site.options
    if site.peerd and not journal.image:
        plan.notes.append(f"{site}: peerd is installed already, and stays with its owner")
        return
    journal.image = options.image or journal.image
    journal.values = journal.values if options.values is None else options.values
    if not journal.image:
        plan.refuse(site, "--image: is missing; name peerd's image, such as registry.example.com/peerd:0.1.0")
        return
    wanted = _install_file(site)
    try:
        planned = tuple(each for each in releases(wanted) if each.name in NAMES)
    except InvalidInstallFileError as error:
        plan.refuse(site, f"--values: {error}")
        return
    digest = sha256(msgspec.json.encode(planned, order="sorted")).hexdigest()
    if site.peerd and digest == journal.installed:
        return
    if await site.cluster.client.get(CRD, "", script.GATEWAYS) is None:
        fix = f"{site.tools.kubectl} apply --server-side --filename {GATEWAY_API}"
        plan.refuse(site, f"the Gateway API is missing; run `{fix}`")
    preflight = Preflight(wanted, site.tools)
    await asyncio.to_thread(preflight.look_at, planned)
    plan.notes += (f"{site}: {each}" for each in preflight.warnings)
    for problem in preflight.problems:
        plan.refuse(site, problem)

    async def run() -> None:
        journal.installed = ""
        await site.note()
        for release in planned:
            await _install(site, wanted, release)
        if unready := await asyncio.to_thread(readiness.wait, planned, site.tools, options.patience):
            raise NotDoneError(f"{site.cluster}: {unready[0].what} is not ready: {unready[0].why}")
        journal.installed = digest
        await site.note()

    title = f"peerd and its east-west gateway (releases {' and '.join(NAMES)}, image {journal.image})"
    if site.peerd:
        plan.add(
            site, f"Upgrade {title}", "if the gateway's Pods change, open connections through it end", run
        )
    else:
        plan.add(
            site,
            f"Install {title}, by default with a load balancer",
            "none fails; waypoints of global Services may drain their open connections",
            run,
        )


def _install_file(site: Site) -> InstallFile:
    istio, journal = site.istio, site.journal
    found = {"clusterDomain": istio.domain, "settings": {"ca-cluster-id": istio.cluster}}
    return InstallFile(
        cluster=journal.name,
        network=journal.network,
        version="",
        mode=RunMode.ADDON,
        namespace=istio.namespace,
        ztunnel_namespace=next((tree["metadata"]["namespace"] for tree in istio.ztunnels), ""),
        revision=istio.revision,
        image=journal.image,
        ca_address=istio.ca_address,
        values=with_defaults(journal.values, {"peerd": found}),
    )


async def _install(site: Site, wanted: InstallFile, release: Release) -> None:
    # After helm was killed, its record of that attempt would block every later one.
    client = site.cluster.client
    for status in ("pending-install", "pending-upgrade", "uninstalling"):
        labels = f"owner=helm,name={release.name},status={status}"
        for tree in await client.list(SECRET, release.namespace, labels=labels):
            await client.delete(SECRET, release.namespace, tree["metadata"]["name"])
    await _run(site, script.PREAMBLE + script.upgrade(wanted, release, site.tools))


def plan_uninstall(plan: Plan, site: Site) -> None:
    async def run() -> None:
        site.journal.installed = ""
        await site.note()
        # The chart's hook would do the same, but it needs peerd's image, which may be why `join` failed.
        cleaner = Uninstall(site.cluster.client, site.istio.namespace, lambda _: None)
        deployment = site.peerd["metadata"]["name"] if site.peerd else ""
        try:
            await cleaner.run(deployment, purge=False, patience=max(1, site.options.patience))
        except StillRunningError as error:
            raise NotDoneError(f"{site.cluster}: {error}") from error
        for name in reversed(NAMES):
            where = f"--namespace {site.istio.namespace}"
            await _run(site, f"{site.tools.helm} uninstall {name} {where} --ignore-not-found --no-hooks")
        site.journal.image = ""
        await site.note()

    if site.journal.image:
        title = "Uninstall peerd, its gateway and all objects that it wrote"
        plan.add(site, title, "OPEN CONNECTIONS through that gateway END; global names stop resolving", run)
    elif site.peerd:
        plan.notes.append(f"{site}: `peerd join` did not install peerd, so uninstall it yourself afterwards")


async def _run(site: Site, commands: str) -> None:
    try:
        await asyncio.to_thread(tools.run, commands)
    except NotDoneError as error:
        raise NotDoneError(f"{site.cluster}: {error}") from None
