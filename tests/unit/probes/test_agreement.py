"""Which confirmations of another replica count. tests/simulation/test_rest.py has whole replicas."""

from types import SimpleNamespace

import pytest

from peerd.limits import COMPARED_PATHS
from peerd.model.kube.meta import ObjectKey
from peerd.model.routing import ProbeNote
from peerd.probes.agreement import ReplicaAgreement
from peerd.probes.base import SynCount
from peerd.probes.checks import Checks
from peerd.probes.gateway_checks import GatewayChecks
from peerd.probes.results import LinkResults
from peerd.probes.services import Group, Kind, Target

WEST, NORTH = ObjectKey("ns", "west"), ObjectKey("ns", "north")


class Replica:
    def __init__(self, name):
        self.name, self.note, self.links = name, ProbeNote(), {WEST: LinkResults(), NORTH: LinkResults()}
        prober = SimpleNamespace(
            results=self.links.get,
            rely_on_replicas=lambda link, *paths: self.links[link].rely_on_replicas(*paths),
            check_soon=lambda *_: None,
        )
        self.agreement = ReplicaAgreement(prober, name)
        self.probed("", 0)

    def probed(self, failure, now, service="shop/web", link=WEST):
        results, kind = self.links[link], Kind.BEHIND_GATEWAY
        target = results.targets.setdefault(service, Target(service, kind=kind, checks=Checks()))
        results.groups.setdefault(kind, Group(link, kind)).share(target)
        target.checks.note(failure, now)
        self.agreement.note_change(link)

    def hears(self, other, now):
        """Return whether all of west is good afterwards."""
        self.note = self.agreement.exchange({other.name: other.note}, now)
        return self.links[WEST].probed() is None


def _confirmed():
    one, other = Replica("a"), Replica("b")
    one.probed("no answer", 10)
    other.probed("", 10)
    assert not one.hears(other, 10)
    other.hears(one, 11)
    assert not one.hears(other, 12), "an answer from before the question proves nothing"
    other.probed("", 14)
    other.hears(one, 14)
    assert one.hears(other, 15)
    return one, other


def test_a_confirmation_ends_when_the_other_replica_fails_too():
    one, other = _confirmed()
    other.probed("no answer", 16)
    other.hears(one, 16)
    assert not one.hears(other, 17)


def test_an_old_confirmation_does_not_hide_the_next_fault():
    one, other = _confirmed()
    one.probed("", 16)
    assert one.hears(other, 16)
    one.probed("no answer", 20)
    assert not one.hears(other, 20)


@pytest.mark.parametrize(("lost", "is_confirmed"), [(0, True), (4, False)])
def test_a_gateway_is_confirmed_only_if_its_path_loses_no_packets_after_the_question(lost, is_confirmed):
    replica, gateway = Replica("b"), GatewayChecks()
    replica.links[WEST].checks_of = lambda _name: gateway
    gateway.loss.is_measured = True
    gateway.note_check("", 0)
    gateway.loss.note(SynCount(8, 0, 0.01), 9)
    question = {"a": ProbeNote({"ns/west 192.0.2.1:15008": 10.0}, {})}
    replica.agreement.exchange(question, 10)
    gateway.note_check("", 13)
    assert not replica.agreement.exchange(question, 13).reached
    assert gateway.loss.due(13) <= 13
    gateway.loss.note(SynCount(8, lost, 0.01), 14)
    gateway.note_check("", 14)
    assert bool(replica.agreement.exchange(question, 14).reached) == is_confirmed


def test_the_broken_services_of_one_peer_leave_room_for_another():
    one = Replica("a")
    for number in range(2 * COMPARED_PATHS.value):
        one.probed("no answer", 1, f"shop/s{number}", NORTH)
    one.probed("no answer", 1)
    one.hears(Replica("b"), 1)
    assert len(one.note.missed) == COMPARED_PATHS.value
    assert "ns/west shop/web" in one.note.missed
