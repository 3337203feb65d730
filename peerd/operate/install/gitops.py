"""The releases of an install file as objects of Flux or Argo CD (docs/platform/gitops.md)."""

import shlex
from collections.abc import Iterator, Sequence

import msgspec

from peerd import __version__
from peerd.model import keys
from peerd.model.documents import write_yaml
from peerd.model.printable import printable
from peerd.operate.install.install_file import InstallFile, InvalidInstallFileError
from peerd.operate.install.releases import Release, releases
from peerd.operate.trees import Tree

_TOOLS = {"flux": "Flux", "argocd": "Argo CD"}
# These charts' webhook starts with failurePolicy Ignore. istiod changes it to Fail when it is ready.
_WITH_WEBHOOK = {"base", "istiod"}
_WEBHOOK = {"group": "admissionregistration.k8s.io", "kind": "ValidatingWebhookConfiguration"}
_FAILURE_POLICY = "/webhooks/0/failurePolicy"


def gitops(wanted: InstallFile, tool: str) -> str:
    """Return the YAML for *tool*, `flux` or `argocd`; raises InvalidInstallFileError."""
    if problems := list(_problems(wanted, _TOOLS[tool])):
        raise InvalidInstallFileError(*problems)
    planned = [_without_lookups(each, wanted) for each in releases(wanted)]
    objects = _flux(planned, takes_ownership=wanted.takes_ownership) if tool == "flux" else _argocd(planned)
    return "".join(f"# {printable(line)}\n" for line in _header(wanted, planned)) + write_yaml(objects)


def _problems(wanted: InstallFile, tool: str) -> Iterator[str]:
    for field, place in (("peerd.charts", wanted.charts), ("repository.url", wanted.istio_charts)):
        if not place.startswith(("oci://", "https://", "http://")):
            yield (
                f"{field}: {tool} cannot read charts on this machine; push them to a registry, and name it,"
                " such as oci://registry.example.com/charts"
            )
    if wanted.skips_tls_verify:
        yield f"repository.insecureSkipVerify: cannot be passed on; remove it, and give {tool} the CA"


def _header(wanted: InstallFile, planned: Sequence[Release]) -> Iterator[str]:
    """Name what the objects leave out: a key must not be committed, and the rest is shared with others."""
    namespace = wanted.namespace
    yield f"Cluster {wanted.cluster}: peerd {__version__} in mode {wanted.mode}, Istio {wanted.version}"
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


def _flux(planned: Sequence[Release], *, takes_ownership: bool) -> Iterator[Tree]:
    sources: dict[str, str] = {}
    for release in planned:
        sources.setdefault(release.charts, "peerd-charts" if sources else "peerd-istio-charts")
    for url, name in sources.items():
        yield {
            "apiVersion": "source.toolkit.fluxcd.io/v1",
            "kind": "HelmRepository",
            "metadata": {"name": name, "namespace": "flux-system"},
            "spec": {"url": url, "type": "oci" if url.startswith("oci://") else "default", "interval": "1h"},
        }
    for number, release in enumerate(planned):
        source = {"kind": "HelmRepository", "name": sources[release.charts]}
        drift: Tree = {"mode": "enabled"}
        if release.chart in _WITH_WEBHOOK:
            drift["ignore"] = [{"target": dict(_WEBHOOK), "paths": [_FAILURE_POLICY]}]
        actions = {
            action: {
                "crds": "CreateReplace",
                "disableTakeOwnership": not takes_ownership,
                # Flux's other strategy uninstalls or rolls back a release that fails.
                "strategy": {"name": "RetryOnFailure", "retryInterval": "1m"},
            }
            for action in ("install", "upgrade")
        }
        yield {
            "apiVersion": "helm.toolkit.fluxcd.io/v2",
            "kind": "HelmRelease",
            "metadata": {"name": release.name, "namespace": "flux-system"},
            "spec": {
                **({"dependsOn": [{"name": planned[number - 1].name}]} if number else {}),
                "interval": "10m",
                # Name and place are those of `peerd install`, so Flux continues a release that it made.
                "releaseName": release.name,
                "targetNamespace": release.namespace,
                "storageNamespace": release.namespace,
                "chart": {"spec": {"chart": release.chart, "version": release.version, "sourceRef": source}},
                **actions,
                "driftDetection": drift,
                "values": release.values,
            },
        }


def _argocd(planned: Sequence[Release]) -> Iterator[Tree]:
    for wave, release in enumerate(planned):
        spec: Tree = {
            "project": "default",
            "source": {
                "repoURL": release.charts.removeprefix("oci://"),
                "chart": release.chart,
                "targetRevision": release.version,
                "helm": {"releaseName": release.name, "valuesObject": release.values},
            },
            "destination": {"server": "https://kubernetes.default.svc", "namespace": release.namespace},
            "syncPolicy": {
                "automated": {"prune": True, "selfHeal": True},
                "syncOptions": ["ServerSideApply=true", "RespectIgnoreDifferences=true"],
                # Waves order Applications only inside a parent Application. Elsewhere, early ones try again.
                # The retries must end, because Argo CD applies no corrected values while they last.
                "retry": {"limit": 10, "backoff": {"duration": "10s", "factor": 2, "maxDuration": "2m"}},
            },
        }
        if release.chart in _WITH_WEBHOOK:
            spec["ignoreDifferences"] = [{**_WEBHOOK, "jsonPointers": [_FAILURE_POLICY]}]
        annotations = {
            "argocd.argoproj.io/sync-wave": str(wave),
            # Otherwise the defaults that the API server adds to a Gateway's listeners can count as drift.
            "argocd.argoproj.io/compare-options": "ServerSideDiff=true",
        }
        yield {
            "apiVersion": "argoproj.io/v1alpha1",
            "kind": "Application",
            "metadata": {
                "name": release.name,
                "namespace": "argocd",
                "annotations": annotations,
                "finalizers": ["resources-finalizer.argocd.argoproj.io"],  # deleting uninstalls, as in Flux
            },
            "spec": spec,
        }
