"""The releases of an install file as objects of Flux or Argo CD (docs/platform/gitops.md)."""

import shlex
from collections.abc import Iterator, Sequence

import msgspec

from peerd.model import keys
from peerd.operate.install.install_file import InstallFile, InvalidInstallFileError
from peerd.operate.install.releases import releases
from peerd.operate.install.script import headline, release_step
from peerd.operate.plan.gitops import REGISTRIES, TOOLS, objects
from peerd.operate.plan.steps import Release
from peerd.operate.plan.tools import Tools


def gitops(wanted: InstallFile, tool: str) -> str:
    """Return the YAML for *tool*, `flux` or `argocd`; raises InvalidInstallFileError."""
    if problems := list(_problems(wanted, TOOLS[tool])):
        raise InvalidInstallFileError(*problems)
    planned = [_without_lookups(each, wanted) for each in releases(wanted)]
    return objects(
        _header(wanted, planned), [release_step(wanted, release, Tools()) for release in planned], tool
    )


def _problems(wanted: InstallFile, tool: str) -> Iterator[str]:
    for field, place in (("peerd.charts", wanted.charts), ("repository.url", wanted.istio_charts)):
        if not place.startswith(REGISTRIES):
            yield (
                f"{field}: {tool} cannot read charts on this machine; push them to a registry, and name it,"
                " such as oci://registry.example.com/charts"
            )
    if wanted.skips_tls_verify:
        yield f"repository.insecureSkipVerify: cannot be passed on; remove it, and give {tool} the CA"


def _header(wanted: InstallFile, planned: Sequence[Release]) -> Iterator[str]:
    """Name what the objects leave out: a key must not be committed, and the rest is shared with others."""
    namespace = wanted.namespace
    yield headline(wanted)
    yield "If the cluster already runs an Istio that peerd did not install, use `peerd join` instead."
    yield "Written by `peerd install --generate`. The cluster needs these first, unless it has them:"
    yield f"  kubectl apply --server-side --filename {shlex.quote(wanted.gateway_api)}"
    for name in sorted({each.namespace for each in planned} - {"kube-system"}):
        yield f"  kubectl create namespace {name}"
    yield f"  kubectl label namespace {namespace} {keys.NETWORK}={wanted.network}"
    if wanted.ca_address:
        yield f"  the CA at {wanted.ca_address}, and a certificate for peerd's Service"
        yield "    (docs/optional/external-ca.md)"
    if wanted.certificates:
        folder = shlex.quote(wanted.certificates)
        yield f"  kubectl create secret generic cacerts --namespace {namespace} --from-file={folder}"
    elif wanted.keeps_key:
        yield "Without a Secret cacerts there, the cluster gets a root of its own, which others do not trust."


def _without_lookups(release: Release, wanted: InstallFile) -> Release:
    """Decide here what the chart would look up in the cluster, so that each render gives the same result."""
    if release.chart != "peerd":
        return release
    rights = release.values.get("rights") or {}
    if not isinstance(rights, dict):
        raise InvalidInstallFileError(
            "values.peerd.rights: is not a mapping; write fields below it, indented"
        )
    rights = {"createCaSecret": "never" if wanted.certificates or wanted.ca_address else "always", **rights}
    return msgspec.structs.replace(release, values={**release.values, "rights": rights})
