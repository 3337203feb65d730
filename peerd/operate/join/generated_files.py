"""The files of `join --generate`: what each cluster's file holds, and where it goes."""

from collections.abc import Mapping
from pathlib import Path

from peerd import __version__
from peerd.explain.facts import dig
from peerd.files import read_file, text_of
from peerd.model.documents import UnreadableFileError, read_yaml
from peerd.model.record import Record
from peerd.operate.apply import owner_of
from peerd.operate.errors import NotDoneError
from peerd.operate.join.chart_objects import move_into_chart
from peerd.operate.join.site import Plan, Site
from peerd.operate.join.values_files import FORMATS, values_files
from peerd.operate.plan import gitops, shell
from peerd.operate.plan.files import File
from peerd.operate.plan.steps import Step
from peerd.operate.trees import Tree

_ORIGIN = "from `peerd join --generate`"


class Output(Record, frozen=True):
    """What to generate. Without a `tool`, the files are scripts. Without a `directory`, they are printed.

    `destinations` has, for each context, the name by which a central Argo CD knows that cluster.
    """

    tool: str | None
    directory: Path | None
    destinations: Mapping[str, str]


async def cluster_files(plan: Plan, site: Site, output: Output) -> list[File]:
    """Return the files with one cluster's part of *plan*. Refuses the plan if they would do harm."""
    steps = [step for step in plan.steps if step.context == str(site)]
    header = f"Cluster {site.name}: peerd {__version__} in mode addon, {_ORIGIN}"
    if not output.tool:
        return [File(site.name, f"{site.name}.sh", shell.script([header], steps, site.tools))]
    if output.tool in FORMATS and output.directory:
        return await values_files(site, header, steps, output.tool, output.directory)
    return [await _for_gitops(plan, site, [header], steps, output, tool=output.tool)]


async def _for_gitops(
    plan: Plan, site: Site, header: list[str], steps: list[Step], output: Output, *, tool: str
) -> File:
    destination = output.destinations.get(site.cluster.context)
    target = gitops.Destination(site.name, destination) if destination else None
    steps = await move_into_chart(site, steps, takes_over=target is not None)
    name = f"{site.name}/peerd.yaml"  # both tools sync whole folders
    if not output.directory:
        return File(site.name, name, gitops.objects(header, steps, tool, target))
    flat = output.directory / f"{site.name}.yaml"
    if _is_generated(_read(flat)):  # the repository has the flat layout, and the tool reads this path
        name = flat.name
    elif (folder := output.directory / site.name).is_file():
        plan.refuse(site, f"--dir: {folder} is a file, but must become this cluster's folder; move it")
    path = output.directory / name
    text = gitops.objects(header, steps, tool, target, _place_of_applications(site, _read(path)))
    _check_applications_stay(plan, site, path, text)
    return File(site.name, name, text)


def _place_of_applications(site: Site, last_file: bytes) -> gitops.ArgoPlace:
    """Keep the namespace and project of existing Applications, and give new ones no namespace.

    Argo CD takes a change of namespace for a deletion, and uninstalls peerd. Stored files may name
    `argocd`, so that also stays if Argo CD has installed peerd from a file that is not here.
    """
    if applications := _objects(last_file, "Application"):
        return gitops.ArgoPlace(
            str(dig(applications[0], "metadata", "namespace") or ""),
            str(dig(applications[0], "spec", "project") or gitops.DEFAULT_PLACE.project),
        )
    if b"kind: Application" in last_file:  # it is no valid YAML, as in a merge conflict
        had_default = b"namespace: argocd" in last_file
    else:
        owner = owner_of(site.peerd) if site.peerd else None
        had_default = owner is not None and owner.tool == gitops.TOOLS["argocd"]
    return gitops.DEFAULT_PLACE if had_default else gitops.ArgoPlace("")


def _check_applications_stay(plan: Plan, site: Site, path: Path, text: str) -> None:
    """Refuse to rename Applications, as a forgotten `--destination` would. That would uninstall peerd."""
    before, after = _names(_read(path), "Application"), _names(text.encode(), "Application")
    if before and after and before.isdisjoint(after):
        plan.refuse(
            site,
            f"--destination: {path} has the Applications {' and '.join(sorted(before))}. The new file has"
            " other names, so Argo CD would uninstall peerd; use this flag as in the last run, or see"
            " docs/start/join-from-git.md#move-to-a-central-argo-cd",
        )


def _read(path: Path) -> bytes:
    """Return the file in UTF-8, or nothing if it does not exist."""
    try:
        return text_of(read_file(path), "replace").encode() if path.is_file() else b""
    except OSError as error:
        raise NotDoneError(f"--dir: {path} cannot be read: {error.strerror}; move it away") from error


def _is_generated(raw: bytes) -> bool:
    """Tell our file from another with that name, such as a card. A formatter may have removed comments."""
    return _ORIGIN.encode() in raw or "peering" in _names(raw, "Application") | _names(raw, "HelmRelease")


def _names(raw: bytes, kind: str) -> set[str]:
    return {str(dig(tree, "metadata", "name")) for tree in _objects(raw, kind)}


def _objects(raw: bytes, kind: str) -> list[Tree]:
    try:
        trees = read_yaml(raw, strict=False)
    except UnreadableFileError:
        return []
    return [tree for tree in trees if dig(tree, "kind") == kind]
