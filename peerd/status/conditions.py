"""Conditions of any object, and how they are written into `status.conditions`."""

from collections.abc import Iterable
from typing import Any

from peerd.limits import PROBLEM_CHARACTERS, STATUS_MESSAGE_CHARACTERS, Limit, hit
from peerd.model import routing
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.record import Record

# Types of conditions on Gateways; the last three types appear only on links.
ACCEPTED = "Accepted"
PROGRAMMED = "Programmed"
CONNECTED = "gloo.solo.io/PeerConnected"
SUCCEEDED = "gloo.solo.io/PeeringSucceeded"
DATA_PLANE = routing.DATA_PLANE

PROBLEM = "peering.peerd.io/Problem"
"""This condition is True while some part of the object is not served as intended. Otherwise it is absent."""


class Condition(Record, frozen=True):
    """`status` is `True`, `False` or `Unknown`. `reason` is one CamelCase word. `message` is for people."""

    type: str
    status: str
    reason: str
    message: str = ""


def true(type_: str, reason: str, message: str = "") -> Condition:
    return Condition(type_, "True", reason, message)


def false(type_: str, reason: str, message: str = "") -> Condition:
    return Condition(type_, "False", reason, message)


def problem(diagnostics: Iterable[Diagnostic]) -> tuple[Condition, ...]:
    ordered = sorted(diagnostics, key=lambda each: (each.severity is not Level.ERROR, each))
    if not ordered:
        return ()
    reason = "NotServed" if ordered[0].severity is Level.ERROR else "NotAsMeant"
    text = " | ".join(f"{each.field}: {each.status_text}" for each in ordered)
    return (true(PROBLEM, reason, text),)


def shorten(message: str, limit: Limit = STATUS_MESSAGE_CHARACTERS) -> str:
    if len(message) <= limit.value:
        return message
    hit(limit)
    return message[: limit.value - 1] + "…"


def conditions_tree(conditions: Iterable[Condition], generation: int) -> list[dict[str, Any]]:
    """Return the new `status.conditions`, sorted by type. The writer adds `lastTransitionTime`.

    *generation* is 0 if objects of this kind have no `metadata.generation`.
    """
    observed = {"observedGeneration": generation} if generation else {}
    return [
        {
            "type": condition.type,
            "status": condition.status,
            "reason": condition.reason,
            "message": shorten(
                condition.message,
                PROBLEM_CHARACTERS if condition.type == PROBLEM else STATUS_MESSAGE_CHARACTERS,
            ),
            **observed,
        }
        for condition in sorted(conditions, key=lambda condition: condition.type)
    ]
