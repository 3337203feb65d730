"""Each of these broken peerds must violate the expected guarantee."""

import msgspec
import pytest
from msgspec.structs import replace

from peerd.app import components
from peerd.derive.differences.pod_rules import NO_MISMATCH, PodPolicies
from peerd.derive.exports import flat_exports
from peerd.derive.gateways import gateway_config
from peerd.derive.gateways.gateway_endpoints import Member
from peerd.gateway.envoy_xds import Gateways
from peerd.model.federation import Freshness
from peerd.model.gateway_config import GatewayCluster
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE
from peerd.model.routing import CallShare
from peerd.peering import dialer
from peerd.peering.core import importer, validation
from peerd.peering.core.heartbeat import HeartbeatClient, HeartbeatRules
from peerd.peering.core.importer import Importer
from peerd.peering.core.session import PeerSession
from peerd.peering.core.steady import SteadyExports
from peerd.peering.core.subscription import PeerSubscription, Settled
from peerd.peering.exports import PeerExports
from peerd.peering.persistence import ImportJournal
from peerd.probes import checks, prober
from peerd.publish import allocator
from peerd.publish.allocator import DiskAllocator
from peerd.routing import decision as routing
from peerd.routing import weights
from peerd.state.keyed_log import KeyedLog
from peerd.xds.window import MergeWindow
from peerd.xds.withholding import Withholding
from tests.simulation.breaking import BROKEN, breaks, wrap
from tests.simulation.guarantees import (
    BOUNDED_STALENESS,
    COMPLETE,
    DEAD_PATHS,
    HEALTHY_PATHS,
    ISOLATION,
    KEPT,
    LAST_PATH,
    LIVENESS,
    MONOTONIC,
    NO_PHANTOM_DELETE,
    NO_WORK,
    NOTHING_TWICE,
    ORIGIN,
    POLICIES_FIRST,
    RESTART,
    SHARES,
    STATUS,
)
from tests.simulation.history import Violation
from tests.simulation.scenarios import SCENARIOS, play
from tests.simulation.scenes import calls, disks, past_bugs, peers
from tests.simulation.seeds import make_ca, run_standalone

_SEEDS = 25


# -- where calls go --------------------------------------------------------------------------------------


@breaks(DEAD_PATHS)
def probes_are_slow(patch):
    patch.setattr(prober, "GATEWAY_SECONDS", 30.0)


@breaks(LAST_PATH, in_scenario=calls.all_blocked)
def a_failing_cluster_is_always_dropped(patch):
    def without_last_paths(shares, *args):
        found = (shares(*args) or {}).items()
        return {
            key: replace(to, call_share=CallShare(share=0)) if to.call_share.last else to for key, to in found
        }

    wrap(patch, routing.Routing, "_call_shares", without_last_paths)


@breaks(HEALTHY_PATHS, LIVENESS, in_scenario=calls.blocked_port)
def a_cluster_returns_too_late(patch):
    patch.setattr(checks, "STABLE_SECONDS", (90.0,))


# -- what ztunnels receive -------------------------------------------------------------------------------


@breaks(POLICIES_FIRST)
def forgets_policies_first(patch):
    def without(rules, withheld):
        by_type = rules(withheld)
        by_type[ADDRESS] = msgspec.structs.replace(by_type[ADDRESS], puts_after="")
        return dict(sorted(by_type.items(), reverse=True))  # Address goes first

    wrap(patch, components, "ztunnel_rules", without)


@breaks(NO_PHANTOM_DELETE, RESTART)
def withholds_nothing(patch):
    patch.setattr(Withholding, "__call__", lambda *_: False)


@breaks(ISOLATION, DEAD_PATHS)
def publishes_late(patch):
    wrap(patch, MergeWindow, "__init__", lambda init, *args, **_: init(*args, seconds=5.0))


# -- peers -----------------------------------------------------------------------------------------------


@breaks(BOUNDED_STALENESS)
def never_ages(patch):
    patch.setattr(importer, "freshness", lambda *_: Freshness.FRESH)


@breaks(BOUNDED_STALENESS)
def expires_at_once(patch):
    def impatient(real, *args):
        freshness = real(*args)
        return Freshness.EXPIRED if freshness is Freshness.STALE else freshness

    wrap(patch, importer, "freshness", impatient)


@breaks(BOUNDED_STALENESS, in_scenario=peers.an_hour_too_early)
def believes_the_future(patch):
    def eager(real, last, now, *rest):
        return Freshness.FRESH if last > now else real(last, now, *rest)

    wrap(patch, importer, "freshness", eager)


@breaks(BOUNDED_STALENESS, LIVENESS)
def never_notices_silence(patch):
    rules = HeartbeatRules(stale_after=1e9)
    wrap(patch, HeartbeatClient, "__init__", lambda init, self, now, _rules: init(self, now, rules))


@breaks(BOUNDED_STALENESS, in_scenario=past_bugs.answers_that_waited)
def believes_answers_that_waited(patch):
    wrap(patch, HeartbeatClient, "receive", lambda receive, *args: receive(*args) * 0.0)


@breaks(BOUNDED_STALENESS, in_scenario=past_bugs.somebody_listens_again)
def revives_the_expired(patch):
    def age(self, key, now):
        peer = self._peers[key]
        expire_after = 0 if peer.connections else peer.remote.expire_after
        self._set_freshness(peer, importer.freshness(peer.last_heartbeat, now, expire_after, self._rules))
        return peer.freshness

    patch.setattr(Importer, "update_freshness", age)


@breaks(COMPLETE, LIVENESS, BOUNDED_STALENESS, in_scenario=past_bugs.expiry_in_a_sync)
def expires_behind_a_session(patch):
    patch.setattr(Importer, "connection_opened", lambda *_: lambda _now: None)


