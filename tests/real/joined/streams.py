"""Several kinds of calls at once, from one Pod in each calling cluster."""

import math
import time
from contextlib import ExitStack, contextmanager
from typing import NamedTuple

from tests.real import sample
from tests.real.calls import Caller, Calls
from tests.real.clusters import Cluster, at_once, until
from tests.real.pods import pod_spec, running
from tests.real.races import Races
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import ordinary

DOOR, DENIED = ordinary("door-istio"), "denied"
REFUSED = ""
"""The answer if a ztunnel closes the connection."""
NAMES = {"ordinary name": ordinary, "global name": sample.host}
CALLER = {"app": "streams"}


class Stream(NamedTuple):
    """One kind of call. *answers* are those that it gets at rest."""

    cluster: Cluster
    hosts: list[str]
    answers: set[str]
    path: str = "/"
    door: str = ""
    rate: float = 5

    @property
    def answering(self):
        return {answer.split()[0] for answer in self.answers - {REFUSED}}

    @property
    def has_status(self):
        """Whether `Routed` describes these calls: a Pod calls an ordinary name, and other clusters answer."""
        is_remote = self.answering - {self.cluster.context, DENIED}
        return is_remote and not self.door and self.hosts[0] == ordinary(self.service)

    @property
    def service(self):
        return self.hosts[0].partition(".")[0]


def contexts(*clusters):
    return {cluster.context for cluster in clusters}


def in_all_ways(cluster, services, answering, names=NAMES, rate=5):
    """Call by each name, from a Pod and through the ingress gateway."""
    return {
        f"{cluster}, {caller}, {name}": Stream(
            cluster, list(map(NAMES[name], services)), contexts(*answering), door=door, rate=rate
        )
        for name in names
        for caller, door in (("Pod", ""), ("ingress", DOOR))
    }


class Streams:
    def __init__(self, plans, programs):
        self.plans = plans
        self._callers = {
            title: Caller(programs[plan.cluster], Races(plan.cluster, self._called_by(plan)), title)
            for title, plan in plans.items()
        }
        self._steps = []

    def _called_by(self, plan):
        """A refusal does not say where it comes from, but its caller's other calls to that Service do."""
        ours = (other for other in self.plans.values() if other.cluster is plan.cluster)
        alike = (other.answering for other in ours if other.service == plan.service)
        return list(map(Cluster, set().union(*alike) - {DENIED}))

    def calls(self, start=-math.inf, end=math.inf):
        return {title: caller.calls(start).between(start, end) for title, caller in self._callers.items()}

    def at_rest(self, seconds=120):
        """Wait until each stream has had all its answers in 15 new calls, and nothing else."""
        began, waiting = time.monotonic(), dict.fromkeys(self.plans)

        def is_steady():
            for title in list(waiting):
                waiting[title] = latest = Calls(self._callers[title].calls(began)[-15:])
                if len(latest) == 15 and {call.answer for call in latest} == self.plans[title].answers:
                    del waiting[title]
            return not waiting

        try:
            until(is_steady, "calls are as at rest", seconds)
        except AssertionError as error:
            error.add_note(listed(waiting))
            raise

    @contextmanager
    def step(self, title):
        """No call of this step may be lost. That is judged at the end, so one run shows all steps."""
        began = time.monotonic()
        yield
        self.at_rest()
        self._steps.append((title, began, time.monotonic()))
        self._report(*self._steps[-1])
        self.expect_routed(began)

    def expect_routed(self, start):
        """Compare the status with who has answered Pods that call an ordinary name."""
        for title, calls in self.calls(start).items():
            if (plan := self.plans[title]).has_status:
                expect_routed(plan.cluster, plan.service, calls)

    def wrong(self, start, end=math.inf):
        return {
            title: wrong
            for title, calls in self.calls(start, end).items()
            if (wrong := Calls(call for call in calls if call.answer not in self.plans[title].answers))
        }

    def unexplained(self, title, wrong):
        return self._callers[title].unexplained(wrong)

    def _lost(self, start, end):
        """Return the wrong calls that no race of ztunnel explains."""
        wrong = self.wrong(start, end).items()
        return {title: lost for title, calls in wrong if (lost := self.unexplained(title, calls))}

    def _report(self, title, start, end):
        count = sum(map(len, self.calls(start, end).values()))
        print(f"\n{title}: {count} calls in {end - start:.0f} s; wrong: {listed(self._lost(start, end))}")

    def judge(self):
        failed = {title: listed(wrong) for title, *span in self._steps if (wrong := self._lost(*span))}
        assert not failed, listed(failed)


def listed(by_title):
    return "".join(f"\n  {title}: {value}" for title, value in by_title.items()) or "none"


@contextmanager
def streaming(plans, seconds=1800):
    """Run the `Stream`s of *plans*, which has them by title."""
    with ExitStack() as stack:

        def start(cluster):
            program = stack.enter_context(running(cluster, pod_spec("streams"), CALLER))
            orders = {
                title: {"hosts": plan.hosts, "path": plan.path, "door": plan.door, "rate": plan.rate}
                for title, plan in plans.items()
                if plan.cluster is cluster
            }
            program.order(seconds, streams=orders)
            program.first_line()
            return cluster, program

        streams = Streams(plans, dict(at_once(start, {plan.cluster for plan in plans.values()})))
        streams.at_rest()
        for plan in plans.values():
            if plan.has_status:
                shop.expect_routed(plan.cluster, plan.service, plan.answering)
        yield streams
    streams.judge()


def expect_routed(cluster, service, calls):
    """The Service's condition `Routed` must name exactly the clusters that answered *calls*."""
    shop.expect_routed(cluster, service, calls.answering())
