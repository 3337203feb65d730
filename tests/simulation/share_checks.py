"""Checks each cluster's share of a steered name, against the rules of docs/reference/where-calls-go.md."""

from collections import Counter
from dataclasses import replace
from fractions import Fraction

from peerd.model.address import Workload
from tests.simulation.checks import Checks
from tests.simulation.guarantees import SHARES
from tests.support.oracles.ztunnel_choice import Client, Ztunnel

_TOLERANCE = 0.01


def shares(client, network, host):
    """Return the share of new connections that a ztunnel gives to each cluster."""
    caller, seen = Client(network=network, cluster=client.cluster), Counter()
    for target in Ztunnel(client.addresses.values()).request(caller, host, 80):
        seen[target.workload.cluster_id] += target.share
    return seen


def are_near(seen, expected):
    return all(abs(seen.get(each, 0) - expected.get(each, 0)) <= _TOLERANCE for each in {*seen, *expected})


class ShareChecks(Checks):
    def look(self, clients):
        """Call this at a quiet moment, when every way works."""
        for client in clients:
            network = self.replicas[client.at].cluster.network
            for name in () if client.on_demand else sorted(self.truth.steered):
                if expected := self._expected(client.cluster, name):
                    seen = shares(client, network, f"{name}.shop.{self.truth.domain(client.cluster)}")
                    problem = f"{client.name} shares {name} as {_text(seen)}, not as {_text(expected)}"
                    self.check(SHARES, are_near(seen, expected), problem)
            self._look_at_policies(client)

    def _look_at_policies(self, client):
        """A closed peer has no endpoint in our names. One that stands by has none on our port 80."""
        viewer, truth = client.cluster, self.truth
        workloads = [each for each in client.addresses.values() if isinstance(each, Workload)]
        for name in sorted(truth.services[viewer]):
            hosts = {f"shop/{name}.shop.{domain}" for domain in (truth.domain(viewer), "svc.cluster.local")}
            for peer in (each for each in truth.clusters if truth.is_kept_out(viewer, each, name)):
                entries = (to for each in workloads if each.cluster_id == peer for to in each.services)
                ports = {port.service_port for to in entries if to.service in hosts for port in to.ports}
                wrong = sorted(ports if name in truth.policies[viewer] else ports & {80})
                problem = f"{client.name} calls {name} in {peer} on {wrong}, although their policies differ"
                self.check(SHARES, not wrong, problem)

    def _expected(self, viewer, name):
        """Return nothing if no annotation decides."""
        truth = self.truth
        exporters = [
            each
            for each in truth.exporters(viewer, name)
            if truth.domain(each) == truth.domain(viewer) and not truth.is_kept_out(viewer, each, name)
        ]
        pods = {each: count for each in exporters if (count := self._reachable_pods(viewer, each, name))}
        steering = self._steering(viewer, viewer, name) if name in truth.services[viewer] else None
        if steering is None and viewer not in pods:
            # All Services have the same age, so the first cluster in the alphabet counts as the oldest.
            author = min(
                (each for each in exporters if each != viewer and (each, name) in truth.steering),
                default=None,
            )
            steering = self._steering(viewer, author, name)
        if steering is None or not pods:
            return {}
        left = {each: 1 - Fraction(truth.draining.get((viewer, each), 0), 100) for each in pods}
        left = {each: part for each, part in left.items() if part} or dict.fromkeys(pods, 1)
        if sum(part < 1 for part in left.values()) > 1:
            return {}  # the manual gives no exact shares for several partial drains
        return _share(self._groups(viewer, steering, {each: pods[each] for each in left}), left, steering)

    def _steering(self, viewer, author, name):
        """A cluster without a link counts as dead. If the weights omit their author, that gets its share."""
        steering = self.truth.steering.get((author, name))
        if steering is None or author in steering.weights:
            return steering
        known = {viewer, *self.truth.links[viewer]}
        unlinked = sum(weight for each, weight in steering.weights.items() if each not in known)
        return replace(steering, weights=steering.weights | {author: unlinked}) if unlinked else steering

    def _reachable_pods(self, viewer, cluster, name):
        """The first version of peerd sends no Pods to a cluster on its network."""
        here, there = self._cluster(viewer), self._cluster(cluster)
        is_hidden = there is not here and there.older and there.network == here.network
        return 0 if is_hidden else len(self.truth.services[cluster][name].pods)

    def _groups(self, viewer, steering, pods):
        """Yield the clusters that are asked together, each with its weight and the Pods that count for it."""
        yield {each: (steering.weights[each], pods[each]) for each in pods if steering.weights.get(each)}
        rest = {each: count for each, count in pods.items() if not steering.weights.get(each)}
        for each in (viewer, *steering.failover) if steering.weights or steering.failover else ():
            if each in rest:
                yield {each: (1, rest.pop(each))}
        near = [each for each in rest if self._cluster(each).network == self._cluster(viewer).network]
        for pool in (near, [each for each in rest if each not in near]):
            yield {each: (rest[each], sum(map(rest.get, pool))) for each in pool}

    def _cluster(self, name):
        return next(each.cluster for each in self.replicas.values() if each.cluster.name == name)


def _share(groups, undrained, steering):
    got = Counter()
    for group in groups:
        offered, total = 1 - got.total(), sum(weight for weight, _ in group.values())
        able = {each: weight for each, (weight, pods) in group.items() if pods >= steering.min_ready}
        for each in group.keys() - able:
            weight, pods = group[each]
            got[each] += offered * Fraction(weight * pods, total * steering.min_ready) * undrained[each]
        may_pass_on = steering.weights or steering.failover or got.total()
        # Offer what is left to those with enough Pods, and then once more to those that are not drained.
        for asked in (list(able), [each for each in able if undrained[each] == 1]):
            offered, total = 1 - got.total(), sum(map(able.get, asked))
            for each in asked:
                got[each] += offered * undrained[each] * Fraction(able[each], total)
        if able and not may_pass_on:
            break
    return {each: part / got.total() for each, part in got.items()}


def _text(parts):
    return {cluster: round(float(part), 3) for cluster, part in sorted(parts.items())}
