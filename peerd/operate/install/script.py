"""The shell commands that install or upgrade a cluster with kubectl and helm."""

import shlex
from collections.abc import Iterator, Mapping
from typing import Any

from peerd import __version__
from peerd.model import keys
from peerd.model.documents import write_yaml
from peerd.model.record import Record
from peerd.operate.install.install_file import GATEWAY_API, OLDER_GATEWAY_API, InstallFile
from peerd.operate.install.releases import Release, releases
from peerd.operate.install.tools import Tools

GATEWAYS = "gateways.gateway.networking.k8s.io"
MANAGER = "peerd-install"
ISTIODS = "--all-namespaces --selector 'app=istiod,app.kubernetes.io/name!=peerd'"
NO_CA = (
    "There is no Secret cacerts, so this cluster gets a root of its own, and other clusters do not trust it."
    " See `peerd certs cluster --help`."
)
PREAMBLE = """\
set -eu
# Keep values that were set by hand. Helm 4 applies as Helm 3 does: on the server, it would stop at
# every field that another tool has changed.
case "$(helm version --short)" in
  v3.[0-9].* | v3.1[0-3].*) manner=--reuse-values ;;
  v3.*) manner=--reset-then-reuse-values ;;
  *) manner='--reset-then-reuse-values --server-side=false' ;;
esac
"""
"""The commands that every step needs first."""
RESETTING_PREAMBLE = """\
set -eu
case "$(helm version --short)" in
  v3.*) manner=--reset-values ;;
  *) manner='--reset-values --server-side=false' ;;
esac
"""
"""For a caller that passes all values of a release, and so can remove one."""


class Step(Record, frozen=True):
    """Commands, and the releases that must be ready before the next step."""

    title: str
    commands: str
    awaits: tuple[Release, ...] = ()


def script(wanted: InstallFile, kubeconfig: str = "", context: str = "") -> str:
    """Raises InvalidInstallFileError. If *kubeconfig* or *context* is empty, the tools use their default."""
    tools = Tools(kubeconfig, context)
    parts = [
        "#!/bin/sh\n"
        f"# Cluster {wanted.cluster}: peerd {__version__} in mode {wanted.mode}, Istio {wanted.version}\n"
        "# Needs kubectl and helm. Run it again to upgrade.\n"
        + PREAMBLE
        + ("" if wanted.charts else "charts=${charts:-$(peerd charts)}\n"),
        _istio_guard(wanted, tools),
        mode_guard(wanted, tools),
    ]
    for step in steps(wanted, tools):
        parts.append(f"# {step.title}\n{step.commands}")
        if waits := "".join(_wait(release, tools) for release in step.awaits):
            parts.append(waits)
    return "\n".join(parts)


def steps(wanted: InstallFile, tools: Tools) -> Iterator[Step]:
    planned = releases(wanted)
    apply = f"{tools.kubectl} apply --server-side"
    namespaces: dict[str, dict[str, Any]] = {each.namespace: {} for each in planned}
    namespaces.pop("kube-system", None)
    namespaces[wanted.namespace] = {"labels": {keys.NETWORK: wanted.network}}
    force = " --force-conflicts" if wanted.takes_ownership else ""
    for name, metadata in namespaces.items():
        tree = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, **metadata}}
        yield Step(
            f"Namespace {name}", f"{apply} --field-manager={MANAGER}{force} --filename - {inline(tree)}"
        )
    yield _gateway_api(wanted, tools)
    if wanted.keeps_key:
        yield _certificates(wanted, tools)
    for release in planned:
        # ztunnels are replaced only when their control plane works.
        waits = release.name == "peerd" or release is planned[-1]
        awaits = planned[: planned.index(release) + 1] if waits else ()
        yield Step(f"{release.purpose} (release {release.name})", upgrade(wanted, release, tools), awaits)


def running_arguments(wanted: InstallFile, tools: Tools) -> str:
    """Return the command that prints the arguments of the installed peerd."""
    path = "{.items[*].spec.template.spec.containers[0].args}"
    return (
        f"{tools.kubectl} get deployments --namespace {wanted.namespace}"
        " --selector app.kubernetes.io/name=peerd \\\n"
        f"  --output 'jsonpath={path}'"
    )


