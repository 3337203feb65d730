"""How far a service is visible, according to the labels of the Service and its Namespace (D25, D26)."""

from collections.abc import Iterable, Mapping

from peerd.derive.problems import error
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederationScope
from peerd.model.mesh import ScopeRule
from peerd.model.record import Record

SCOPE = "solo.io/service-scope"
TAKEOVER = "solo.io/service-takeover"

_SCOPES = ("global", "global-only", "segment", "cluster")


class Reach(Record, frozen=True):
    """Which clusters may call a service, and whether its local name reaches other clusters."""

    scope: FederationScope | None = None  # None: not exported
    takeover: bool = False  # in this cluster, the local name also reaches other clusters
    # True if the reach comes from a mesh rule (`istio.io/global=true`), not from a `solo.io/` label. In that
    # case, a name that is taken over keeps istiod's traffic distribution (decision D26).
    by_rule: bool = False
    opted_out: bool = False  # no takeover, even if a peer's Gateway allows it


LOCAL_ONLY = Reach(opted_out=True)


def read_reach(
    service: Mapping[str, str], namespace: Mapping[str, str], rules: Iterable[ScopeRule] = ()
) -> Reach:
    """Return how far a Service is visible, based on its labels, its Namespace's labels and mesh *rules*.

    The Service's labels win over the Namespace's, and both win over *rules*. Unknown values are ignored;
    `check_labels` reports them.
    """
    takeover = service.get(TAKEOVER, namespace.get(TAKEOVER)) == "true"
    match next((each[SCOPE] for each in (service, namespace) if each.get(SCOPE) in _SCOPES), None):
        case "cluster":
            return LOCAL_ONLY
        case "global":
            return Reach(FederationScope.GLOBAL, takeover)
        case "global-only":
            return Reach(FederationScope.GLOBAL, takeover=True)
        case "segment":
            return Reach(FederationScope.SEGMENT, takeover)
    # As in istiod, one matching GLOBAL rule is enough: a LOCAL rule does not override it.
    if any(
        rule.scope == "GLOBAL"
        and rule.namespace_selector.matches(namespace)
        and rule.services_selector.matches(service)
        for rule in rules
    ):
        return Reach(FederationScope.GLOBAL, takeover=True, by_rule=True)
    return Reach(takeover=takeover)


def exported_labels(service: Mapping[str, str]) -> Mapping[str, str]:
    """A ServiceExport counts as the scope label `global`, unless the Service has a valid scope label."""
    return service if service.get(SCOPE) in _SCOPES else {**service, SCOPE: "global"}


def check_labels(where: str, labels: Mapping[str, str]) -> tuple[Diagnostic, ...]:
    """Report unknown values among the labels of the object *where*."""
    problems: list[Diagnostic] = []
    scope, takeover = labels.get(SCOPE), labels.get(TAKEOVER)
    if scope is not None and scope not in _SCOPES:
        fix = f"write one of {', '.join(_SCOPES)}"
        problems.append(error(where, f"metadata.labels[{SCOPE}]", f"unknown scope {scope!r}", fix))
    if takeover not in {None, "true", "false"}:
        text = f"{takeover!r} means false"
        problems.append(error(where, f"metadata.labels[{TAKEOVER}]", text, "write true or false"))
    return tuple(problems)
