"""Convert PeerAuthentications to DENY policies for ztunnel (wire-contract §4.8).

ztunnel knows no mTLS modes. STRICT becomes a policy that denies callers without a principal. All workloads in
STRICT mode list the same static policy. If a PeerAuthentication sets a different mode for some ports, it is
converted to a separate policy. The selected workloads then list that policy instead. A workload never lists
both policies, because ztunnel would apply both and deny the exempt ports too.
"""

from collections.abc import Iterable, Mapping
from enum import StrEnum

from peerd.derive.labels import contains
from peerd.derive.policy.targets import scope_of, selector_of
from peerd.model.address import parse_number
from peerd.model.authorization import (
    Action,
    Authorization,
    Clause,
    Match,
    MatchKind,
    PolicyScope,
    Rule,
    StringMatch,
)
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.istio import MutualTls, PeerAuthentication
from peerd.model.problems.policies import PolicyProblem

# Users' objects cannot have underscores in their names, so these names are never taken.
STATIC_STRICT = "istio_converted_static_strict"
CONVERTED_PREFIX = "converted_peer_authentication_"

_ANYBODY = (StringMatch(MatchKind.PRESENCE),)
_UNAUTHENTICATED = Clause((Match(not_principals=_ANYBODY),))


class MtlsMode(StrEnum):
    """`mtls.mode`. For ztunnel, PERMISSIVE and DISABLE are the same. UNSET inherits."""

    UNSET = "UNSET"
    DISABLE = "DISABLE"
    PERMISSIVE = "PERMISSIVE"
    STRICT = "STRICT"


_MODES = {"": MtlsMode.UNSET, **{mode.value: mode for mode in MtlsMode}}
_EXEMPT = (MtlsMode.PERMISSIVE, MtlsMode.DISABLE)


def static_strict_policy(root_namespace: str) -> Authorization:
    """Return the policy that denies callers without a principal. Any PeerAuthentication needs it."""
    return Authorization(
        STATIC_STRICT,
        root_namespace,
        PolicyScope.WORKLOAD_SELECTOR,
        Action.DENY,
        (Rule((_UNAUTHENTICATED,)),),
    )


def convert_peer_authentication(
    policy: PeerAuthentication, policies: Iterable[PeerAuthentication], root_namespace: str
) -> tuple[Authorization | None, tuple[Diagnostic, ...]]:
    """Return the DENY policy for *policy*'s ports, and its problems. None means the static policy is enough.

    *policy* may inherit its mode from *policies*. Those policies have no selector, and are in the namespace
    of *policy* or in *root_namespace*. If `policies_of` lists the converted policy for a workload, this
    function never returns None for it.
    """
    problems = tuple(_problems(policy, root_namespace))
    if policy.metadata.namespace == root_namespace or not selector_of(policy):
        return None, problems
    rules = _port_rules(policy, _inherited_mode(policy.metadata.namespace, policies, root_namespace))
    if not rules:
        return None, problems
    record = Authorization(
        f"{CONVERTED_PREFIX}{policy.metadata.name}",
        policy.metadata.namespace,
        PolicyScope.WORKLOAD_SELECTOR,
        Action.DENY,
        rules,
    )
    return record, problems


def refuse_plaintext(policy: PeerAuthentication, root_namespace: str) -> Authorization:
    """Treat *policy* as STRICT, whatever other policies say, because a part of it cannot be read."""
    return Authorization(
        f"{CONVERTED_PREFIX}{policy.metadata.name}",
        policy.metadata.namespace,
        scope_of(policy, root_namespace),
        Action.DENY,
        (Rule((_UNAUTHENTICATED,)),),
    )


