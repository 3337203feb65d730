"""Prints a plan as objects of Flux or Argo CD (docs/platform/gitops.md)."""

from collections.abc import Iterable, Iterator, Sequence

from peerd.model.documents import write_yaml
from peerd.model.record import Record
from peerd.operate.plan.shell import comment, left_out
from peerd.operate.plan.steps import Release, Step, Upgrade, Write
from peerd.operate.trees import Tree
from peerd.publish.link_manifests import object_name

TOOLS = {"flux": "Flux", "argocd": "Argo CD"}
REGISTRIES = ("oci://", "https://", "http://")
"""Where these tools can read charts."""
# These charts' webhook starts with failurePolicy Ignore. istiod changes it to Fail when it is ready.
_WITH_WEBHOOK = {"base", "istiod"}
_WEBHOOK = {"group": "admissionregistration.k8s.io", "kind": "ValidatingWebhookConfiguration"}
_FAILURE_POLICY = "/webhooks/0/failurePolicy"


class Destination(Record, frozen=True):
    """A cluster that a central Argo CD manages. Its peers call it `cluster`, and Argo CD calls it `name`."""

    cluster: str
    name: str


class ArgoPlace(Record, frozen=True):
    """Where Argo CD keeps the Applications. Without a `namespace`, their parent's destination decides."""

    namespace: str
    project: str = "default"


DEFAULT_PLACE = ArgoPlace("argocd")


def objects(
    header: Iterable[str],
    steps: Sequence[Step],
    tool: str,
    destination: Destination | None = None,
    place: ArgoPlace = DEFAULT_PLACE,
) -> str:
    """Return the YAML for *tool*. It begins with comments on the steps that it cannot express."""
    text = comment(*header)
    upgrades: list[Upgrade] = []
    trees: list[Tree] = []
    for step in steps:
        own = [action for action in step.actions if isinstance(action, Upgrade)]
        applied = [action for action in step.actions if isinstance(action, Write) and action.verb == "apply"]
        text += "" if own or applied else left_out(step)
        upgrades += own
        trees += (write.manifest for write in applied)
    planned = [upgrade.release for upgrade in upgrades]
    takes = any(upgrade.takes_ownership for upgrade in upgrades)
    releases = (
        _flux(planned, takes_ownership=takes) if tool == "flux" else _argocd(planned, destination, place)
    )
    return text + write_yaml([*releases, *trees])


def _flux(planned: Sequence[Release], *, takes_ownership: bool) -> Iterator[Tree]:
    sources: dict[str, str] = {}
    for release in planned:
        sources.setdefault(
            release.charts, "peerd-charts" if release.chart == "peerd" else "peerd-istio-charts"
        )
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


def _without_uninstall_hook(release: Release) -> Tree:
    """Turn the hook off by default. Argo CD 3.3 can hang in it, and later releases can skip its Job."""
    uninstall = release.values.get("uninstall") or {}
    if release.chart != "peerd" or not isinstance(uninstall, dict):
        return release.values
    return {**release.values, "uninstall": {"hook": False, **uninstall}}


def _argocd(planned: Sequence[Release], destination: Destination | None, place: ArgoPlace) -> Iterator[Tree]:
    cluster = {"name": destination.name} if destination else {"server": "https://kubernetes.default.svc"}
    suffix = f"-{object_name(destination.cluster)}" if destination else ""
    for wave, release in enumerate(planned):
        spec: Tree = {
            "project": place.project,
            "source": {
                "repoURL": release.charts.removeprefix("oci://"),
                "chart": release.chart,
                "targetRevision": release.version,
                "helm": {"releaseName": release.name, "valuesObject": _without_uninstall_hook(release)},
            },
            "destination": {**cluster, "namespace": release.namespace},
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
                "name": release.name + suffix,
                **({"namespace": place.namespace} if place.namespace else {}),
                "annotations": annotations,
                "finalizers": ["resources-finalizer.argocd.argoproj.io"],  # deleting uninstalls, as in Flux
            },
            "spec": spec,
        }
