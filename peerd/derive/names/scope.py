"""How far a service is visible, according to the labels of the Service and its Namespace (D25, D26)."""

from collections.abc import Iterable, Mapping

from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederationScope
from peerd.model.key import Metadata
from peerd.model.keys import ISTIO_GLOBAL, SCOPE, TAKEOVER
from peerd.model.kube.kinds import SERVICE
from peerd.model.mesh import ScopeRule
from peerd.model.problems.keys import LabelProblem
from peerd.model.problems.names import NameProblem
from peerd.model.record import Record


class Reach(Record, frozen=True):
    """Which clusters may call a service, and whether its ordinary name reaches other clusters."""

    scope: FederationScope | None = None  # None: not exported
    takeover: bool = False  # in this cluster, the ordinary name also reaches other clusters
    # True if the reach comes only from a mesh rule (`istio.io/global=true`). In that case,
    # a name that is taken over keeps istiod's traffic distribution (decision D26).
    by_rule: bool = False
    opted_out: bool = False  # no takeover, even if a peer's Gateway allows it


LOCAL_ONLY = Reach(opted_out=True)
SHARING_LABEL = f"{ISTIO_GLOBAL}=true"  # the label that advice names for sharing a Service
_OBSTACLES = {
    LabelProblem.ScopeOverridesGlobalLabel.code,
    LabelProblem.TakeoverOverridesGlobalLabel.code,
    LabelProblem.GlobalLabelNotSelected.code,
    NameProblem.ExternalNameNotGlobal.code,
    NameProblem.NoTcpPort.code,
    NameProblem.ResolutionNone.code,
    NameProblem.SystemNamespaceNotShared.code,
}


def is_kept_local(service: Metadata) -> bool:
    """Return whether a Service's own labels keep it from being shared. Its own scope counts first."""
    if scope := SCOPE.read(service):
        return scope == "cluster"
    return service.labels.get(ISTIO_GLOBAL, "").lower() == "false"


def read_reach(
    service: Metadata,
    namespace: Metadata | None,
    rules: Iterable[ScopeRule] = (),
    *,
    has_export: bool = False,
) -> Reach:
    """Return how far a Service is visible, based on its labels, its Namespace's labels and mesh *rules*.

    The Service's scope wins over the Namespace's, and a ServiceExport makes it global. A rule adds the
    ordinary name to a scope. It never widens one, and yields to a takeover label beside one.
    """
    if is_kept_local(service):
        return Reach(takeover=True) if TAKEOVER.read(service) and not SCOPE.read(service) else LOCAL_ONLY
    scope = SCOPE.read(service, namespace)
    if has_export and not SCOPE.read(service) and scope != "global-only":
        scope = "global"
    if scope == "cluster":
        return LOCAL_ONLY
    by_rule = is_global_by_rule(service.labels, {} if namespace is None else namespace.labels, rules)
    labelled = next((meta for meta in (service, namespace) if meta and TAKEOVER.name in meta.labels), None)
    takeover = by_rule if labelled is None else TAKEOVER.read(labelled)
    if scope == "segment":
        return Reach(FederationScope.SEGMENT, takeover)
    if scope:
        return Reach(FederationScope.GLOBAL, takeover or scope == "global-only")
    return Reach(FederationScope.GLOBAL, takeover=True, by_rule=True) if by_rule else Reach(takeover=takeover)


def is_global_by_rule(
    service: Mapping[str, str], namespace: Mapping[str, str], rules: Iterable[ScopeRule]
) -> bool:
    """Judge labels as istiod does: one matching GLOBAL rule is enough, whatever LOCAL rules say."""
    return any(
        rule.scope == "GLOBAL"
        and rule.namespace_selector.matches(namespace)
        and rule.services_selector.matches(service)
        for rule in rules
    )


def label_obstacle(problems: Iterable[Diagnostic]) -> Diagnostic | None:
    """Return the one of a service's *problems* that keeps its sharing label from working."""
    return min((problem for problem in problems if problem.code in _OBSTACLES), default=None)


def how_to_share(problems: Iterable[Diagnostic], kind: str = SERVICE.name) -> str:
    """Return the next step towards sharing a service. Its *problems* tell if it has the label already."""
    if obstacle := label_obstacle(problems):
        return obstacle.fix
    return f"label it {SHARING_LABEL}" if kind == SERVICE.name else f"label it {SCOPE}=global"