@breaks(STATUS)
def never_shows_age(patch):
    patch.setattr(dialer, "_AGEING", frozenset())


@breaks(NO_WORK)
def tells_derivation_again(patch):
    def again(set_freshness, self, peer, now):
        if peer.freshness is now:
            self._send([self._view(peer)])
        set_freshness(self, peer, now)

    wrap(patch, Importer, "_set_freshness", again)


@breaks(ORIGIN, in_scenario=peers.recreated_in_a_moment)
def takes_one_cluster_for_another(patch):
    patch.setattr(importer, "same_cluster", lambda *_: True)


# -- imports and exports ---------------------------------------------------------------------------------


@breaks(LIVENESS, COMPLETE, NOTHING_TWICE)
def ignores_removals(patch):
    patch.setattr(Importer, "remove", lambda *_: None)


@breaks(ORIGIN)
def mixes_peers_up(patch):
    def anybody(put, self, key, type_url, puts):
        informed = [each for each, peer in self._peers.items() if peer.info is not None]
        whose = informed[0] if type_url == FEDERATED_SERVICE and informed else key
        return put(self, whose, type_url, puts)

    wrap(patch, Importer, "put", anybody)


@breaks(COMPLETE)
def says_synced_too_soon(patch):
    patch.setattr(PeerSession, "in_sync", property(lambda _self: True, lambda *_: None), raising=False)


@breaks(SHARES)
def weighs_by_the_number_of_pods(patch):
    patch.setattr(
        weights, "split_weight", lambda total, workloads: [(each, int(total) // 8) for each in workloads]
    )


@breaks(SHARES)
def calls_peers_that_lack_our_policy(patch):
    patch.setattr(PodPolicies, "mismatch", lambda *_: NO_MISMATCH)


@breaks(LIVENESS)
def never_announces_what_waits(patch):
    patch.setattr(SteadyExports, "next_due", lambda _self: None)


@breaks(MONOTONIC, LIVENESS)
def forgets_ports(patch):
    """If a service's generation is an odd number, the patched importer keeps only its first port."""

    def odd(decode, payload):
        service = decode(payload)
        if len(service.ports) > 1 and service.ports[1].number % 2:
            return msgspec.structs.replace(service, ports=service.ports[:1])
        return service

    wrap(patch, validation, "decode_federated_service", odd)


@breaks(LIVENESS, in_scenario=past_bugs.ports_of_neighbours)
def passes_on_what_it_is_told(patch):
    wrap(
        patch,
        flat_exports,
        "ExportedName",
        lambda make, *fields: msgspec.structs.replace(make(*fields), local=""),
    )


@breaks(LIVENESS, in_scenario=past_bugs.old_neighbour)
def waits_for_what_is_not_known(patch):
    patch.setattr(PeerSubscription, "_unknown", lambda _self, answer: Settled((answer,)))


@breaks(MONOTONIC, in_scenario=past_bugs.another_view)
def counts_each_view_alone(patch):
    patch.setattr(PeerExports, "_level", lambda _self: None)


# -- disks -----------------------------------------------------------------------------------------------


@breaks(ISOLATION, in_scenario=disks.slow_disk)
def waits_for_a_slow_disk(patch):
    patch.setattr(allocator, "_PATIENCE_SECONDS", 1e9)


@breaks(KEPT, in_scenario=disks.full_disk)
def fails_at_every_change(patch):
    def again(take_written, self, task):
        self._failing = False
        return take_written(self, task)

    wrap(patch, DiskAllocator, "_take_written", again)


@breaks(KEPT, in_scenario=disks.full_disk)
def fails_without_a_word(patch):
    def silent(init, self, *args):
        init(self, *args)
        self._failing = True

    wrap(patch, ImportJournal, "__init__", silent)


@breaks(KEPT, in_scenario=disks.power_is_lost)
def flushes_nothing(patch):
    wrap(patch, KeyedLog, "flush", lambda flush, self, **_: flush(self, sync=False))


@breaks(KEPT)
def writes_down_nothing(patch):
    patch.setattr(ImportJournal, "_flushing", lambda _self: iter(()))


# -- gateways --------------------------------------------------------------------------------------------


@breaks(ORIGIN)
def lets_anything_be_called(patch):
    def more(clusters, *args):
        by_name = clusters(*args)
        name = "db.bank.svc.cluster.local:80"
        return {**by_name, name: GatewayCluster(name, next(iter(by_name.values())).endpoints)}

    wrap(patch, gateway_config, "clusters", more)


@breaks(ORIGIN)
def sends_to_others(patch):
    stranger = Member(bytes((10, 250, 0, 1)))
    wrap(patch, gateway_config, "places", lambda real, members, *rest: real([*members, stranger], *rest))


@breaks(LIVENESS)
def never_tells_gateways_what_is_gone(patch):
    def no_removals(resources, *args):
        return (each for each in resources(*args) if each.resource is not None)

    wrap(patch, Gateways, "resources", no_removals)


@pytest.mark.parametrize(("change", "guarantees", "scene"), BROKEN)
def test_each_broken_peerd_breaks_the_expected_guarantee(change, guarantees, scene, tmp_path, monkeypatch):
    ca = make_ca(tmp_path)
    change(monkeypatch)
    failure = next(filter(None, _failures(scene, tmp_path, ca)), None)
    assert failure is not None, "no check noticed the broken peerd"
    assert getattr(failure, "guarantee", repr(failure)) in guarantees, failure


def _failures(scene, root, ca):
    if scene is None:
        for seed in range(1, _SEEDS + 1):
            yield run_standalone(seed, root, ca).failure
        return
    (scenario,) = (each for each in SCENARIOS if each.act is scene)
    try:
        play(scenario, root, ca)
    except Violation as violation:
        yield violation
