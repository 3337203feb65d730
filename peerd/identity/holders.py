"""Tracks who got certificates from this replica, so that peerd can find those issued before a rotation."""

import asyncio

from peerd.identity.certificate_signer import MAX_TTL, MAX_TTL_FOR_OTHERS
from peerd.limits import CERTIFICATES_NOTED, hit
from peerd.model.identity import Caller
from peerd.model.record import Record

_HOUR = 3600


class Outdated(Record, frozen=True):
    """A program that holds certificates from before a rotation.

    The record has the number of these certificates, and the time when the last one expires.

    `holder` is `<namespace>/<Pod>`, or `<namespace>/<account>` without a Pod. The holder is a ztunnel, a
    gateway or a program that requests its own certificate.
    """

    holder: str
    certificates: int
    until: float  # Unix seconds
    pod: bool = False  # whether `holder` names a Pod


class Longest(Record, frozen=True):
    """The longest lifetime and the latest expiry time of the certificates that last longer than a day."""

    seconds: int = 0
    until: int = 0  # Unix seconds


class Holders:
    """The last certificate that this replica issued for each holder and identity.

    `longest` survives restarts (long_lived.py). The event `extended` is set when this replica changes
    `longest`. `complete` is false until this process has read the stored value of `longest`.
    """

    def __init__(self) -> None:
        # When each certificate was issued and when it expires. The outer key is the holder: its name, and
        # whether it is a Pod. The inner key is a hash of the identity.
        self._ends: dict[tuple[str, bool], dict[int, tuple[float, float]]] = {}
        self._count = 0
        self.longest = Longest()
        self.extended = asyncio.Event()
        self.complete = True

    def note(self, caller: Caller, identity: str, now: float, seconds: float) -> None:
        """Record a new certificate, which replaces the holder's last one for the same identity."""
        noted = self.longest
        if seconds > MAX_TTL_FOR_OTHERS and (seconds > noted.seconds or now + seconds > noted.until):
            # Add an hour, so that `longest` does not change with every long-lived certificate.
            self.extend(Longest(int(seconds), int(now + seconds + _HOUR)))
            self.extended.set()
        if self._count >= CERTIFICATES_NOTED.value:
            self._forget_expired(now)
            if self._count >= CERTIFICATES_NOTED.value:
                hit(CERTIFICATES_NOTED)
                return
        own = caller.identity
        name = caller.pod_name or ("" if own is None else own.service_account)
        holder = f"{'' if own is None else own.namespace}/{name}", bool(caller.pod_name)
        held = self._ends.setdefault(holder, {})
        key = hash(identity)  # the identity itself would need several times as much memory as its hash
        self._count += key not in held
        held[key] = now, now + seconds

    def extend(self, longest: Longest) -> None:
        """Merge the record *longest* with our own record.

        If one of the two records expired before the other was made, the expired record is ignored.
        """
        earlier, later = sorted((self.longest, longest), key=lambda each: each.until)
        began = later.until - later.seconds - _HOUR
        seconds = max(earlier.seconds, later.seconds) if earlier.until > began else later.seconds
        self.longest = Longest(seconds, later.until)

    def lifetime(self, now: float) -> float:
        """Return how long a certificate may be in use: a day, unless a longer-lived certificate may exist."""
        if not self.complete:
            return float(MAX_TTL)
        return float(self.longest.seconds if self.longest.until > now else MAX_TTL_FOR_OTHERS)

    def older(self, than: float, now: float) -> tuple[Outdated, ...]:
        """Return the holders of valid certificates that were issued before the time *than*.

        The holder with the most such certificates comes first.
        """
        outdated = []
        for (holder, is_pod), held in self._ends.items():
            ends = [end for issued, end in held.values() if issued < than and end > now]
            if ends:
                outdated.append(Outdated(holder, len(ends), max(ends), is_pod))
        return tuple(sorted(outdated, key=lambda each: (-each.certificates, each.holder)))

    def _forget_expired(self, now: float) -> None:
        for holder, held in list(self._ends.items()):
            self._ends[holder] = {key: each for key, each in held.items() if each[1] > now}
            if not self._ends[holder]:
                del self._ends[holder]
        self._count = sum(map(len, self._ends.values()))
