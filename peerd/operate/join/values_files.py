"""The files of `join --generate -o helm` and `-o kustomize`: one file of values for each release."""

import os
import shlex
from collections.abc import Sequence
from pathlib import Path

from peerd.model.documents import write_yaml
from peerd.model.versions import dotted
from peerd.operate.install.versions import KUBERNETES
from peerd.operate.join.chart_objects import move_into_chart
from peerd.operate.join.site import Site
from peerd.operate.plan import shell
from peerd.operate.plan.files import File
from peerd.operate.plan.steps import Step, Upgrade, Write
from peerd.operate.trees import Tree

FORMATS = ("helm", "kustomize")


async def values_files(
    site: Site, header: str, steps: Sequence[Step], output: str, directory: Path
) -> list[File]:
    """Return one cluster's files. The first begins with the steps that Istio's owner must take."""
    by_hand = "".join(shell.left_out(step) for step in steps if not step.actions)
    outside = await move_into_chart(site, steps, takes_over=False)
    adopts = any(isinstance(action, Write) for step in outside for action in step.actions)
    moved = await move_into_chart(site, steps, takes_over=True)
    upgrades = [action for step in moved for action in step.actions if isinstance(action, Upgrade)]
    files: list[File] = []
    for each in upgrades:
        text = shell.comment(header) + ("" if files else by_hand) + write_yaml([each.release.values])
        command = _helm_command(each, adopts=adopts) if output == "helm" else ""
        files.append(File(site.name, f"{site.name}/{_name(each)}", text, command))
    if output == "kustomize":
        text = shell.comment(header) + write_yaml([_kustomization(upgrades, directory / site.name)])
        files.append(File(site.name, f"{site.name}/kustomization.yaml", text))
    return files


def _name(upgrade: Upgrade) -> str:
    return f"{upgrade.release.name}.values.yaml"


def _helm_command(upgrade: Upgrade, *, adopts: bool) -> str:
    """*adopts* says that a link or the ProxyConfig exists outside of the release."""
    release, chart = upgrade.release, upgrade.chart.replace("$charts", "$(peerd charts)")
    flags = " --take-ownership" if adopts and release.chart == "peering" else ""
    where = f"--namespace {shlex.quote(release.namespace)}"
    return f"{upgrade.tools.helm} upgrade --install {release.name} {chart} {where}{flags} --values"


def _kustomization(upgrades: Sequence[Upgrade], folder: Path) -> Tree:
    source = upgrades[0].release.charts
    is_folder = "://" not in source
    charts = [
        {
            "name": each.release.chart,
            **({} if is_folder else {"repo": source, "version": each.release.version}),
            "releaseName": each.release.name,
            "namespace": each.release.namespace,
            "valuesFile": _name(each),
            "kubeVersion": dotted(KUBERNETES),  # kustomize does not ask the cluster
            "includeCRDs": True,
            "skipHooks": True,  # kubectl would run the Job that uninstalls peerd at once
        }
        for each in upgrades
    ]
    home = {"helmGlobals": {"chartHome": os.path.relpath(source, folder)}} if is_folder else {}
    return {
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        **home,
        "helmCharts": charts,
    }
