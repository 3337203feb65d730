"""Traffic totals, which travel in the answers to heartbeats (api/peering/v1/README.md, §6.1).

A flow names only its other end, so a cluster cannot report a pair that it is no part of.
"""

import math

from google.protobuf.message import DecodeError

from peerd.api.peering.v1 import peering_pb2 as pb
from peerd.limits import SHARED_FLOWS, SHARED_TRAFFIC_BYTES, SHARED_TRAFFIC_PAUSE_S, hit
from peerd.model import forms
from peerd.model.traffic import EncodedTotals, Pair, Totals

_COUNTS = ("opened", "failed", "requested", "answered")
_LARGEST = (1 << 53) - 1  # readers of JSON lose digits above this
_LONGEST = 3600  # seconds that totals may claim to cover
_SENT_PER_SECOND = 10  # to all peers together


def encode_totals(cluster: str, totals: Totals) -> bytes:
    """Encode the totals of *cluster*. Failing pairs come first, then large ones. Idle pairs are left out."""
    pairs = [pair for pair in totals.pairs if not pair.is_idle]
    pairs.sort(key=lambda pair: (round(pair.failing, 1), pair.size), reverse=True)
    flows = [_flow(cluster, pair) for pair in pairs[: SHARED_FLOWS.value]]
    message = pb.Traffic(
        seconds=totals.seconds, partial=totals.partial, flows=flows, more=len(pairs) - len(flows)
    )
    return message.SerializeToString()


def _flow(cluster: str, pair: Pair) -> pb.Flow:
    inbound = pair.destination == cluster
    flow = pb.Flow(cluster=pair.source if inbound else pair.destination, inbound=inbound)
    for name in _COUNTS:
        if (count := getattr(pair, name)) is not None and count <= _LARGEST:
            setattr(flow, name, count)
    return flow


def decode_totals(cluster: str, payload: bytes, most: int = SHARED_FLOWS.value) -> Totals:
    """Return at most *most* pairs of the peer *cluster*. An unreadable payload has no numbers."""
    try:
        message = pb.Traffic.FromString(payload)
    except DecodeError:
        return Totals()
    if not 0 < message.seconds <= _LONGEST:
        return Totals()
    pairs: dict[tuple[str, bool], Pair] = {}
    for flow in message.flows[: min(most, SHARED_FLOWS.value)]:
        if flow.cluster != cluster and forms.fits(forms.CLUSTER_ID, flow.cluster):
            pairs.setdefault((flow.cluster, flow.inbound), _pair(cluster, flow))
    more = message.more + len(message.flows) - len(pairs)
    return Totals(message.seconds, tuple(pairs.values()), message.partial, more)


def _pair(cluster: str, flow: pb.Flow) -> Pair:
    opened, failed, requested, answered = (
        count if flow.HasField(name) and (count := getattr(flow, name)) <= _LARGEST else None
        for name in _COUNTS
    )
    ends = (flow.cluster, cluster, "destination") if flow.inbound else (cluster, flow.cluster, "source")
    return Pair(*ends, opened, failed, requested, answered)


class TotalsSender:
    """Decides which answers of one heartbeat stream carry our totals."""

    def __init__(self) -> None:
        self._sent: EncodedTotals | None = None
        self._sent_at = -math.inf

    def addition(self, totals: EncodedTotals | None, now: float, peers: int) -> bytes:
        """Return what to append to a Heartbeat. The more *peers* are served, the rarer each gets totals."""
        pause = min(peers / _SENT_PER_SECOND, SHARED_TRAFFIC_PAUSE_S.value)
        if totals is None or totals is self._sent or 0 <= now - self._sent_at < pause:
            return b""
        self._sent, self._sent_at = totals, now
        age = min(max(0, round(now - totals.at)), (1 << 32) - 1)
        return pb.Heartbeat(traffic=totals.payload, traffic_age=age).SerializeToString()


def totals_in(answer: bytes, now: float) -> EncodedTotals | None:
    """Return the totals in a valid Heartbeat, if it has any. Only status pages decode them."""
    message = pb.Heartbeat.FromString(answer)
    if not message.HasField("traffic"):
        return None
    if len(message.traffic) > SHARED_TRAFFIC_BYTES.value:
        hit(SHARED_TRAFFIC_BYTES)
        return EncodedTotals(b"", now)
    return EncodedTotals(message.traffic, now - message.traffic_age)
