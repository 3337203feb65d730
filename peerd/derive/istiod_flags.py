"""Check in istiod's Deployments that istiod has the flags that peerd needs (decision D41)."""

from collections.abc import Collection, Mapping

from peerd.derive import labels
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import Istiod, IstiodFlags
from peerd.model.istio_faults import version_of_program
from peerd.model.keys import REVISION
from peerd.model.kube.core import DeployedContainer, Deployment
from peerd.model.problems.istiod import IstiodProblem
from peerd.model.record import Record

APP = "app"
ISTIOD = "istiod"
COMPLIANCE_POLICY, WITHOUT_TLS_1_3 = "COMPLIANCE_POLICY", "fips-140-2"
ONLY_TLS_1_2 = "waypoints and ingress gateways speak only TLS 1.2, which the gateways of peers refuse"

_SELECT_ENTRIES = "PILOT_ENABLE_K8S_SELECT_WORKLOAD_ENTRIES"
_CONTAINER = "discovery"
# Istio reads its flags with Go's ParseBool.
_BOOLEANS = {
    False: {"0", "f", "F", "FALSE", "false", "False"},
    True: {"1", "t", "T", "TRUE", "true", "True"},
}


class Flag(Record, frozen=True):
    """An environment variable of istiod, with the value that peerd needs."""

    name: str
    needed: bool
    default: bool
    # What a wrong value costs. Empty: no proxy reaches other clusters.
    effect: str = ""

    @property
    def value(self) -> str:
        return str(self.needed).lower()


# `peerd install` sets these flags, and peerd checks them. docs/reference/modes.md has the reasons.
NEEDED_FLAGS = (
    # Envoys need this flag to learn host names and gateways. With it, ztunnels get endpoints in other
    # networks only for Services, not for ServiceEntries.
    Flag("AMBIENT_ENABLE_MULTI_NETWORK", needed=True, default=False),
    Flag("AMBIENT_ENABLE_MULTI_NETWORK_WAYPOINT", needed=True, default=True),
    Flag(
        "AMBIENT_ENABLE_MULTI_NETWORK_INGRESS",
        needed=True,
        default=False,
        effect="ingress gateways do not call other networks",
    ),
    Flag(
        "PILOT_ENABLE_IP_AUTOALLOCATE",
        needed=True,
        default=True,
        effect="istiod's proxies do not learn the addresses of global names",
    ),
    Flag(
        "ENABLE_MCS_HOST",
        needed=False,
        default=False,
        effect="istiod and peerd both define the host names of ServiceExports",
    ),
)


def installed_flags() -> dict[str, str]:
    """Return the flags that `peerd install` sets.

    The first has its default value. It is written because an upgrade keeps former values, and the modes that
    were removed set it to false.
    """
    changed = {flag.name: flag.value for flag in NEEDED_FLAGS if flag.needed != flag.default}
    return {_SELECT_ENTRIES: "true", **changed}


def istiod_flags(
    deployments: Collection[Deployment],
    *,
    namespace: str,
    before: IstiodFlags | None = None,
) -> IstiodFlags:
    """Return whether istiod reads mirrors and generated entries correctly.

    All revisions count, because all read the mirrors, and one that is correct is enough.
    If there is no istiod, the result *before* is kept, because no program reads the generated entries.
    """
    istiods = sorted(
        (deployment for deployment in deployments if has_istiods_labels(deployment.metadata.labels)),
        key=lambda deployment: deployment.metadata.name,
    )
    if not istiods:
        problem = f"no Deployment in {namespace} has the label {APP}={ISTIOD}, so istiod's flags are unknown"
        return before if before is not None else IstiodFlags(False, problem, f"Namespace/{namespace}")
    results = [_flags_of(deployment) for deployment in istiods]
    wrong = [result for result in results if not result.safe]
    warnings = [warning for result in results for warning in result.warnings]
    if len(wrong) == len(results):
        return wrong[0]
    # Mirrors cannot mislead an istiod, and a new revision may serve no proxy yet.
    effect = "its proxies do not reach other clusters"
    warnings += [
        IstiodProblem.IstiodFlagUnsuitable(result.where, "spec.template", result.problem, effect)
        for result in wrong
    ]
    return IstiodFlags(True, warnings=tuple(warnings), istiods=tuple(map(_describe, istiods)))


