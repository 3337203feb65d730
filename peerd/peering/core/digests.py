"""Encodes and decodes the digests of a service's policies (api/peering/v1, section 8.6)."""

from collections.abc import Sequence

from msgspec.structs import asdict

from peerd.api.peering.v1 import peering_pb2 as pb
from peerd.limits import COMPARED_LABELS, COMPARED_RULES, COMPARED_SELECTORS, hit
from peerd.model.differences import NO_POLICY, Aspect, Digest, PodRules, PolicyDigests, SelectorDigest
from peerd.model.protection import WaypointRuleSet
from peerd.model.record import shared

DIGEST_SCHEME = 1
"""How peerd/derive/differences makes digests. Those of another scheme cannot be compared with ours."""


def encode_digests(digests: PolicyDigests) -> pb.Policies:
    return pb.Policies(
        scheme=DIGEST_SCHEME,
        authorization=_encode(digests.authorization),
        authentication=_encode(digests.authentication),
        selectors=[
            pb.SelectorDigest(
                labels=each.labels,
                authorization=_encode(each.authorization),
                authentication=None if each.authentication is None else _message(each.authentication),
                within=each.within,
            )
            for each in digests.selectors
        ],
        unlisted=_encode(digests.unlisted),
        at_waypoint=_encode(digests.at_waypoint),
        in_namespace=digests.in_namespace,
        may_differ=digests.may_differ,
        pods=None if digests.pods is None else pb.PodRules(**asdict(digests.pods)),
    )


def decode_digests(message: pb.Policies) -> PolicyDigests | None:
    """Return None if they cannot be used. That is no reason to refuse the service."""
    if message.scheme != DIGEST_SCHEME:
        return None
    if len(message.selectors) > COMPARED_SELECTORS.value:
        hit(COMPARED_SELECTORS)
        return None
    if any(len(each.labels) > COMPARED_LABELS.value for each in message.selectors):
        hit(COMPARED_LABELS)
        return None
    digests = PolicyDigests(
        authorization=_decode(message.authorization),
        authentication=_decode(message.authentication),
        selectors=tuple(map(_decode_selector, message.selectors)),
        unlisted=_decode(message.unlisted),
        at_waypoint=_decode(message.at_waypoint),
        in_namespace=message.in_namespace,
        may_differ=tuple(sorted(each for each in Aspect if each in message.may_differ)),
        pods=_decode_pods(message.pods) if message.HasField("pods") else None,
    )
    return shared(digests)


def decode_rule_sets(messages: Sequence[pb.WaypointRuleSet]) -> tuple[WaypointRuleSet, ...]:
    """Return nothing if they are too large. The waypoint then counts only if its policies equal ours."""
    if len(messages) > 2 or any(
        len(to.refusals) + len(to.admissions) > COMPARED_RULES.value for to in messages
    ):
        hit(COMPARED_RULES)
        return ()
    return shared(
        tuple(WaypointRuleSet(tuple(to.refusals), tuple(to.admissions), to.others) for to in messages)
    )


def _decode_pods(message: pb.PodRules) -> PodRules:
    most = COMPARED_RULES.value
    on_all, on_some, on_none = (tuple(to[:most]) for to in (message.on_all, message.on_some, message.on_none))
    return shared(PodRules(on_all, on_some, on_none, message.is_isolated))


def _decode_selector(message: pb.SelectorDigest) -> SelectorDigest:
    modes = _decode(message.authentication) if message.HasField("authentication") else None
    return shared(
        SelectorDigest(tuple(message.labels), _decode(message.authorization), modes, message.within)
    )


def _encode(digest: Digest) -> pb.Digest | None:
    return None if digest == NO_POLICY else _message(digest)


def _message(digest: Digest) -> pb.Digest:
    return pb.Digest(written=digest.written, meant=digest.meant)


def _decode(message: pb.Digest) -> Digest:
    return Digest(message.written, message.meant) if message.written or message.meant else NO_POLICY