def mode_guard(wanted: InstallFile, tools: Tools) -> str:
    """Refuse a change of mode, because calls would fail unless istiod and the ztunnels are prepared."""
    return (
        f'case "$({running_arguments(wanted, tools)})" in\n'
        f"  '' | *--mode={wanted.mode}*) ;;\n"
        "  *) echo 'peerd runs in another mode here; first follow docs/platform/migration.md' >&2\n"
        "     exit 1 ;;\n"
        "esac\n"
    )


def _istio_guard(wanted: InstallFile, tools: Tools) -> str:
    """A script cannot compare roots and names as foreign.py does, so it stops at every foreign Istio."""
    return (
        f"istiods=$({tools.kubectl} get deployments {ISTIODS} --output name)\n"
        'if [ -n "$istiods" ] && [ "${over_istio:-}" != yes ] &&\n'
        f"  ! {tools.kubectl} get namespace {wanted.namespace} --ignore-not-found \\\n"
        f"    --output 'jsonpath={{.metadata.managedFields[*].manager}}' | grep -qw {MANAGER}\n"
        "then\n"
        "  echo 'Istio runs here, and peerd did not install it; use `peerd join`.' >&2\n"
        "  echo 'If this script keeps its root, trust domain, cluster and network, set over_istio=yes.' >&2\n"
        "  exit 1\n"
        "fi\n"
    )


def _gateway_api(wanted: InstallFile, tools: Tools) -> Step:
    commands = f"definitions={shlex.quote(wanted.gateway_api)}\n"
    if wanted.gateway_api == GATEWAY_API:
        commands += (
            f'case "$({tools.kubectl} get --raw /version)" in\n'
            f"  *v1.2[89].* | *v1.30.*) definitions={OLDER_GATEWAY_API} ;;\n"
            "esac\n"
        )
    return Step(
        "The Gateway API's CustomResourceDefinitions, unless the cluster has them",
        f"{commands}{tools.kubectl} get crd {GATEWAYS} >/dev/null 2>&1 ||\n"
        f'  {tools.kubectl} apply --server-side --filename "$definitions"\n',
    )


def _certificates(wanted: InstallFile, tools: Tools) -> Step:
    unless = f"{tools.kubectl} get secret cacerts --namespace {wanted.namespace} >/dev/null 2>&1 ||\n  "
    if not wanted.certificates:
        return Step("Look for the cluster's CA", f"{unless}echo '{NO_CA}' >&2\n")
    return Step(
        "The cluster's CA, unless the Secret cacerts exists",
        f"{unless}{tools.kubectl} create secret generic cacerts --namespace {wanted.namespace}"
        f" --from-file={shlex.quote(wanted.certificates)}\n",
    )


def upgrade(wanted: InstallFile, release: Release, tools: Tools) -> str:
    flags = " --take-ownership" if wanted.takes_ownership else ""
    # helm never upgrades CustomResourceDefinitions.
    crds = (
        f"helm show crds {chart(wanted, release)} |\n"
        f"  {tools.kubectl} apply --server-side --force-conflicts --filename -\n"
    )
    return (crds if release.name == "peerd" else "") + (
        f"{tools.helm} upgrade --install {release.name} {chart(wanted, release)} \\\n"
        f"  --namespace {release.namespace} $manner{flags} --values - {inline(release.values)}"
    )


def _wait(release: Release, tools: Tools) -> str:
    """`peerd install` itself waits in readiness.py instead, which can say why something is not ready."""
    where = f"--namespace {release.namespace} --timeout 5m"
    if release.name == "istio-base":
        return ""
    if release.name != "peering":
        revision = release.values.get("revision") if release.name == "peerd" else ""
        selector = f"app.kubernetes.io/instance={release.name}" + (f"-{revision}" if revision else "")
        return f"{tools.kubectl} rollout status deployments,daemonsets --selector {selector} {where}\n"
    gateway = release.values["eastwest"]
    name = shlex.quote(str(gateway.get("name", "istio-eastwest")))
    wait = f"{tools.kubectl} wait {GATEWAYS} {name} --for condition=Programmed {where}\n"
    return wait if gateway["create"] else ""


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


def inline(tree: Mapping[str, Any]) -> str:
    """Return a here-document. Multi-line strings are indented, so no line in them is read as `END`."""
    return f"<<'END'\n{write_yaml([tree], marked=False)}END\n"
