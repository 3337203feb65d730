"""Decodes the outline of a peer's routes (peerd/model/route_outline.py)."""

from peerd.api.peering.v1 import peering_pb2 as pb
from peerd.limits import OUTLINE_RULES, hit
from peerd.model.route_outline import OutlineRule, RouteOutline


def decode_outline(told: pb.RouteOutline) -> RouteOutline | None:
    """Return None for an outline that is too large to compare. The routes must then be equal."""
    rules = (
        OutlineRule(
            table=rule.table,
            port=rule.port,
            conditions=tuple(rule.conditions),
            scope=rule.scope,
            effect=rule.effect,
            backends=tuple(rule.backends),
            to_service=rule.to_service,
            stays=rule.stays,
            own_weights=rule.own_weights,
        )
        for rule in told.rules[: OUTLINE_RULES.value + 1]
    )
    outline = RouteOutline(tuple(rules), told.settings, told.applied_settings, told.applied_rules)
    if outline.is_too_large:
        hit(OUTLINE_RULES)
        return None
    return outline
