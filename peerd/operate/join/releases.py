"""Installs and removes peerd's own two releases, as `peerd install` does."""

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from hashlib import sha256

import msgspec

from peerd import __version__
from peerd.kube.resources import CRD, SECRET
from peerd.model.balancers import is_private_by_default
from peerd.model.mode import RunMode
from peerd.operate.errors import NotDoneError
from peerd.operate.install import fit, readiness, script
from peerd.operate.install.install_file import GATEWAY_API, InstallFile, InvalidInstallFileError
from peerd.operate.install.preflight import Preflight
from peerd.operate.install.releases import Values, releases, with_defaults
from peerd.operate.join import (
    access,
    choices,
    choosing,
    gateway_exposure,
    gateways,
    images,
    later_objects,
    values,
)
from peerd.operate.join.live import Live, read_objects
from peerd.operate.join.site import Plan, Site
from peerd.operate.join.values import NAMES
from peerd.operate.plan import tools
from peerd.operate.plan.steps import Action, Later, Release, Shell, Upgrade, Write
from peerd.operate.uninstall import StillRunningError, Uninstall

_NO_IMAGE = f"--image: is missing; name peerd's image, such as registry.example.com/peerd:{__version__}"


async def plan_install(plan: Plan, site: Site, live: Live) -> Values | None:
    """Return the values that peerd then has, if `join` sets them."""
    journal, options = site.journal, site.options
    if site.has_foreign_peerd:
        plan.notes.append(f"{site}: peerd is installed already, and stays with its owner")
        choosing.check_foreign(plan, site, live)
        return None
    own, kept = _choose_values(site, live.values)
    if choices.INTERNAL.read(own) == choices.ON:  # the file undoes an earlier --no-internal-load-balancer
        kept = choices.without_public_scheme(kept)
    elif choices.INTERNAL.read(own) == choices.OFF and is_private_by_default(live.service):
        kept = choices.without_internal_marks(kept)  # the file undoes the default
    wanted = _install_file(site, own)
    if not (planned := _releases(plan, site, wanted, kept, live)):
        return None
    after = _values_of(planned)
    gateway_exposure.check(plan, site, live.values, after)
    changing = choosing.to_change(plan, site, live, after)
    changes = [*changing.values(), *values.changes(live.values, after)]
    other = images.other_chart_version(site)
    # A tag such as `latest` may hold the new release, so naming it again asks for the upgrade.
    keeps_image = journal.image == fit.image_in(live.values) and (
        not options.image or options.image.endswith(f":{other}")
    )
    if site.peerd and journal.installed and not changes and (keeps_image or not other):
        journal.applied = None
        return after
    if other and keeps_image:
        is_newer = images.has_newer_chart(site)
        fix = f"use the command of peerd {other}" if is_newer else f"name the image of peerd {__version__}"
        plan.refuse(
            site,
            f"--image: {journal.image} came with chart {other}, and may not start with this command's chart;"
            f" {fix}",
        )
        return None
    await _preflight(plan, site, wanted, planned)
    journal.installed = ""
    _check(
        plan, site, choices.apply({each.name: each.of(live.running) for each in changing}, live.values), after
    )
    # An interrupted move was accepted already, so its choices count like flags.
    flags = journal.choices if journal.moves else choosing.asked(site)
    if changing.keys() & {choices.INTERNAL, choices.NODE_PORTS}:
        gateway_exposure.note_move(site, live, after)
    gateway_exposure.check_class(plan, site, live, after)
    gateway_exposure.note_new_scheme(site, live, after)
    access.check(plan, site, live, after, flags)
    node_ports = f"run the command again with `{choices.NODE_PORTS.flag(choices.ON, str(site))}`"
    actions: tuple[Action, ...] = (
        Later(partial(_prepare_helm, site, live.values)),
        *_upgrades(site, wanted, planned),
        *choosing.corrections(site, live, after, changing),
        site.note(applied=None),
        readiness.wait(planned, site.tools, node_ports, options.say),
        site.note(installed=sha256(msgspec.json.encode(planned, order="sorted")).hexdigest()),
    )
    title = f"peerd and its east-west gateway (releases {' and '.join(NAMES)}, image {journal.image})"
    if site.peerd:
        lines = [f"{'Downgrade' if images.is_downgrade(site, live) else 'Upgrade'} {title}", *changes]
        effect = "if the gateway's Pods change, open connections through it end"
    else:
        named = {*journal.choices, *([choices.INTERNAL.name] if choices.INTERNAL.read(after) else [])}
        chosen = (each.flag(each.of(after), str(site)) for each in choices.ALL if each.name in named)
        lines = [f"Install {title}", *(f"with {flag}" for flag in chosen), *values.changes({}, wanted.values)]
        effect = "waypoints of global Services may drain their open connections"
    plan.add(site, "\n".join(lines), effect, *actions)
    return after


