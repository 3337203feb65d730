"""Chooses each cluster's image, and keeps `join` from downgrading a cluster by oversight."""

from collections.abc import Collection, Mapping

from peerd import __version__
from peerd.model.versions import Version, dotted, numbers
from peerd.operate.install.fit import image_in, release_of
from peerd.operate.install.releases import Values
from peerd.operate.join import values
from peerd.operate.join.live import Live
from peerd.operate.join.site import Plan, Site
from peerd.operate.trees import label


def other_chart_version(site: Site) -> str:
    """Return the version of the installed chart, or empty if it is this release's or unknown."""
    version = label(site.peerd, "helm.sh/chart").removeprefix("peerd-") if site.peerd else ""
    return "" if version == __version__ else version


def has_newer_chart(site: Site) -> bool:
    return numbers(other_chart_version(site)) > numbers(__version__)


def is_joining(site: Site) -> bool:
    """Return whether this run adds the cluster to the mesh, or finishes a run that began to."""
    peers = site.journal.peers.values()
    return site.is_new or (bool(peers) and not any(peer.linked for peer in peers))


def choose(plan: Plan, installed: Mapping[Site, Live], joining: Collection[Site]) -> None:
    """Put the image into each journal. A new cluster gets that of the others."""
    ours = [site for site in installed if not site.has_foreign_peerd]
    for site in ours:
        # After a finished run, another image is somebody's decision, such as `helm rollback`.
        running = image_in(installed[site].values) if site.journal.installed else ""
        site.journal.image = site.options.image or running or site.journal.image
        if joining and site not in joining and running and _may_be_older(site, running):
            plan.notes.append(
                f"{site}: KEEPS the image {running}, because {site.journal.image} may be older; to change it,"
                " run this command again when the new cluster has joined"
            )
            site.journal.image = running
        if has_newer_chart(site):
            plan.notes.append(
                f"{site}: runs peerd {other_chart_version(site)}, but THIS COMMAND IS OLDER ({__version__});"
                " install the command of that release"
            )
    images = {site.journal.image for site in ours} - {""}
    if len(images) == 1 and not any(map(other_chart_version, ours)):
        for site in ours:
            (site.journal.image,) = images


def _may_be_older(site: Site, running: str) -> bool:
    """Return whether the journal's image is another one than *running*, and no version gives their order."""
    if site.journal.image == running or other_chart_version(site) or site.options.downgrade:
        return False
    return release_of(site.journal.image) in {(), _running_release(site, running)}


def _running_release(site: Site, running: str) -> Version:
    return release_of(running) or numbers(other_chart_version(site) or __version__)


def _has_older_image(site: Site, live: Live) -> bool:
    wanted = release_of(site.journal.image)
    return bool(site.peerd and wanted) and wanted < _running_release(site, image_in(live.values))


def is_downgrade(site: Site, live: Live) -> bool:
    """Return whether this command's chart, or the journal's image, is older than what the cluster runs."""
    return has_newer_chart(site) or _has_older_image(site, live)


def check_downgrade(plan: Plan, site: Site, live: Live, after: Values, *, has_other_work: bool) -> None:
    """Refuse a planned downgrade without --downgrade, unless the older image is the run's only change."""
    if site.journal.installed or not is_downgrade(site, live):
        return
    running = dotted(max(_running_release(site, image_in(live.values)), numbers(other_chart_version(site))))
    changes_values = any(not line.startswith("peerd.image.") for line in values.changes(live.values, after))
    is_rollback = _has_older_image(site, live) and not has_other_work and not changes_values
    if is_rollback or site.options.downgrade:
        plan.notes.append(
            f"{site}: GOES BACK from peerd {running}, but keeps its Helm values, which an older peerd may"
            " refuse; `helm rollback` restores those too (docs/platform/upgrade.md)"
        )
    else:
        fix = f"use the command and image of {running}" if has_newer_chart(site) else "leave --image out"
        plan.refuse(
            site,
            f"--image: it runs peerd {running}, and this run would also DOWNGRADE it; {fix}, or add"
            " --downgrade if you mean that",
        )
