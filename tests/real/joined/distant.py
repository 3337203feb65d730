"""Calls to west in every way: directly from east, and through the local hop from north."""

import time
from contextlib import ExitStack, contextmanager

from tests.real import load
from tests.real.calls import Calls
from tests.real.clusters import SYSTEM, at_once, conditions, until
from tests.real.hop import hop_in_use
from tests.real.joined.subsets import istio, rule
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, ordinary

EQUAL, ONLY_WEST = "equal", "only-west"
"""Each cluster has two Pods of the first kind of Service, and only west has Pods of the second."""
_RATE = 8


def ways(kind):
    """Return each way of calling one *kind* of Service, by its title."""
    found = {}
    for protocol in load.PORTS:
        plain = load.way(protocol, ordinary(f"{kind}-plain"))
        found |= {
            f"{kind} ztunnel {protocol}": plain._replace(protocol=f"new {protocol}"),
            f"{kind} ingress {protocol}": load.way(protocol, ordinary(f"{kind}-plain"), by_ingress=True),
            f"{kind} waypoint {protocol}": load.way(protocol, ordinary(f"{kind}-waypoint")),
            f"{kind} subset {protocol}": load.way(protocol, ordinary(f"{kind}-subset")),
        }
    return found


def _objects(kind):
    name, route = f"{kind}-subset", load.ingress_route(f"{kind}-plain")
    del route["spec"]["rules"][len(load.PORTS) :]  # there is no global name
    services = [load.service(f"{kind}-{end}", EVERYWHERE | BEHIND_WAYPOINT) for end in ("waypoint", "subset")]
    services.append(load.service(f"{kind}-plain", EVERYWHERE))
    for service in services:
        service["spec"]["selector"] = {kind: "yes"}
    to_v1 = [
        {
            "match": [{"port": port}],
            "route": [{"destination": {"host": name, "subset": "v1", "port": {"number": port}}}],
        }
        for port in load.PORTS.values()
    ]
    return (
        *services,
        route,
        rule(name, v1={"version": "v1"}),
        istio("VirtualService", name, hosts=[name], http=to_v1),
    )


def _servers(cluster, *kinds):
    tree = load.deployment(cluster, 2, pod_rate=200)
    pod = tree["spec"]["template"]["metadata"]
    pod["labels"] = pod["labels"] | {"version": "v1"} | dict.fromkeys(kinds, "yes")
    return tree


class Distant:
    """The running callers. Each result has an entry for east and one for north."""

    def __init__(self, team, callers):
        self.team, self._callers, self._ways = team, callers, {}

    def send(self, titled_ways, rate=_RATE):
        """Call in these ways. Return when west answers each, and nothing fails."""
        self._ways = titled_ways
        for caller in self._callers.values():
            caller.send(list(titled_ways.values()), rate)
        began = time.monotonic()

        def is_steady():
            latest = self.by_way(time.monotonic() - 10).values()
            return all(self.answers_of_west(began)) and all(calls and not calls.failed() for calls in latest)

        time.sleep(10)
        try:
            until(is_steady, "west answers in each way", pause=2)
        except AssertionError as error:
            error.add_note(repr(self.by_way(time.monotonic() - 20)))
            raise

    def by_way(self, start):
        return {
            f"{cluster} {title}": caller.of(way).calls(start)
            for cluster, caller in self._callers.items()
            for title, way in self._ways.items()
        }

    def answers_of_west(self, start):
        """Return them for each way that must reach west. The hop may lead an Envoy's connections to east."""
        by_chance = tuple(f"{self.team.north} {EQUAL} {caller}" for caller in ("ingress", "waypoint"))
        found = self.by_way(start).items()
        return [
            calls.answered_by(self.team.west) for title, calls in found if not title.startswith(by_chance)
        ]

    def calls(self, start):
        return {cluster: caller.calls(start) for cluster, caller in self._callers.items()}

    def failed_since(self, start):
        """Print what became of the calls since *start*, and return those that failed."""
        time.sleep(load.PATIENCE)
        failed = Calls()
        for title, calls in self.by_way(start).items():
            if lost := calls.failed():
                last = lost[-1]
                print(f"\n{title}: {len(lost)} failed until {last.began - start:.0f} s: {last.error}", end="")
                failed += lost
        for cluster, calls in self.calls(start).items():
            print(f"\n{cluster}: {len(calls.failed())} of {len(calls)} failed", end="")
        return Calls(sorted(failed))

    def reasons(self):
        """Return what the callers' links say about the path to west."""
        links = (cluster.link_to(self.team.west) for cluster in self._callers)
        return [conditions(link)["gloo.solo.io/PeerDataPlaneProgrammed"]["reason"] for link in links]

    def reactions(self, start, clusters=()):
        """Return what the peerds of some or all clusters have logged about health and reconnects."""
        since = f"--since={int(time.monotonic() - start) + 1}s"
        return [
            f"{cluster}: {line}"
            for cluster in clusters or self.team.clusters
            for pod in cluster.pods(cluster.peerd())
            for line in cluster.kubectl("logs", pod["metadata"]["name"], since, namespace=SYSTEM).splitlines()
            if any(event in line for event in ("gateway_probed", "service_probed", "connections_renewed"))
        ]


@contextmanager
def calling_west(team):
    with ExitStack() as stack:
        stack.enter_context(applied_in(team.clusters, *_objects(EQUAL), *_objects(ONLY_WEST)))
        for cluster in team.clusters:
            kinds = (EQUAL, ONLY_WEST) if cluster is team.west else (EQUAL,)
            stack.enter_context(cluster.applied(_servers(cluster, *kinds)))
        stack.enter_context(waypoints(team.clusters))
        stack.enter_context(hop_in_use(team.north))
        at_once(lambda cluster: cluster.settle(_servers(cluster)), team.clusters)
        yield Distant(
            team, {each: stack.enter_context(load.loading(each, cores="100m")) for each in team.callers}
        )
