"""Shell commands that compare the running mesh with an install file, before anything changes.

`peerd install` and its printed script run the same commands. A refusal ends the shell with 1, and so does an
error of kubectl.
"""

import shlex
from collections.abc import Iterable

from peerd.explain.facts import dig
from peerd.model import keys
from peerd.model.mode import REMOVED_MODES, refusal_of_removed
from peerd.operate.install.install_file import InstallFile
from peerd.operate.plan.steps import Release
from peerd.operate.plan.tools import Tools

MANAGER = "peerd-install"
ISTIODS = "--all-namespaces --selector 'app=istiod,app.kubernetes.io/name!=peerd'"
_ON_PURPOSE = "Correct the install file. If you mean this change, run peerd install with --force."
_FIRST = ".spec.template.spec.containers[0]"


def running_arguments(wanted: InstallFile, tools: Tools) -> str:
    """Return the command that prints the arguments of the installed peerd, and istiod's name as another."""
    name = f'{{{_FIRST}.env[?(@.name=="CLUSTER_ID")].value}}'
    path = f"{{range .items[*]}}{{{_FIRST}.args[*]}} --cluster-id={name} {{end}}"
    return (
        f"{tools.kubectl} get deployments --namespace {wanted.namespace}"
        " --selector 'app.kubernetes.io/name in (peerd,istiod)' \\\n"
        f"  --output 'jsonpath={path}'"
    )


def same_cluster(wanted: InstallFile, planned: Iterable[Release], tools: Tools, *, force: bool) -> str:
    """Refuse another name or mode. Without *force*, also refuse another network or trust domain.

    Under a new name, ztunnels get no certificates (D87). In a new mode, calls fail unless istiod and the
    ztunnels are prepared.
    """
    removed = "".join(
        f"  *--mode={mode}*) echo {shlex.quote(refusal_of_removed(mode))} >&2; exit 1 ;;\n"
        for mode in REMOVED_MODES
    )
    place = (
        f'if [ -n "$arguments" ]; then\n{_network(wanted, tools)}{_trust_domain(wanted, planned, tools)}fi\n'
    )
    return (
        f"arguments=$({running_arguments(wanted, tools)}) || exit 1\n"
        "for word in $arguments; do\n"
        '  case "$word" in\n'
        f"    --cluster-id= | --cluster-id={wanted.cluster}) ;;\n"
        "    --cluster-id=*)\n"
        f'      echo "this is cluster ${{word#*=}}, but the install file is for cluster {wanted.cluster};'
        f' choose the context of {wanted.cluster} with --context" >&2\n'
        '      echo "Under a new name, ztunnels get no certificates. To rename ${word#*=} on purpose, unlink'
        ' it and uninstall its mesh first (docs/platform/standalone.md#take-a-cluster-out)." >&2\n'
        "      exit 1 ;;\n"
        "  esac\n"
        "done\n"
        'case "$arguments" in\n'
        f"  *--mode={wanted.mode}*) ;;\n"
        f"{removed}"
        "  *--mode=*)\n"
        "    echo 'peerd runs in another mode here; first follow docs/platform/migration.md' >&2\n"
        "    exit 1 ;;\n"
        "esac\n"
    ) + ("" if force else place)


def _refuse(reason: str) -> str:
    return f'{{\n    echo "{reason}" >&2\n    echo "{_ON_PURPOSE}" >&2\n    exit 1\n  }}\n'


def _network(wanted: InstallFile, tools: Tools) -> str:
    label = keys.NETWORK.replace(".", r"\.")
    return (
        f"  network=$({tools.kubectl} get namespace {wanted.namespace} \\\n"
        f"    --output 'jsonpath={{.metadata.labels.{label}}}') || exit 1\n"
        f'  [ "$network" = {wanted.network} ] || '
    ) + _refuse(
        f"network: would change from ${{network:-(none)}} to {wanted.network}; calls would skip waypoints"
        " until the ztunnels have restarted, and peers would have to link to this cluster again"
    )


def _trust_domain(wanted: InstallFile, planned: Iterable[Release], tools: Tools) -> str:
    """If no release names a trust domain, the cluster keeps its own."""
    owner = "istiod" if wanted.mode.has_istiod else "peerd"
    domain = next(dig(each.values, "meshConfig", "trustDomain") for each in planned if each.name == owner)
    if not domain:
        return ""
    name = "-".join(filter(None, ("istio", wanted.revision)))
    return (
        f"  mesh=$({tools.kubectl} get configmap {name} --namespace {wanted.namespace} \\\n"
        "    --ignore-not-found --output 'jsonpath={.data.mesh}') || exit 1\n"
        '  case "$mesh" in\n'
        "    *'trustDomain: '*) domain=${mesh#*trustDomain: } domain=${domain%%[!-A-Za-z0-9._]*} ;;\n"
        "    *) domain=${mesh:+cluster.local} ;;\n"
        "  esac\n"
        f"  wanted={shlex.quote(str(domain))}\n"
        '  [ "${domain:-$wanted}" = "$wanted" ] || '
    ) + _refuse(
        "trustDomain: would change from $domain to $wanted; every workload would get another identity,"
        " which the principals in policies and the links of peers do not name"
    )


def no_foreign_istio(wanted: InstallFile, tools: Tools) -> str:
    """Return the shell lines that stop at an Istio which peerd has not installed.

    A script cannot compare roots and names as foreign.py does, so it stops at every foreign Istio.
    """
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