async def plan_releases(plan: Plan, site: Site, charts: str, sites: Sequence[Site]) -> Values | None:
    """Plan both releases from the command line and the defaults that the cluster has.

    So the same command prints the same file, before and after it is applied.
    """
    if site.journal.image:
        plan.notes.append(
            f"{site}: `peerd join` installed peerd; copy the Helm values that must stay to --values"
        )
    installed = {each: await read_objects(each, {}) for each in sites if each.peerd or each is site}
    live, names = installed[site], choosing.names_in_file(site, installed)
    site.journal.image, site.journal.choices = site.options.image, names | choosing.asked(site)
    wanted = msgspec.structs.replace(_install_file(site, values.given(site) or {}), charts=charts)
    if not (planned := _releases(plan, site, wanted, _found(site), live)):
        return None
    after = _values_of(planned)
    gateway_exposure.check(plan, site, {}, after)
    _check(plan, site, live.running, after)
    await asyncio.to_thread(_report, plan, site, "--values", partial(fit.check_values, planned))
    for _, now, then in choosing.differences(site, live, after):
        plan.notes.append(f"{site}: runs with {now}, but THIS FILE HAS {then}")
    if live.service and (wider := access.describe(site, live, after, site.journal.choices)):
        plan.notes.append(f"{site}: with this file, {wider}")
    await gateways.check_limits(plan, site, live, after)
    await gateways.check_removal(plan, site, live, after, sites)
    plan.add(
        site,
        "peerd and its east-west gateway",
        "",
        *_upgrades(site, wanted, planned),
        readiness.wait(planned, site.tools),
    )
    return after


def _releases(plan: Plan, site: Site, wanted: InstallFile, kept: Values, live: Live) -> tuple[Release, ...]:
    """Return peerd's releases, or none after a refusal."""
    if not wanted.image:
        plan.refuse(site, _NO_IMAGE)
        return ()
    try:
        ours = tuple(release for release in releases(wanted, kept) if release.name in NAMES)
    except InvalidInstallFileError as error:
        plan.refuse(site, f"--values: {error}")
        return ()
    chosen = gateway_exposure.with_default(live, choices.apply(site.journal.choices, _values_of(ours)))
    return tuple(msgspec.structs.replace(release, values=chosen[release.name]) for release in ours)


def _values_of(planned: tuple[Release, ...]) -> Values:
    return {release.name: release.values for release in planned}


def _upgrades(site: Site, wanted: InstallFile, planned: tuple[Release, ...]) -> list[Upgrade]:
    later = partial(later_objects.refusals, site, _values_of(planned))
    return [
        Upgrade(site.tools, release, script.chart(wanted, release), has_all_values=True, try_later=later)
        for release in planned
    ]


def _check(plan: Plan, site: Site, before: Values, after: Values) -> None:
    gateway_exposure.warn(plan, site, before, after)
    choosing.warn(plan, site, before, after)
    if not site.options.image_is_stand_in:
        _report(plan, site, "--image", partial(fit.check_image, site.journal.image))


def _report(plan: Plan, site: Site, option: str, check: Callable[[], str]) -> None:
    try:
        if warning := check():
            plan.notes.append(f"{site}: {warning}")
    except NotDoneError as error:
        plan.refuse(site, f"{option}: {error}")


