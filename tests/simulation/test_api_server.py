"""The guarantees also hold if every replica reads from an API server that fails all the time.

The clusters, ztunnels and validators are the same as in ordinary seeds. Only the source of objects differs:
requests to the API server fail, watches are cut, and watch events are garbled or repeated.
"""

from peerd.sources.kubernetes import KubernetesSource
from tests.simulation import replica
from tests.simulation.seeds import make_ca, run_standalone
from tests.simulation.world import World
from tests.support.fakes.fake_apiserver import Chaos, kinds

_SEEDS = range(1, 9)


class Brisk(Chaos):
    """Faults that last only seconds, because the guarantees allow no time for a slow API server."""

    rarer = 1  # the watches of a seed carry only about a hundred lines
    requests = ("unreachable", "500", "503", "504", "410", "401", "html", "cut")
    lines = ("cut", "garbage", "twice", "again", "swapped", "broken", "ended", "410", "500", "unknown")


class Unmoved:
    """A sink that hides errors of the API server, because a validator treats logged errors as bugs."""

    def __init__(self, sink):
        self._sink = sink
        self.apply, self.apply_generated, self.synced = sink.apply, sink.apply_generated, sink.synced

    def report(self, where, diagnostics):
        if where != "API server":
            self._sink.report(where, diagnostics)


class ApiSource:
    """Replaces DictSource, and reads from an API server. Each process gets its own source and server."""

    all_chaos = []

    def __init__(self, objects, random):
        self._random = random
        self._server = kinds.cluster(streams_lists=random.random() < 0.5)
        self._server.delete("Namespace", "", "istio-system")
        self.changed(list(objects.values()))
        self.sent = objects

    async def run(self, sink):
        chaos = Brisk(self._random, rate=0.05)
        self.all_chaos.append(chaos)
        transport = self._server.transport(chaos)
        source = KubernetesSource(transport, system_namespace="istio-system", random=self._random)
        await source.run(Unmoved(sink))

    def changed(self, changes):
        for change in changes:
            if change.object is None:
                self._server.delete(change.kind, change.key.namespace, change.key.name)
            else:
                self._server.put(kinds.manifest(change.kind, change.object))


def test_every_guarantee_holds_over_an_api_server_that_keeps_failing(tmp_path, monkeypatch):
    expects_error = World.expects_error

    def expects_missing(world, process, event):
        # Each kind has its own watch, so an object may arrive long before another object that it refers to.
        return expects_error(world, process, event) or event.get("problem", "").endswith("does not exist")

    monkeypatch.setattr(World, "expects_error", expects_missing)
    monkeypatch.setattr(replica, "DictSource", ApiSource)
    monkeypatch.setattr(ApiSource, "all_chaos", [])
    ca = make_ca(tmp_path)
    for seed in _SEEDS:
        result = run_standalone(seed, tmp_path, ca)
        lines = "\n".join(result.history.lines[-60:])
        assert result.failure is None, f"seed {seed}: {result.failure}\n{lines}"
    done = {fault for each in ApiSource.all_chaos for fault in each.done}
    assert done >= set(Brisk.requests)
    assert len(done & {f"line {each}" for each in Brisk.lines}) >= 6
