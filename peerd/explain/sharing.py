"""Why a Service is not shared, or its ordinary name stays in one cluster."""

from collections.abc import Iterable

from peerd.derive.names.scope import Reach, how_to_share, label_obstacle, read_reach
from peerd.explain.facts import Tree, condition, details_of, dig
from peerd.explain.view import View
from peerd.model.address import Service
from peerd.model.diagnostic import Diagnostic
from peerd.model.key import BareMetadata
from peerd.model.keys import ISTIO_GLOBAL, SCOPE
from peerd.model.mesh import MeshConfig
from peerd.model.problems.keys import KeyProblem
from peerd.model.problems.names import NameProblem
from peerd.status.service_conditions import FEDERATED

Cause = tuple[str, str]
"""A text and its fix."""


def not_shared(namespace: str, name: str, view: View) -> Cause | None:
    """Say why a cluster that has this Service does not export it."""
    tree = view.objects.get("Service", namespace, name)
    if tree is None or condition(tree, FEDERATED).get("status") == "True":
        return None
    what, problems = f"Service {namespace}/{name} in {view.cluster}", _problems(tree, view)
    obstacle, fix = label_obstacle(problems), how_to_share(problems)
    is_asked = _reach(tree, view).scope is not None or view.objects.get("ServiceExport", namespace, name)
    if is_asked and obstacle is None:
        return None
    for key in (ISTIO_GLOBAL, SCOPE.name):
        if dig(tree, "metadata", "annotations", key) and not dig(tree, "metadata", "labels", key):
            return f"{what} has {key} as an annotation, which has no effect", "make it a label"
    typos = (typo for typo in filter(KeyProblem.has, problems) if typo.field.startswith("metadata.labels"))
    if problem := obstacle or next(typos, None):
        return f"{what} is not global ({problem.field}: {problem.message})", problem.fix
    return f"{what} is not global", fix


def spans_clusters(service: Service, home: View) -> bool:
    """Return whether the name would get the endpoints that a peer exports."""
    shares, tree = home.served.shares, home.service_object(service)
    if any(share.link for share in shares) or home.is_global(service.hostname):
        return True
    if tree is None:
        return bool(shares)
    problems = _problems(tree, home)
    if (NameProblem.GlobalNamesOff.code, SCOPE.field) in {(found.code, found.field) for found in problems}:
        return False  # the name is listed only because peers call it
    is_labelled = _reach(tree, home).takeover and label_obstacle(problems) is None
    return bool(shares) or is_labelled or service.hostname in details_of(tree).hosts


def asks_for_no_name(namespace: str, name: str, view: View) -> bool:
    """Return whether only a rule of the mesh shares this Service."""
    tree = view.objects.get("Service", namespace, name)
    if tree is None or view.objects.get("ServiceExport", namespace, name):
        return False
    details = details_of(tree)
    return details.no_global_names if details.only_asked_names else _reach(tree, view).by_rule


def stays_here(service: Service, home: View, others: Iterable[View]) -> Cause | None:
    """Say why an ordinary name does not reach the other clusters that have its Service."""
    tree = home.service_object(service)
    if tree is None or spans_clusters(service, home):
        return None
    if not details_of(tree).exporters and not any(far.service_object(service) for far in others):
        return None
    text = f"Service {service.namespace}/{service.name} in {home.cluster} does not span clusters"
    problems = _problems(tree, home)
    if obstacle := label_obstacle(problems):
        text += f" ({obstacle.field}: {obstacle.message})"
    return text, how_to_share(problems)


def _problems(service: Tree, view: View) -> list[Diagnostic]:
    namespace, name = service["metadata"]["namespace"], service["metadata"]["name"]
    return view.served.problems_of(f"Service/{namespace}/{name}", f"Namespace/{namespace}")


def _reach(service: Tree, view: View) -> Reach:
    """Return what the labels ask for under Istio's usual rule. Other rules show in status and problems."""
    own, *above = (
        BareMetadata(dig(tree, "metadata", "labels") or {}) for tree in view.objects.with_namespace(service)
    )
    return read_reach(own, next(iter(above), None), MeshConfig().service_scope_configs)
