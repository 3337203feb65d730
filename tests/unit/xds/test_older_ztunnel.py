"""A ztunnel gets only what is safe for its version (wire-contract §2.6)."""

import pytest
from msgspec.structs import replace

from peerd.api.istio import security_pb2, workload_pb2
from peerd.derive.local.service_entries import PASSTHROUGH
from peerd.model.address import Mode, Service, ServicePorts, Visibility, Workload
from peerd.model.authorization import (
    Action,
    Authorization,
    Clause,
    Match,
    MatchKind,
    Rule,
    ServiceAccountMatch,
    StringMatch,
)
from peerd.model.resource import ADDRESS, AUTHORIZATION, ResourceChange
from peerd.model.ztunnel_features import lacking
from peerd.xds.core.address import decode_address, encode_address
from peerd.xds.core.authorization import decode_policy, encode_policy
from peerd.xds.core.messages import parse_delta_response
from peerd.xds.core.older import for_older
from peerd.xds.core.server import Outgoing
from peerd.xds.older_ztunnels import OlderZtunnels
from tests.support.fakes.delta_client import DeltaClient
from tests.support.reported import Reported
from tests.support.rigs.delta import NODE, drop, ztunnel_store
from tests.support.waiting import until
from tests.unit.xds.serving import response, running

PUBLIC = Service("p", "ns", "public", canonical=True)
PRIVATE = Service("p", "ns", "private", visibility=Visibility.NAMESPACE)
SECOND = Service("p", "ns", "second")
THROUGH = Service("p", "ns", "through", canonical=True, load_balancing=PASSTHROUGH)
TRIAL = Authorization("trial", "ns", rules=(Rule(),), dry_run=True)
HARMLESS = replace(TRIAL, action=Action.DENY, rules=())


def put(record):
    is_policy = isinstance(record, Authorization)
    resource = encode_policy(record) if is_policy else encode_address(record)
    return ResourceChange(AUTHORIZATION if is_policy else ADDRESS, resource.name, resource)


class Ztunnel:
    def __init__(self, version, versions=None):
        node = replace(NODE, metadata={**NODE.metadata, "ISTIO_VERSION": version})
        self.client = DeltaClient((ADDRESS, AUTHORIZATION), node, versions)
        self.held = {}

    async def connect(self, service):
        self.stream = await service.open(*self.client.start())
        for _ in range(2):
            await self.take()
        return self

    async def take(self):
        answer = await response(self.stream)
        decode = decode_address if answer.type_url == ADDRESS else decode_policy
        self.held |= {each.name: decode(each.payload) for each in answer.resources}
        for name in answer.removed:
            self.held.pop(name, None)
        await self.stream.send(self.client.accept(answer))
        return [each.name for each in answer.resources]


@pytest.mark.parametrize(
    ("version", "services", "policy"),
    [
        ("1.32-dev", {"public", "through", "second", "private"}, TRIAL),
        ("1.31.0-rc.0", {"public", "through", "second", "private"}, TRIAL),
        ("1.30.3", {"public", "through", "second"}, TRIAL),
        ("v1.29.6", {"public", "through"}, TRIAL),
        ("1.28.10", {"public", "through"}, HARMLESS),
        ("1.27.9", {"public", "through"}, HARMLESS),
        ("", {"public", "through"}, HARMLESS),
        ("unknown", {"public", "through"}, HARMLESS),
    ],
)
async def test_a_ztunnel_gets_nothing_that_it_would_misread(version, services, policy):
    async with running() as service:
        service.publish(*map(put, (PUBLIC, PRIVATE, SECOND, THROUGH, TRIAL)))
        ztunnel = await Ztunnel(version).connect(service)
        held = dict(ztunnel.held)
        # The same again as single changes, and after a reconnect of a ztunnel that sends no versions.
        for record in (PUBLIC, PRIVATE, SECOND, THROUGH, TRIAL):
            other = replace(record, rules=record.rules * 2) if record is TRIAL else replace(record, name="q")
            for state in (other, record):
                service.publish(put(state))
                await ztunnel.take()
        assert ztunnel.held == held
        stale = {ADDRESS: {"ns/private": "", "ns/second": ""}, AUTHORIZATION: {"ns/trial": ""}}
        assert (await Ztunnel(version, stale).connect(service)).held == held
    assert held.pop("ns/trial") == policy
    assert {each.hostname for each in held.values()} == services
    assert (held["ns/through"].load_balancing.mode is Mode.PASSTHROUGH) == (version != "1.27.9")