def _found(site: Site) -> Values:
    found = {"peerd": {"clusterDomain": site.istio.domain, "settings": {"ca-cluster-id": site.istio.cluster}}}
    if not site.istio.ztunnels:  # other clusters reach its Pods only through the port for sidecars
        found = values.with_value(found, (*values.GATEWAY, "sidecars"), value=True)
    families = [site.gateway_family] if site.gateway_family else None
    return values.with_value(found, (*values.SERVICE_SPEC, "ipFamilies"), families)


def _choose_values(site: Site, live: Values) -> tuple[Values, Values]:
    """Return the values to set, and those to keep otherwise. A file replaces the former files."""
    journal, found = site.journal, _found(site)
    if (given := values.given(site)) is not None:
        # If the last run failed, Helm may have either of two files.
        rest = values.without(values.without(live, journal.values), journal.applied or {})
        journal.applied, journal.values = values.without(live, rest), given
    if journal.applied is None:
        return {name: own for name, own in journal.values.items() if name not in live}, with_defaults(
            live, found
        )
    return journal.values, with_defaults(values.without(live, journal.applied), found)


async def _preflight(plan: Plan, site: Site, wanted: InstallFile, planned: tuple[Release, ...]) -> None:
    if await site.cluster.client.get(CRD, "", tools.GATEWAYS) is None:
        fix = f"{site.tools.kubectl} apply --server-side --filename {GATEWAY_API}"
        plan.refuse(site, f"the Gateway API is missing; run `{fix}`")
    preflight = Preflight(wanted, site.tools)
    await asyncio.to_thread(preflight.look_at, planned)
    plan.notes += (f"{site}: {warning}" for warning in preflight.warnings)
    for problem in preflight.problems:
        plan.refuse(site, problem)


def _install_file(site: Site, own: Values) -> InstallFile:
    istio, journal = site.istio, site.journal
    return InstallFile(
        cluster=journal.name,
        network=journal.network,
        version="",
        mode=RunMode.ADDON,
        namespace=istio.namespace,
        ztunnel_namespace=next((tree["metadata"]["namespace"] for tree in istio.ztunnels), ""),
        revision=site.revision,
        image=journal.image,
        ca_address=istio.ca_address,
        platform="openshift" if istio.is_openshift else "",
        values=own,
    )


async def _prepare_helm(site: Site, live: Values) -> list[Write]:
    """Stop if the values are no longer *live*. Delete the record of a killed helm, which blocks the next."""
    if await asyncio.to_thread(values.read_live, site) != live:
        raise NotDoneError(f"{site.cluster}: peerd's Helm values have changed since this plan was made")
    return [
        Write(site.cluster, "delete", SECRET, tree)
        for name in NAMES
        for status in ("pending-install", "pending-upgrade", "uninstalling")
        for tree in await site.cluster.client.list(
            SECRET, site.istio.namespace, labels=f"owner=helm,name={name},status={status}"
        )
    ]


def plan_uninstall(plan: Plan, site: Site) -> None:
    async def clean() -> None:
        # The chart's hook would do the same, but it needs peerd's image, which may be why `join` failed.
        cleaner = Uninstall(site.cluster.client, site.istio.namespace, lambda _: None)
        deployment = site.peerd["metadata"]["name"] if site.peerd else ""
        try:
            await cleaner.run(deployment, purge=False, patience=max(1, site.options.patience))
        except StillRunningError as error:
            raise NotDoneError(f"{site.cluster}: {error}") from error
        await cleaner.delete_mirrors("")  # a former revision may have left one

    if site.journal.image:
        flags = f"--namespace {site.istio.namespace} --ignore-not-found --no-hooks"
        plan.add(
            site,
            "Uninstall peerd, its gateway and all objects that it wrote",
            "OPEN CONNECTIONS through that gateway END; global names stop resolving",
            site.note(installed=""),
            Later(clean),
            *(Shell(f"{site.tools.helm} uninstall {name} {flags}") for name in reversed(NAMES)),
            site.note(image=""),
            stale=("istiod",) if site.restarts_after_removal else (),
        )
    elif site.peerd:
        plan.chores.append(f"{site}: `peerd join` did not install peerd, so uninstall it yourself")
