"""Check in istiod's Deployments that istiod has the flags that peerd needs (decision D41)."""

from collections.abc import Collection, Iterator, Mapping
from itertools import filterfalse

from peerd.derive import labels
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import Istiod, IstiodFlags
from peerd.model.istio_faults import version_of_program
from peerd.model.keys import REVISION
from peerd.model.kube.core import DeployedContainer, Deployment
from peerd.model.mode import RunMode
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
    # What a wrong value costs. Empty: istiod would misread our entries, so peerd must write safer ones.
    effect: str = ""

    @property
    def value(self) -> str:
        return str(self.needed).lower()


def needed_flags(mode: RunMode) -> Iterator[Flag]:
    """`peerd install` sets these flags, and peerd checks them. docs/reference/modes.md has the reasons."""
    if not mode.has_mirrors:
        yield Flag(_SELECT_ENTRIES, needed=False, default=True)
    # Envoys need this flag to learn host names and gateways. With it, ztunnels get endpoints in other
    # networks only for Services, not for ServiceEntries.
    yield Flag("AMBIENT_ENABLE_MULTI_NETWORK", needed=mode.istiod_is_multi_network, default=False)
    if mode.istiod_is_multi_network:
        yield Flag("AMBIENT_ENABLE_MULTI_NETWORK_WAYPOINT", needed=True, default=True)
        effect = "ingress gateways do not call other networks"
        yield Flag("AMBIENT_ENABLE_MULTI_NETWORK_INGRESS", needed=True, default=False, effect=effect)
    effect = "istiod's proxies do not learn the addresses of global names"
    yield Flag("PILOT_ENABLE_IP_AUTOALLOCATE", needed=True, default=True, effect=effect)
    effect = "istiod and peerd both define the host names of ServiceExports"
    yield Flag("ENABLE_MCS_HOST", needed=False, default=False, effect=effect)


def installed_flags(mode: RunMode) -> dict[str, str]:
    """Return the value in *mode* of each flag whose default is wrong for some mode."""
    changed = [flag for each in RunMode for flag in needed_flags(each) if flag.needed != flag.default]
    needed = {flag.name: flag.needed for flag in needed_flags(mode)}
    return {flag.name: str(needed.get(flag.name, flag.default)).lower() for flag in changed}


def istiod_flags(
    deployments: Collection[Deployment],
    *,
    namespace: str,
    revision: str = "",
    mode: RunMode,
    before: IstiodFlags | None = None,
) -> IstiodFlags:
    """Return whether every istiod of our revision reads generated entries correctly.

    In mode addon all revisions count, because all read the mirrors, and one that is correct is enough.
    During a rollout, old Pods may have other flags. *before* is the previous result. If that result was safe
    and the new Pods have the correct flags, the new result is safe too. If there is no istiod, the previous
    result is kept, because no program reads the generated entries.
    """
    revision = "" if mode.has_mirrors or not revision else serving_revision(deployments, revision)
    istiods = sorted(
        (deployment for deployment in deployments if _is_istiod(deployment, revision)),
        key=lambda deployment: deployment.metadata.name,
    )
    if not istiods:
        problem = f"no Deployment in {namespace} has the label {APP}={ISTIOD}, so istiod's flags are unknown"
        return before if before is not None else IstiodFlags(False, problem, f"Namespace/{namespace}")
    results = [_flags_of(deployment, mode) for deployment in istiods]
    wrong = [result for result in results if not result.safe]
    warnings = [warning for result in results for warning in result.warnings]
    if mode.has_mirrors and len(wrong) < len(results):
        # Mirrors cannot mislead an istiod, and a new revision may serve no proxy yet.
        effect = "its proxies do not reach other clusters"
        warnings += [
            IstiodProblem.IstiodFlagUnsuitable(result.where, "spec.template", result.problem, effect)
            for result in wrong
        ]
    elif wrong:
        return wrong[0]
    elif before is None or not before.safe:
        for deployment in filterfalse(_is_rolled_out, istiods):
            problem = "its Pods are being replaced; older ones may have other flags"
            return IstiodFlags(False, problem, f"Deployment/{deployment.key}")
    every = istiods if mode.istiod_is_multi_network else ()
    return IstiodFlags(True, warnings=tuple(warnings), istiods=tuple(_describe(d, mode) for d in every))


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


def _describe(deployment: Deployment, mode: RunMode) -> Istiod:
    containers = deployment.spec.template.spec.containers
    images = {container.name: container.image for container in containers}
    return Istiod(
        revision=deployment.metadata.labels.get(REVISION) or "default",
        version=version_of_program(images.get(_CONTAINER, ""), deployment.metadata.labels),
        has_flags=_flags_of(deployment, mode).safe,
        selects_entries=selects_entries(deployment),
        has_shared_mesh=any(_value(each, "SHARED_MESH_CONFIG") != "" for each in containers),
    )


def _flags_of(deployment: Deployment, mode: RunMode) -> IstiodFlags:
    where, containers = f"Deployment/{deployment.key}", deployment.spec.template.spec.containers
    container = next((container for container in containers if container.name == _CONTAINER), None)
    if container is None:
        return IstiodFlags(False, f"it has no container {_CONTAINER}, so its flags are unknown", where)
    warnings: list[Diagnostic] = []
    for flag in needed_flags(mode):
        problem, is_known = flag_problem(container, flag)
        if problem and not flag.effect:
            return IstiodFlags(False, problem, where, flag.name)
        if problem and is_known:
            field = f"spec.template.spec.containers[{_CONTAINER}].env[{flag.name}]"
            warnings.append(IstiodProblem.IstiodFlagUnsuitable(where, field, problem, flag.effect))
    if mode.istiod_is_multi_network and _value(container, COMPLIANCE_POLICY) == WITHOUT_TLS_1_3:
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


def _is_rolled_out(deployment: Deployment) -> bool:
    status = deployment.status
    return (
        status.observed_generation >= deployment.metadata.generation
        and status.updated_replicas == status.replicas
    )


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
