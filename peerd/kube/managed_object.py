"""A state machine for one object that the writer keeps in the requested state.

The state machine has no clock, queue or network access of its own.

Each method handles one event. Most return the `WriterStep` that the writer must take next:

    request   a part of peerd requests a state      WRITE; DONE if the object has that state;
                                                    FORGET if it is absent and should be absent
    observe   a watch reports the object            WRITE if it differs; DONE; CHECK_LATER if the report
                                                    may be older than the last write
    check     no new report came before `check_at`  WRITE; DONE
    read      the writer read it before a write     DONE if no write is needed
    written   the API server accepted a write       DONE, unless a different state was requested meanwhile
    deleted   the API server accepted a deletion    FORGET, unless a new state was requested meanwhile
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any

import msgspec

from peerd.kube.drift import drift, removal_patch
from peerd.kube.objects import LiveObject, Ref, live_object
from peerd.kube.priorities import USUAL_PRIORITY, Urgency, WritePriority
from peerd.kube.resources import DEPLOYMENT
from peerd.model.generated import GENERATED_VALUE
from peerd.model.keys import GENERATED_LABEL
from peerd.model.record import Record

_ECHO_SECONDS = 30.0  # how long a watch may take to report a write of peerd
# Like _ECHO_SECONDS, for a watch that keeps no versions. With such a watch, a late event looks like an edit.
_BLIND_ECHO_SECONDS = 5.0
_FIRST_REPLICAS = 2  # a new Deployment has this many replicas until its autoscaler sets the number

encode = msgspec.json.Encoder(order="deterministic").encode
"""Encode a manifest deterministically, so that it can be stored and compared as bytes."""


class WriterStep(Enum):
    """The writer's next action for an object."""

    NOTHING = auto()
    WRITE = auto()  # queue a write
    DONE = auto()  # the object is as requested: drop a queued write
    CHECK_LATER = auto()  # call `check` at `check_at`
    FORGET = auto()  # the object does not exist and is not wanted


class _LastWrite(Record, frozen=True):
    """A record of peerd's last write, kept until a watch reports that write.

    `late_event` is set if the watch reports a different state in the meantime.
    """

    version: str
    expires: float  # monotonic
    late_event: tuple[LiveObject | None, float] | None = None
    """A state that may be older than the write, and the time after which that state counts as current."""


class _ServerForm(Record, frozen=True):
    """The changes that the API server made to a stored manifest: normalised values and added fields."""

    manifest: bytes = b""
    fields: bytes = b""  # the fields of the manifest, as the server has them
    added: bytes = b""  # a patch that would remove the fields that the server added


