"""Plays the rounds of a game day, and collects what went wrong."""

import time
from collections import defaultdict
from contextlib import ExitStack

from tests.real.clusters import at_once, until
from tests.real.joined.game_day.alerts import raised, unnoticed, was_pending
from tests.real.joined.game_day.judge import Excuses, levels_off
from tests.real.joined.game_day.stage import ROLLED, choosers, passes_waypoint
from tests.real.joined.streams import listed
from tests.real.joined.team import istiod
from tests.real.load import summary
from tests.real.operators import ROLES
from tests.real.with_istiod import shop

STATUS_WITHIN = 30
_SHOWN_AFTER = 15
"""The slowest stream needs that long to show that its calls have returned."""
_WATCHED_FOR = 6
"""Long enough for a call to fail."""
_MOST_CALLS = 60
"""Enough calls to see each cluster. The chance to miss one with a share of 20 % is 1 in 650,000."""


class Day:
    def __init__(self, team, streams, load, spared, *, has_hop):
        self._team, self._streams, self._spared = team, streams, getattr(team, spared)
        self._excuses = {
            cluster: Excuses(role, has_hop=has_hop and cluster is team.east)
            for cluster, role in zip(team.clusters, ROLES, strict=True)
        }
        # The local hop cannot retry a request on an open connection.
        self._load, self._excuses_of_load = load, Excuses(ROLES[0], has_hop=False)
        self._sizes = defaultdict(list)
        self._began = self._judged = time.monotonic()
        self._round = 0
        self._rollouts = []  # the start and the end of each round that has nothing else
        self._alerts_due = []  # an alert's name, and the start and the end of a round that must raise it
        self.findings = []

    def play(self, starts):
        """Begin the events, compare the status with the calls, repair, and compare again."""
        self._round += 1
        print(f"\nround {self._round}: {starts}")
        stacks = {event: ExitStack() for event in starts}

        def begin(event):
            time.sleep(starts[event])
            fault = stacks[event].enter_context(event.kind.make(self._team, getattr(self._team, event.role)))
            for excuses in (*self._excuses.values(), self._excuses_of_load):
                excuses.note(event, fault)
            return fault

        try:
            faults = at_once(begin, starts)
            lasts = max(STATUS_WITHIN, *(event.kind.lasts for event in starts))
            time.sleep(max(0, max(fault.complete for fault in faults) + lasts - time.monotonic()))
            at_once(lambda caller: self._compare_status(caller, starts), self._team.callers)
        finally:
            at_once(ExitStack.close, stacks.values())
        self._await_usual_calls(max(event.kind.returns_within for event in starts))
        at_once(self._await_usual_status, self._team.callers)
        self._judge_calls(min(fault.began for fault in faults))
        self._note_memory()
        span = min(fault.began for fault in faults), time.monotonic()
        self._alerts_due += [(event.kind.alert, *span) for event in starts if event.kind.alert]
        if all(event.kind.title.endswith(" rolls") for event in starts):
            self._rollouts.append(span)

    def end(self):
        calls = self._streams.calls(self._began, self._judged).values()
        failed = sum(len(some.failed()) for some in calls)
        print(f"\n{self._round} rounds, {sum(map(len, calls))} calls, {failed} failed")
        print(f"MiB in {self._spared} after each round: {listed(self._sizes)}")
        self._judge_load()
        if self._round >= 12:  # in a shorter day, the programs are still filling their caches
            for pod, sizes in self._sizes.items():
                if not levels_off(sizes):
                    self._report(f"the memory of {pod} still grows: {sizes}")

    def judge_alerts(self, alerts):
        fired = [alert for alert in alerts if alert.fired]
        print(f"alerts that fired: {[alert.labels for alert in fired]}")
        for title, calls in self._streams.calls(self._began, self._judged).items():
            for start, end in unnoticed(self._streams.plans[title], calls, fired):
                self._report(f"{title}: no alert fired for {calls.between(start, end)}")
        for name, start, end in self._alerts_due:
            if not was_pending(alerts, name, start, end):
                self._report(f"{name} did not become pending")
        for start, end in self._rollouts:
            for alert in raised(fired, start, end):
                self._report(f"a rollout fired {alert.labels}")

    def _judge_load(self):
        requests = self._load.calls(self._began).between(self._began, self._judged)
        lost = self._excuses_of_load.unexcused(requests.failed(), passes_waypoint=True)
        print(f"under load: {summary(requests)}\n  outside the manual's times: {lost}")
        if len(lost) > len(requests) / 1000:
            self._report(f"more than one request in 1,000 failed under load: {lost}")

    def _report(self, text):
        self.findings.append(f"round {self._round}: {text}")
        print(f"\nWRONG: {text}")

    def _status(self, caller):
        """Return, for each stream, the different sets of clusters that its Services' `Routed` names."""
        trees = {shop.ordinary(tree["metadata"]["name"]): tree for tree in caller.items("services")}
        contexts = {cluster.id: cluster.context for cluster in self._team.clusters}
        return {
            title: {frozenset(map(contexts.get, shop.routed_to(caller, trees[host]))) for host in plan.hosts}
            for title, plan in self._streams.plans.items()
            if plan.cluster is caller and plan.has_status
        }

    def _compare_status(self, caller, events):
        """Compare `Routed` with the next calls. If a cluster returns meanwhile, the status gets 30 s more."""
        began = time.monotonic()
        waiting = {
            cluster for cluster, excuses in self._excuses.items() if excuses.follows_from(began) > began
        }
        if caller in waiting:
            return
        is_stale = any(
            event.kind.stops_status and getattr(self._team, event.role) is caller for event in events
        )
        before = {
            title: said
            for title, said in self._status(caller).items()
            if not is_stale and waiting.isdisjoint(choosers(self._team, self._streams.plans[title]))
        }

        def has_enough(title):
            calls = self._streams.calls(began)[title]
            return len(calls) >= _MOST_CALLS or calls.answering() >= set().union(*before[title])

        time.sleep(_WATCHED_FOR)
        until(lambda: all(map(has_enough, before)), "enough calls have ended")
        seen = self._streams.calls(began)
        out = {getattr(self._team, event.role).context for event in events if event.kind.takes_out}
        if caller is self._team.east and out & seen[ROLLED].answering():
            self._report(f"{out} still answers: {seen[ROLLED]}")
        for title, said in before.items():
            if said != {answering := frozenset(seen[title].answering())}:
                is_returning = all(clusters <= answering for clusters in said)
                if not (is_returning and self._comes_to_say(caller, {title: answering})):
                    self._report(f"{title}: Routed names {said}, but there were {seen[title]}")

    def _await_usual_calls(self, within):
        began = time.monotonic()
        self._streams.at_rest(180)
        seconds = time.monotonic() - began
        print(f"  calls were as usual {seconds:.0f} s after the repair")
        due = max(excuses.follows_from(began + within) for excuses in self._excuses.values())
        if began + seconds > due + _SHOWN_AFTER:
            self._report(f"calls needed {seconds:.0f} s to return")

    def _await_usual_status(self, caller):
        plans = self._streams.plans.items()
        usual = {title: plan.answering for title, plan in plans if plan.cluster is caller and plan.has_status}
        if not self._comes_to_say(caller, usual):
            self._report(f"calls are as usual, but Routed in {caller} names {self._status(caller)}")

    def _comes_to_say(self, caller, answering):
        end = time.monotonic() + STATUS_WITHIN
        while time.monotonic() < end:
            said = self._status(caller)
            if all(said[title] == {frozenset(clusters)} for title, clusters in answering.items()):
                return True
            time.sleep(3)
        return False

    def _judge_calls(self, began):
        start, self._judged = self._judged, time.monotonic() - _WATCHED_FOR
        for title, calls in self._streams.wrong(start, self._judged).items():
            plan = self._streams.plans[title]
            print(f"  {title}, from {calls[0].began - began:.1f} to {calls[-1].began - began:.1f} s: {calls}")
            bad = calls
            for cluster in choosers(self._team, plan):
                bad = self._excuses[cluster].unexcused(bad, passes_waypoint=passes_waypoint(plan))
            if bad := self._streams.unexplained(title, bad):
                self._report(f"{title}: {bad}")

    def _note_memory(self):
        cluster = self._spared
        for pod in (*cluster.pods(cluster.peerd()), *cluster.pods(istiod(cluster))):
            size = cluster.metric(pod, "process_resident_memory_bytes")
            self._sizes[pod["metadata"]["name"]].append(round(size / 2**20))
