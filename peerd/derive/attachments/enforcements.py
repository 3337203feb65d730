"""Sums up what a waypoint's policies read of a request, so that another cluster can compare its own."""

from collections.abc import Sequence

from peerd.derive.attachments.envoy_policies import PolicyGroup
from peerd.derive.local.mesh import MeshFacts
from peerd.derive.local.services import ServiceInfo
from peerd.derive.policy.normal_forms import hash_of
from peerd.limits import COMPARED_RULES, hit
from peerd.model.protection import Enforcement, RequestPart, WaypointRuleSet, union_of
from peerd.model.record import shared

_HTTP = {"", "HTTP", "HTTP2", "GRPC", "GRPC-WEB", "HTTP_PROXY"}  # Envoy detects HTTP on an undeclared port
_ALL_STEPS = RequestPart.DOTS | RequestPart.SLASHES | RequestPart.ESCAPES
_NORMALIZATIONS = {
    "NONE": RequestPart(0),
    "DEFAULT": RequestPart.DOTS,
    "BASE": RequestPart.DOTS,
    "MERGE_SLASHES": RequestPart.DOTS | RequestPart.SLASHES,
    "DECODE_AND_MERGE_SLASHES": _ALL_STEPS,
}


def enforcement_of(
    info: ServiceInfo, groups: Sequence[PolicyGroup], mesh: MeshFacts, *, needs_caller: bool
) -> Enforcement:
    """Return the fields that follow from the policies in *groups* and from the mesh's settings."""
    config, name = mesh.config, mesh.config.path_normalization.normalization
    steps = _NORMALIZATIONS.get(str(name))
    reads = union_of(group.reads for group in groups) | (RequestPart.CALLER if needs_caller else 0)
    local = [policy for group in groups for policy in group.local_only]
    # Any other policy may work together with the rest, as two ALLOWs do.
    reads_locally = union_of(policy.reads if policy.is_custom else reads for policy in local)

    def with_steps(parts: int) -> int:
        """Add the normalizations that we do not make ourselves: they change a path, too."""
        return int(parts | _ALL_STEPS & ~(steps or RequestPart(0)) if parts & RequestPart.PATH else parts)

    aliases = set(config.trust_domain_aliases) - {mesh.identity_domain}
    every = (
        name if steps is None else int(steps),
        sorted({*aliases, mesh.identity_domain}) if aliases else "",
        config.default_config.text,
    )
    needed = reads & RequestPart.PATH, any(g.by_caller for g in groups), reads & RequestPart.PROXY_HEADERS
    settings = tuple(each if is_needed else "" for each, is_needed in zip(every, needed, strict=True))
    changes = RequestPart.CALLER | RequestPart.PROXY_HEADERS | (RequestPart.PATH if steps is None else steps)
    ports = sorted(info.protocols) if any(group.by_http for group in groups) else ()
    return Enforcement(
        settings=hash_of(settings),
        all_settings=hash_of(every) if groups else 0,
        http_ports=tuple(number for number, protocol in ports if protocol in _HTTP),
        tcp_ports=tuple(number for number, protocol in ports if protocol not in _HTTP),
        local_only=bool(local),
        changes=union_of((changes, *(group.changes for group in groups))),
        reads=with_steps(reads),
        reads_locally=with_steps(reads_locally),
    )


def rule_sets(names: Sequence[Sequence[PolicyGroup]], domain: str) -> tuple[WaypointRuleSet, ...]:
    """Return the rules of the groups for each of a service's *names*, or nothing if they are too many."""
    sets = []
    for groups in names:
        if sum(len(each.refusals) + len(each.admissions) for each in groups) > COMPARED_RULES.value:
            hit(COMPARED_RULES)
            return ()
        refusals, admissions, others = (
            tuple(sorted(frozenset[int]().union(*parts)))
            for parts in (
                [g.refusals for g in groups],
                [g.admissions for g in groups],
                [g.others for g in groups],
            )
        )
        sets.append(WaypointRuleSet(refusals, admissions, hash_of(others, domain)))
    return shared(tuple(dict.fromkeys(sets))) if any(names) else ()
