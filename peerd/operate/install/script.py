"""The plan of `install`. It reads nothing, so its commands decide what a cluster still needs."""

import shlex
from collections.abc import Iterator
from typing import Any

from peerd import __version__
from peerd.model import keys
from peerd.operate.install import readiness
from peerd.operate.install.guards import MANAGER, no_foreign_istio, same_cluster
from peerd.operate.install.install_file import GATEWAY_API, OLDER_GATEWAY_API, InstallFile
from peerd.operate.install.releases import releases
from peerd.operate.namespaces import GATEWAY_NAMESPACE
from peerd.operate.plan import shell
from peerd.operate.plan.steps import Release, Shell, Step, Upgrade
from peerd.operate.plan.tools import GATEWAYS, Tools

NO_CA = (
    "There is no Secret cacerts, so this cluster gets a root of its own, and other clusters do not trust it."
    " See `peerd certs cluster --help`."
)


def script(wanted: InstallFile, kubeconfig: str = "", context: str = "", *, force: bool = False) -> str:
    """Return a shell script that installs *wanted*.

    Raises InvalidInstallFileError. If *kubeconfig* or *context* is empty, the tools use their default.
    """
    tools = Tools(kubeconfig, context)
    header = headline(wanted), "Needs kubectl and helm. Run it again to upgrade."
    checks = no_foreign_istio(wanted, tools), same_cluster(wanted, releases(wanted), tools, force=force)
    guards = [Shell(each) for each in checks]
    return shell.script(header, [Step("Look at what is installed", guards), *steps(wanted, tools)], tools)


def headline(wanted: InstallFile) -> str:
    return f"Cluster {wanted.cluster}: peerd {__version__} in mode {wanted.mode}, Istio {wanted.version}"


def steps(wanted: InstallFile, tools: Tools, *, waits: bool = True) -> Iterator[Step]:
    planned = releases(wanted)
    namespaces: dict[str, dict[str, Any]] = {each.namespace: {} for each in planned}
    namespaces.pop("kube-system", None)
    if wanted.implied.has_gateway_namespace:
        namespaces[GATEWAY_NAMESPACE] = {}
    namespaces[wanted.namespace] = {"labels": {keys.NETWORK: wanted.network}}
    force = " --force-conflicts" if wanted.takes_ownership else ""
    for name, metadata in namespaces.items():
        tree = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, **metadata}}
        flags = f"--server-side --field-manager={MANAGER}{force} --filename - {shell.inline(tree)}"
        yield Step(
            f"Namespace {name}", [Shell(f"{tools.kubectl} apply {flags}", f"{tools.kubectl} diff {flags}")]
        )
    yield _gateway_api(wanted, tools)
    if wanted.keeps_key:
        yield _certificates(wanted, tools)
    for release in planned:
        yield release_step(wanted, release, tools)
        # ztunnels are replaced only when their control plane works.
        if waits and (release.name == "peerd" or release is planned[-1]):
            so_far = planned[: planned.index(release) + 1]
            yield Step("Waiting until the Pods are ready", [readiness.wait(so_far, tools)])


def release_step(wanted: InstallFile, release: Release, tools: Tools) -> Step:
    flags = _first_flags(wanted, release, tools) if release.name == "peerd" else ""
    upgrade = Upgrade(tools, release, chart(wanted, release), wanted.takes_ownership, more_flags=flags)
    return Step(f"{release.purpose} (release {release.name})", [upgrade])


def _first_flags(wanted: InstallFile, release: Release, tools: Tools) -> str:
    """Return the commands that choose the implied values, unless an istiod or a standalone peerd runs."""
    words = [word for each in wanted.implied.assignments(release.values) for word in ("--set-string", each)]
    if not words:
        return ""
    return (
        f"running=$({tools.kubectl} get deployments --all-namespaces --selector app=istiod --output name)\n"
        f'if [ -z "$running" ]; then set -- {shlex.join(words)}; else set --; fi\n'
    )


def _gateway_api(wanted: InstallFile, tools: Tools) -> Step:
    commands = f"definitions={shlex.quote(wanted.gateway_api)}\n"
    if wanted.gateway_api == GATEWAY_API:
        commands += (
            f'case "$({tools.kubectl} get --raw /version)" in\n'
            f"  *v1.2[89].* | *v1.30.*) definitions={OLDER_GATEWAY_API} ;;\n"
            "esac\n"
        )
    exists = f"{tools.kubectl} get crd {GATEWAYS} >/dev/null 2>&1"
    commands += f'{exists} ||\n  {tools.kubectl} apply --server-side --filename "$definitions"\n'
    return Step(
        "The Gateway API's CustomResourceDefinitions, unless the cluster has them", [Shell(commands, exists)]
    )


def _certificates(wanted: InstallFile, tools: Tools) -> Step:
    exists = f"{tools.kubectl} get secret cacerts --namespace {wanted.namespace} >/dev/null 2>&1"
    unless = f"{exists} ||\n  "
    if not wanted.certificates:
        return Step("Look for the cluster's CA", [Shell(f"{unless}echo '{NO_CA}' >&2\n", "true")])
    create = f"{tools.kubectl} create secret generic cacerts --namespace {wanted.namespace}"
    commands = f"{unless}{create} --from-file={shlex.quote(wanted.certificates)}\n"
    return Step("The cluster's CA, unless the Secret cacerts exists", [Shell(commands, exists)])


def chart(wanted: InstallFile, release: Release) -> str:
    """Return helm's arguments that find the chart of *release*."""
    if not release.charts:
        return f'"$charts/{release.chart}"'
    if "://" not in release.charts:
        return shlex.quote(f"{release.charts.rstrip('/')}/{release.chart}")
    flags = f"--version {release.version}"
    if wanted.skips_tls_verify and release.charts == wanted.istio_charts:
        flags += " --insecure-skip-tls-verify"
    if release.charts.startswith("oci://"):
        return f"{shlex.quote(f'{release.charts}/{release.chart}')} {flags}"
    return f"{release.chart} --repo {shlex.quote(release.charts)} {flags}"