def serving_revision(deployments: Collection[Deployment], own: str) -> str:
    """Return our *own* revision while it has an istiod. After an upgrade of Istio, the oldest one left."""
    running = sorted(
        (found.metadata.creation_timestamp, found.metadata.labels.get(REVISION, own))
        for found in deployments
        if has_istiods_labels(found.metadata.labels) and found.spec.replicas
    )
    revisions = ["" if name == "default" else name for _, name in running]
    return own if own in revisions or not revisions else revisions[0]


def has_external_ca(deployments: Collection[Deployment], revision: str) -> bool:
    """Return whether an istiod of *revision* passes each request for a certificate on to another CA."""
    return any(
        _value(container, "EXTERNAL_CA") != ""
        for deployment in deployments
        if _is_istiod(deployment, revision or "default")
        for container in deployment.spec.template.spec.containers
        if container.name == _CONTAINER
    )


def selects_entries(deployment: Deployment) -> bool:
    """Return whether an istiod lets Services select WorkloadEntries."""
    containers = deployment.spec.template.spec.containers
    return all(_value(each, _SELECT_ENTRIES) not in _BOOLEANS[False] for each in containers)


def _describe(deployment: Deployment) -> Istiod:
    containers = deployment.spec.template.spec.containers
    images = {container.name: container.image for container in containers}
    return Istiod(
        revision=deployment.metadata.labels.get(REVISION) or "default",
        version=version_of_program(images.get(_CONTAINER, ""), deployment.metadata.labels),
        has_flags=_flags_of(deployment).safe,
        selects_entries=selects_entries(deployment),
        has_shared_mesh=any(_value(each, "SHARED_MESH_CONFIG") != "" for each in containers),
    )


def _flags_of(deployment: Deployment) -> IstiodFlags:
    where, containers = f"Deployment/{deployment.key}", deployment.spec.template.spec.containers
    container = next((container for container in containers if container.name == _CONTAINER), None)
    if container is None:
        return IstiodFlags(False, f"it has no container {_CONTAINER}, so its flags are unknown", where)
    warnings: list[Diagnostic] = []
    for flag in NEEDED_FLAGS:
        problem, is_known = flag_problem(container, flag)
        if problem and not flag.effect:
            return IstiodFlags(False, problem, where, flag.name)
        if problem and is_known:
            field = f"spec.template.spec.containers[{_CONTAINER}].env[{flag.name}]"
            warnings.append(IstiodProblem.IstiodFlagUnsuitable(where, field, problem, flag.effect))
    if _value(container, COMPLIANCE_POLICY) == WITHOUT_TLS_1_3:
        field = f"spec.template.spec.containers[{_CONTAINER}].env[{COMPLIANCE_POLICY}]"
        problem = f"{COMPLIANCE_POLICY} is {WITHOUT_TLS_1_3}; it must be fips-140-3, or not set"
        warnings.append(IstiodProblem.IstiodFlagUnsuitable(where, field, problem, ONLY_TLS_1_2))
    return IstiodFlags(True, warnings=tuple(warnings))


def has_istiods_labels(own: Mapping[str, str]) -> bool:
    """Return whether these labels mark an istiod. A standalone peerd has its label too (decision D35)."""
    return own.get(APP) == ISTIOD and own.get("app.kubernetes.io/name") != "peerd"


def _is_istiod(deployment: Deployment, revision: str) -> bool:
    own = deployment.metadata.labels
    return has_istiods_labels(own) and labels.in_revision(own, revision)


def flag_problem(container: DeployedContainer, flag: Flag) -> tuple[str, bool]:
    """Return what is wrong with the flag, if anything, and whether its value is known."""
    value = _value(container, flag.name)
    if value is None:
        return f"the value of {flag.name} comes from another object, so it is unknown", False
    if not value and container.env_from:
        return f"{flag.name} may come from envFrom, so it is unknown", False
    if value not in _BOOLEANS[flag.needed] and (value or flag.default != flag.needed):
        return f"{flag.name} is {value or 'not set'}; it must be {flag.value}", True
    return "", True


def _value(container: DeployedContainer, name: str) -> str | None:
    """Return the value of a variable: empty if it is not set, None if it comes from another object."""
    value: str | None = ""
    for variable in container.env:
        if variable.name == name:  # the last one is used
            value = variable.value if variable.value_from is None else None
    return value
