"""What has become of each pinned CA, in the form that replicas and commands share."""

import math
from collections.abc import Mapping

import msgspec

from peerd.limits import SUCCESSION_TERMS
from peerd.model.audience import KnownCluster
from peerd.model.record import Record

CALLER = "caller "  # before the id of a remembered caller, in the key of its record
UNCONFIRMED_SECONDS = 25 * 3600  # a peer dials again within a day, when its certificate ends
_EXTENSION_SECONDS = 600  # so that not every dial causes a write


class Followed(Record, frozen=True):
    """What has become of a pinned CA. Each CA is the SHA-256 (hex) of its public key."""

    current: str
    former: dict[str, int] = {}  # until when each counts, in Unix seconds
    made: int = 0  # of the proof; for a link without a pin, how often its address has shown another CA
    unconfirmed: dict[str, int] = {}  # like `former`: successors that may belong to a copy of the cluster
    resets: int = 0  # how often the operator has pinned this CA again
    ended: tuple[str, ...] = ()  # the CAs that counted until then

    def accepted(self, now: float) -> tuple[str, ...]:
        others = {ca for ca, until in (*self.former.items(), *self.unconfirmed.items()) if until > now}
        return self.current, *sorted(others - {self.current})

    def moved(self, current: str, former: Mapping[str, int], made: int, now: float) -> Followed:
        ends = {ca: until for ca, until in {**self.former, **former}.items() if until > now and ca != current}
        return Followed(current, _latest(ends), made, resets=self.resets)

    def answered(self, issuer: str, now: float) -> Followed:
        """Take the CA at the address of a link without a pin. One that never answered there ends at once."""
        former = {self.current: int(now) + UNCONFIRMED_SECONDS} if self.made else {}
        return self.moved(issuer, former, self.made + 1, now).with_unconfirmed(self.unconfirmed)

    def next_end(self, now: float) -> float:
        """Return when `accepted` changes next."""
        ends = (*self.former.values(), *self.unconfirmed.values())
        return min((until for until in ends if until > now), default=math.inf)

    def offered(self, successor: str, former: Mapping[str, int], now: float) -> Followed:
        """Accept *successor* and the CAs before it for a while, next to the current one."""
        end = int(now) + UNCONFIRMED_SECONDS
        if self.unconfirmed.get(successor, 0) > end - _EXTENSION_SECONDS:
            return self
        between = {ca: min(until, end) for ca, until in former.items() if ca != self.current}
        return self.with_unconfirmed(between | {successor: end})

    def pinned_again(self, issuer: str) -> Followed:
        others = dict.fromkeys((*self.ended, *self.former, *self.unconfirmed, self.current))
        ended = tuple(ca for ca in others if ca != issuer)[-SUCCESSION_TERMS.value :]
        return Followed(issuer, resets=self.resets + 1, ended=ended)

    def merged(self, other: Followed) -> Followed:
        """Return the newer record. What the operator has done counts more than any proof."""
        ours, theirs = (self.resets, self.made), (other.resets, other.made)
        if ours == theirs:
            return self.with_unconfirmed(other.unconfirmed)
        return self if ours > theirs else other

    def with_unconfirmed(self, more: Mapping[str, int]) -> Followed:
        later = {ca: until for ca, until in more.items() if until > self.unconfirmed.get(ca, 0)}
        return msgspec.structs.replace(self, unconfirmed=_latest(self.unconfirmed | later)) if later else self


Records = dict[KnownCluster, Followed]


def _latest(ends: Mapping[str, int]) -> dict[str, int]:
    return {ca: ends[ca] for ca in sorted(ends, key=lambda ca: (ends[ca], ca))[-SUCCESSION_TERMS.value :]}


def first_record(records: Records, pin: KnownCluster) -> Followed | None:
    """Return the CAs that a new pin takes over: those that its cluster had proved while it had no pin."""
    record = Followed(pin.issuer)
    for key, learned in records.items():
        if learned.current == pin.issuer and (not key.issuer or key.cluster == CALLER + pin.cluster):
            record = record.with_unconfirmed(learned.unconfirmed)
    return record if record.unconfirmed else None


def merge_records(first: Records, second: Records) -> Records:
    return first | {pin: first[pin].merged(new) if pin in first else new for pin, new in second.items()}


def write_records(records: Records) -> bytes:
    return msgspec.json.encode(sorted(records.items()))


def read_records(text: bytes) -> Records:
    try:
        return dict(msgspec.json.decode(text, type=list[tuple[KnownCluster, Followed]]))
    except msgspec.DecodeError, UnicodeDecodeError:
        return {}  # the peers prove it again