async def test_a_service_is_withdrawn_while_it_is_private_and_returns_with_its_endpoints():
    public = replace(PRIVATE, visibility=Visibility.PUBLIC, canonical=True)
    async with running() as service:
        service.publish(
            put(public), put(Workload("pod", "pod", "ns", services=(ServicePorts("ns/private", ()),)))
        )
        ztunnel = await Ztunnel("1.30.3").connect(service)
        service.publish(put(PRIVATE))
        await ztunnel.take()
        assert list(ztunnel.held) == ["pod"]
        service.publish(put(public))
        assert sorted(await ztunnel.take()) == ["ns/private", "pod"]


@pytest.mark.provokes("ZtunnelLacksFeature")
async def test_a_loss_is_reported_while_the_resource_and_such_a_ztunnel_exist():
    async with running() as service:
        problems = service.ads.older.problems
        service.publish(put(PUBLIC), put(TRIAL))
        old = await Ztunnel("1.30.3").connect(service)
        assert problems() == ()
        service.publish(put(PRIVATE))
        await old.take()
        assert problems() == (Reported("ZtunnelLacksFeature", "before 1.31", "ns/private", "=visibility"),)
        await Ztunnel("").connect(service)
        await old.stream.cancel()
        await until(lambda: len(service.registry) == 1, pause=0)
        assert [each.field for each in problems()] == ["visibility", "dry_run"]
        assert all("ISTIO_META_ISTIO_VERSION" in each.fix for each in problems())
        service.publish(drop("ns/private"), put(replace(TRIAL, dry_run=False)))
        assert problems() == ()


async def test_assumed_features_are_sent_to_every_ztunnel():
    async with running(assumed=("visibility", "canonical", "dry_run")) as service:
        service.publish(put(PRIVATE), put(TRIAL))
        assert (await Ztunnel("").connect(service)).held == {"ns/private": PRIVATE, "ns/trial": TRIAL}
        assert service.ads.older.problems() == ()


FRONT = (ServiceAccountMatch("web", "front"),)
SUFFIX = (StringMatch(MatchKind.SUFFIX, "/ns/web/sa/front"),)
EXACT = (StringMatch(MatchKind.EXACT, "td/ns/web/sa/front"),)
ANY = (StringMatch(MatchKind.PREFIX, "td/"),)


@pytest.mark.parametrize(
    ("action", "written", "added", "lost"),
    [
        (Action.ALLOW, {"service_accounts": FRONT}, {"principals": SUFFIX}, False),
        (Action.DENY, {"not_service_accounts": FRONT}, {"not_principals": SUFFIX}, False),
        (Action.ALLOW, {"service_accounts": FRONT, "principals": EXACT + ANY}, {"principals": EXACT}, True),
        (
            Action.ALLOW,
            {"service_accounts": FRONT, "principals": ANY},
            {"service_accounts": (), "principals": ()},
            True,
        ),
        (Action.DENY, {"service_accounts": FRONT, "principals": ANY}, {}, True),
    ],
)
def test_service_accounts_are_repeated_as_principals(action, written, added, lost):
    """Before 1.25, `serviceAccounts` is ignored: an ALLOW would admit too many, and a DENY refuse too few."""
    policy = Authorization("p", "ns", action=action, rules=(Rule((Clause((Match(**written),)),)),))
    message, losses = for_older(AUTHORIZATION, encode_policy(policy).frame, lacking("1.24.6"))
    (resource,) = parse_delta_response(message).resources
    assert decode_policy(resource.payload).rules[0].clauses[0].matches == (Match(**written | added),)
    assert bool(losses) is lost
    assert [each.name for each in encode_policy(policy).needs] == ["service_accounts"]


def test_a_response_is_adapted_once_and_only_if_it_needs_a_missing_feature():
    store = ztunnel_store()
    older = OlderZtunnels(store)
    lacks = older.enter("1", "1.30.3")
    for record, unchanged in ((SECOND, True), (PRIVATE, False)):
        store.commit([put(record)])
        store.close_window()
        (frame,) = store.collection(ADDRESS).snapshot()
        first, second = (older.adapt(Outgoing(ADDRESS, frame, first=True), lacks) for _ in range(2))
        assert first is second
        assert (first is frame.message) is unchanged


def test_no_field_is_added_without_a_look_at_older_ztunnels():
    """If this fails, add the new field or value to `ztunnel_features.py` and to the wire contract."""

    def count(messages, enums):
        inner = sum(len(each.fields) + count(each.nested_types, each.enum_types) for each in messages)
        return inner + sum(len(each.values) for each in enums)

    files = workload_pb2.DESCRIPTOR, security_pb2.DESCRIPTOR
    assert [
        count(each.message_types_by_name.values(), each.enum_types_by_name.values()) for each in files
    ] == [106, 37]