def policies_of(
    namespace: str,
    labels: Mapping[str, str],
    policies: Iterable[PeerAuthentication],
    root_namespace: str,
) -> tuple[str, ...]:
    """Return the names of the mTLS policies that a workload lists.

    *policies* are the PeerAuthentications of the workload's namespace and of the root namespace. The result
    has at most one name. This is the name of the static policy or of a converted policy. If several
    PeerAuthentications select the workload, only the oldest counts.
    """
    candidates = tuple(policies)
    inherited = _inherited_mode(namespace, candidates, root_namespace)
    static = (f"{root_namespace}/{STATIC_STRICT}",)
    own = oldest(
        policy
        for policy in candidates
        if policy.metadata.namespace == namespace != root_namespace
        and (wanted := selector_of(policy))
        and contains(labels, wanted)
    )
    if own is None:
        return static if inherited is MtlsMode.STRICT else ()
    mode = read_mode(own.spec.mtls)
    strict = MtlsMode.STRICT in ((mode, inherited) if mode is MtlsMode.UNSET else (mode,))
    of_ports = set(port_modes(own).values())
    converted = (f"{namespace}/{CONVERTED_PREFIX}{own.metadata.name}",)
    if not strict:
        return converted if MtlsMode.STRICT in of_ports else ()
    # If STRICT is inherited, istiod does not exempt a port with mode DISABLE (seen in recordings).
    exempting = (MtlsMode.PERMISSIVE,) if mode is MtlsMode.UNSET else _EXEMPT
    return converted if of_ports.intersection(exempting) else static


def _port_rules(policy: PeerAuthentication, inherited: MtlsMode) -> tuple[Rule, ...]:
    mode = read_mode(policy.spec.mtls)
    ports = sorted(port_modes(policy).items())
    if (inherited if mode is MtlsMode.UNSET else mode) is not MtlsMode.STRICT:
        return tuple(
            Rule((Clause((Match(not_principals=_ANYBODY, destination_ports=(port,)),)),))
            for port, port_mode in ports
            if port_mode is MtlsMode.STRICT
        )
    exempt = [
        Clause((Match(not_destination_ports=(port,)),)) for port, port_mode in ports if port_mode in _EXEMPT
    ]
    if not exempt:
        return ()
    # If both the policy's own mode and the inherited mode are STRICT, the clause appears twice, as in istiod.
    # Without the duplicate, peerd and istiod would give the resource different versions.
    own = (_UNAUTHENTICATED,) if mode is MtlsMode.STRICT else ()
    parent = (_UNAUTHENTICATED,) if inherited is MtlsMode.STRICT else ()
    return (Rule((*own, *exempt, *parent)),)


def _inherited_mode(namespace: str, policies: Iterable[PeerAuthentication], root_namespace: str) -> MtlsMode:
    """Return the mode of the namespace or, if that is unset, the mode of the mesh."""
    general = [policy for policy in policies if not selector_of(policy)]
    for level in (namespace, root_namespace):
        first = oldest(policy for policy in general if policy.metadata.namespace == level)
        if first is not None and (mode := read_mode(first.spec.mtls)) is not MtlsMode.UNSET:
            return mode
    return MtlsMode.UNSET


def oldest(policies: Iterable[PeerAuthentication]) -> PeerAuthentication | None:
    return min(
        policies,
        key=lambda policy: (policy.metadata.creation_timestamp, policy.metadata.name),
        default=None,
    )


def read_mode(mutual: MutualTls) -> MtlsMode:
    return _MODES.get(mutual.mode, MtlsMode.UNSET)


def port_modes(policy: PeerAuthentication) -> dict[int, MtlsMode]:
    return {
        port: read_mode(mutual)
        for text, mutual in policy.spec.port_level_mtls.items()
        if (port := parse_number(text))
    }


def _problems(policy: PeerAuthentication, root_namespace: str) -> Iterable[Diagnostic]:
    name = f"PeerAuthentication/{policy.key}"
    spec = policy.spec
    modes = {"spec.mtls.mode": spec.mtls.mode}
    for port, mutual in spec.port_level_mtls.items():
        field = f"spec.portLevelMtls[{port}]"
        if parse_number(port):
            modes[f"{field}.mode"] = mutual.mode
        else:
            yield PolicyProblem.MtlsPortInvalid(name, field, port)
    for field, word in modes.items():
        if word not in _MODES:
            yield PolicyProblem.MtlsModeUnknown(name, field, word, ", ".join(MtlsMode))
    if policy.metadata.namespace == root_namespace and selector_of(policy):
        yield PolicyProblem.SelectorInRootNamespace(name, "spec.selector")
    elif spec.port_level_mtls and not selector_of(policy):
        yield PolicyProblem.MtlsPortsNeedSelector(name, "spec.portLevelMtls")