@dataclass(slots=True, eq=False)
class ManagedObject:
    """The requested state, the live state, and the last write of one object. Times are monotonic."""

    ref: Ref
    _owns: Callable[[str], bool]  # tells whether peerd is the only writer of a given condition type
    requested: bool = False  # whether a part of peerd has requested a state
    manifest: bytes | None = None  # the requested state; None if the object must not exist
    order: int = 0  # objects with a lower order are written first and deleted last
    priority: WritePriority = USUAL_PRIORITY
    closing: Mapping[str, Any] | None = None  # see `Writer.close_if_refused`
    exact: bool = True  # whether to remove fields that other programs add
    live: LiveObject | None = None
    is_read: bool = False  # whether `live` is up to date; if not, read the object before a write
    _synced: bytes | None = None  # the manifest that `live` matches
    _last_write: _LastWrite | None = None
    _server_form: _ServerForm = field(default_factory=_ServerForm)
    # Labels that peerd may have applied, and no longer wants. An apply removes those that are ours.
    _old_labels: tuple[str, ...] = ()
    edits: tuple[str, ...] = ()  # fields that someone else changed, to be reported after the write
    failures: int = 0  # failed writes in a row
    problem: str = ""  # the reported reason of the last failure

    # -- what happened -----------------------------------------------------------------------------------

    def request(self, manifest: bytes | None, *, order: int, exact: bool) -> WriterStep:
        """Request the state *manifest*. None means that the object must not exist."""
        if self.requested and manifest == self.manifest:
            return WriterStep.NOTHING
        if manifest is not None and exact and not self.ref.subresource:
            before = msgspec.json.decode(self.manifest or b"{}")
            labels = {
                *self._old_labels,
                *_labels({} if self.live is None else self.live.tree),
                *_labels(before),
            }
            self._old_labels = tuple(sorted(labels.difference(_labels(msgspec.json.decode(manifest)))))
        self.requested, self.manifest, self.order = True, manifest, order
        self.exact = exact and not self.ref.subresource
        self.failures, self.edits = 0, ()
        if manifest is None and self.is_read and self.live is None:
            return WriterStep.FORGET
        if self.ref.subresource and self.live is None:
            self.is_read = False  # the object may exist again, and no watch has reported it yet
        if manifest is not None and (manifest == self._synced or self._matches(self.live)):
            return self.sync(manifest)
        return WriterStep.WRITE

    def observe(self, live: LiveObject | None, now: float) -> WriterStep:
        """Receive the state that a watch reports. None means that the object does not exist."""
        last = self._last_write
        if last is not None:
            version = "" if live is None else live.resource_version
            if self._matches(live):
                reported = version in {"", last.version}
                self._last_write = None if reported else _LastWrite(last.version, last.expires)
            elif version != last.version and (until := _late_until(last, version)) > now:
                self._last_write = _LastWrite(last.version, last.expires, (live, until))
                return WriterStep.CHECK_LATER
            else:
                self._last_write = None
        return self._take(live)

    @property
    def check_at(self) -> float | None:
        """When to call `check`, or None if no call is needed."""
        last = self._last_write
        return None if last is None else last.expires if last.late_event is None else last.late_event[1]

    def check(self, now: float) -> WriterStep:
        """Stop waiting for a watch to report the last write, if `check_at` has passed."""
        last = self._last_write
        if last is None or self.check_at is None or now < self.check_at:
            return WriterStep.NOTHING
        self._last_write = None
        if last.late_event is not None:
            return self._take(last.late_event[0])
        self.is_read = False  # the object may have been deleted between two watches
        return WriterStep.WRITE

    def read(self, live: LiveObject | None) -> WriterStep:
        matches = self._compare(live)
        return self.sync(self.manifest) if matches else WriterStep.NOTHING

    def written(
        self, manifest: bytes, sent: Mapping[str, Any], answer: Mapping[str, Any], now: float
    ) -> WriterStep:
        """Receive the *answer* to a write. *sent* is *manifest* with transition times and replicas added."""
        reported = "" if self.live is None else self.live.resource_version
        self.live, self.is_read, self.edits = live_object(answer), True, ()
        version = self.live.resource_version
        if manifest == self.manifest:
            self._old_labels = ()
        # The watch may report the write before the answer arrives.
        self._last_write = None if version == reported else _LastWrite(version, now + _ECHO_SECONDS)
        if drift(answer, sent, exact=self.exact, owns=self._owns):
            fields = _select(answer, self.decode(manifest, answer))
            self._server_form = _ServerForm(manifest, encode(fields), encode(removal_patch(answer, sent)))
        return self.sync(manifest)

    def deleted(self) -> WriterStep:
        if self.manifest is None:
            return WriterStep.FORGET
        self.live, self.is_read = None, False
        return WriterStep.NOTHING

    # -- what to write -----------------------------------------------------------------------------------

    @property
    def is_synced(self) -> bool:
        return self.manifest is not None and self._synced == self.manifest

    @property
    def is_immediate(self) -> bool:
        return self.priority.urgency is Urgency.IMMEDIATE

    @property
    def is_rate_limited(self) -> bool:
        """Whether the object's rate limit applies. It always does while another program undoes our writes."""
        return bool(self.edits) or not self.priority.removes

    def decode(self, manifest: bytes, live: Mapping[str, Any] | None) -> dict[str, Any]:
        """Decode *manifest* into the form in which the writer applies it to the object *live*.

        If a Deployment's manifest has no `replicas`, an autoscaler sets that field, so copy its value from
        *live*. The field cannot simply be left out: if peerd applied it earlier, the API server would reset
        it to 1. Also copy the version of *live*, so that the API server refuses the write if the copied value
        is outdated.
        """
        desired: dict[str, Any] = msgspec.json.decode(manifest)
        spec = desired.get("spec")
        if self.ref.resource is not DEPLOYMENT or not isinstance(spec, dict) or "replicas" in spec:
            return desired
        if live is None:
            spec["replicas"] = _FIRST_REPLICAS
        elif (replicas := (live.get("spec") or {}).get("replicas")) is not None:
            spec["replicas"] = replicas
            desired["metadata"]["resourceVersion"] = live["metadata"].get("resourceVersion", "")
        return desired

    def drift(self, live: Mapping[str, Any], manifest: bytes) -> tuple[str, ...]:
        """Return the fields in which *live* differs from *manifest*. Ignore the API server's own changes."""
        desired = self.decode(manifest, live)
        fields = drift(live, desired, exact=self.exact, owns=self._owns)
        if old := [f"metadata.labels[{label}]" for label in self._old_labels if label in _labels(live)]:
            return (*fields, *old)
        form = self._server_form
        if not fields or (form.manifest, form.fields) != (manifest, encode(_select(live, desired))):
            return fields
        return fields if self.exact and not self.is_server_form(removal_patch(live, desired)) else ()

    def is_server_form(self, removal: Mapping[str, Any]) -> bool:
        """Return whether the patch *removal* removes exactly the fields that the server itself added."""
        return encode(removal) == self._server_form.added

    # -- comparing ---------------------------------------------------------------------------------------

    def _matches(self, live: LiveObject | None) -> bool:
        if live is None or self.manifest is None or not (self.ref.subresource or live.generated):
            return False
        return not self.drift(live.tree, self.manifest)

    def _take(self, live: LiveObject | None) -> WriterStep:
        if not self.requested:
            self.live, self.is_read = live, True
            return WriterStep.FORGET if live is None else WriterStep.NOTHING
        if self._compare(live):
            return self.sync(self.manifest)
        if self.manifest is None and live is None and self.ref.subresource:
            return WriterStep.FORGET
        # If the object was deleted, someone else may have reused its name. So read before the write.
        self.is_read = live is not None or (self.manifest is not None and bool(self.ref.subresource))
        return WriterStep.WRITE

    def _compare(self, live: LiveObject | None) -> bool:
        """Store *live*, record edits by others, and return whether *live* matches the requested state."""
        was_synced, previous = self._synced == self.manifest, self.live
        self.live, self.is_read, self._synced = live, True, None
        if self.manifest is None:
            return False
        if live is None:
            if was_synced and previous is not None and not self.ref.subresource:
                self.edits = ("deleted",)
            return False
        fields = self.drift(live.tree, self.manifest)
        if not fields and (self.ref.subresource or live.generated):
            return True
        if self.edits or (was_synced and previous is not None and previous.uid == live.uid):
            self.edits = fields
        return False

    def sync(self, manifest: bytes | None) -> WriterStep:
        self._synced = manifest
        if self.live is not None and self.exact and not self.ref.subresource:
            # Drop the tree to save memory. peerd owns the whole object, so the manifest has the same data.
            labels = {GENERATED_LABEL: GENERATED_VALUE} if self.live.generated else {}
            tree = {"metadata": {"labels": labels}}
            self.live = LiveObject(self.live.uid, self.live.resource_version, tree)
        if manifest != self.manifest:
            return WriterStep.NOTHING
        self.problem, self.failures, self.edits = "", 0, ()
        return WriterStep.DONE


def _labels(tree: Mapping[str, Any]) -> Mapping[str, str]:
    return (tree.get("metadata") or {}).get("labels") or {}


def _late_until(last: _LastWrite, version: str) -> float:
    """Return the time until which an event with *version* counts as late; 0 if the event is not late.

    A late event is one that is older than the last write.
    """
    if version.isdigit() and last.version.isdigit() and int(version) >= int(last.version):
        return 0.0
    return last.expires if version else last.expires - _ECHO_SECONDS + _BLIND_ECHO_SECONDS


def _select(tree: Any, desired: Any) -> Any:
    if isinstance(desired, Mapping) and isinstance(tree, Mapping):
        return {key: _select(tree.get(key), value) for key, value in desired.items()}
    return tree
