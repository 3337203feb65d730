"""Lets the replicas agree on their probes: a path is dead only if none of them reaches it (`--mode=addon`).

istiod reads any one replica, and perhaps another writes the status. So a replica lists the paths that it
misses, and another one confirms those that answer it afterwards. A confirmed path counts as good.

A replica acts on a failure before it asks, because a fail-over must not need the API server. So if only its
own probes are lost, calls leave for a few seconds. Only the asking replica repeats itself, and only while it
relies on a confirmation: a real outage, or a note of a replica that has ended, causes no further write.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import islice

from peerd.limits import COMPARED_PATHS, hit
from peerd.model.kube.meta import ObjectKey
from peerd.model.routing import Health, ProbeNote
from peerd.probes.checks import Checks
from peerd.probes.gateway_checks import GatewayChecks
from peerd.probes.prober import Prober

# All in seconds.
_MARGIN = 2.0  # replicas notice the same fault, or its end, up to this much apart
_ASK_AGAIN = 60.0
VALID_SECONDS = 75.0
"""A confirmation counts for this long after its question, because its replica may have ended since."""


@dataclass(slots=True)
class _Question:
    first_at: float
    latest_at: float
    health: Health
    has_relapsed: bool = False


class ReplicaAgreement:
    """Compares the results of *prober* with the notes of the other replicas. A path is `<link> <name>`."""

    def __init__(self, prober: Prober, replica: str) -> None:
        self._prober = prober
        self._replica = replica
        self._changed: dict[ObjectKey, None] = {}
        self._missed: dict[ObjectKey, dict[str, Health]] = {}
        self._questions: dict[str, _Question] = {}
        self._confirmed: set[str] = set()
        self._seen_at: dict[tuple[str, float], float] = {}  # of each question of another replica
        self._answers: dict[str, float] = {}

    def note_change(self, link: ObjectKey) -> None:
        """Record that our own results for a link may have changed."""
        if self._prober.results(link).is_empty:
            self._changed.pop(link, None)
            self._missed.pop(link, None)
        else:
            self._changed[link] = None

    def exchange(self, notes: Mapping[str, ProbeNote], now: float) -> ProbeNote:
        """Apply the *notes* of the other replicas, and return ours. *now* is monotonic."""
        self._ask(now)
        self._apply(notes, now)
        self._answer(notes, now)
        return ProbeNote({path: asked.latest_at for path, asked in self._questions.items()}, self._answers)

    def _ask(self, now: float) -> None:
        """Keep one question for each path that is not good. It stays the same while the path flaps."""
        for link in self._changed:
            self._missed[link] = dict(islice(self._prober.results(link).missed(), COMPARED_PATHS.value + 1))
        self._changed = {}
        self._missed = {link: paths for link, paths in self._missed.items() if paths}
        # Links take turns, so the many services of one peer cannot displace the gateway of another.
        paths = sorted(
            (turn, f"{link} {name}", health)
            for link, missed in self._missed.items()
            for turn, (name, health) in enumerate(missed.items())
        )
        if len(paths) > COMPARED_PATHS.value:
            hit(COMPARED_PATHS)
        before, self._questions = self._questions, {}
        for _, path, health in paths[: COMPARED_PATHS.value]:
            asked = before.get(path) or _Question(now, now, health)
            if health > asked.health and path in self._confirmed and not asked.has_relapsed:
                # This may be a real fault. If it is disproved too, our own probes are unreliable.
                asked = _Question(now, now, health, has_relapsed=True)
            asked.health = health
            self._questions[path] = asked

    def _apply(self, notes: Mapping[str, ProbeNote], now: float) -> None:
        """Tell the prober which paths the others confirm, and repeat the questions whose answers grow old."""
        before, self._confirmed = self._confirmed, set()
        answered, helpers = [], {}
        for path, asked in self._questions.items():
            for replica, note in notes.items():
                answer = note.reached.get(f"{self._replica} {path}")
                if answer == asked.latest_at:
                    answered.append(asked)
                if answer is not None and answer >= max(asked.first_at, now - VALID_SECONDS):
                    self._confirmed.add(path)
                    helpers[replica] = note
        if any(now - asked.latest_at >= _ASK_AGAIN for asked in answered):
            for asked in answered:
                asked.latest_at = now
        missed = [set(note.missed) for note in helpers.values()]
        confirmed, missed_by_all = _by_link(self._confirmed), _by_link(set.intersection(*missed or [set()]))
        for link in sorted(_by_link(before | self._confirmed)):
            self._prober.rely_on_replicas(link, confirmed.get(link, set()), missed_by_all.get(link, set()))

    def _answer(self, notes: Mapping[str, ProbeNote], now: float) -> None:
        """Confirm the paths that have answered us since we saw the question, while they stay good."""
        seen_at, answers = {}, {}
        for replica, note in notes.items():
            for path, asked_at in islice(note.missed.items(), COMPARED_PATHS.value):
                key, (link, name) = f"{replica} {path}", _split(path)
                seen = seen_at[key, asked_at] = self._seen_at.get((key, asked_at), now)
                checks = self._prober.results(link).checks_of(name)
                if checks is not None and checks.health is Health.GOOD:
                    has_answered = (checks.answered_at or 0.0) > max(seen, checks.since) + _MARGIN
                    if has_answered and (key in self._answers or _is_no_luck(checks, seen)):
                        answers[key] = asked_at
                    elif key in self._answers:
                        answers[key] = self._answers[key]
                if answers.get(key) != asked_at:
                    self._prober.check_soon(link, name)
        self._seen_at, self._answers = seen_at, answers


def _is_no_luck(checks: Checks, since: float) -> bool:
    """Return whether a good check counts. On a path that loses packets, some succeed by chance."""
    return not isinstance(checks, GatewayChecks) or checks.loss.check_since(since)


def _split(path: str) -> tuple[ObjectKey, str]:
    link, _, name = path.partition(" ")
    return ObjectKey.parse(link), name


def _by_link(paths: set[str]) -> dict[ObjectKey, set[str]]:
    names: dict[ObjectKey, set[str]] = {}
    for link, name in map(_split, paths):
        names.setdefault(link, set()).add(name)
    return names
