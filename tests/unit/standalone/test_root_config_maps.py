"""Every namespace has a ConfigMap with the roots. One replica updates outdated copies, at a limited rate."""

import asyncio
from contextlib import asynccontextmanager
from random import Random

import pytest

from peerd import limits
from peerd.identity.ca_bundle import CaBundle
from peerd.kube.base import Response
from peerd.kube.resources import CRL_CONFIG_MAP, ROOTS_CONFIG_MAP
from peerd.kube.watched_server import WatchedServer
from peerd.model.changes import ObjectChange
from peerd.model.keys import GENERATED_LABEL
from peerd.model.kube.core import Namespace
from peerd.model.kube.meta import ObjectKey, ObjectMeta
from peerd.standalone import root_config_maps
from peerd.standalone.root_config_maps import RootConfigMaps
from tests.simulation.loop import SimClock
from tests.support.builders.cas import bundle_of, self_signed_files
from tests.support.fakes.fake_apiserver import Faults, Scripted, kinds
from tests.support.rigs.virtual import virtual
from tests.support.waiting import background

FIRST, SECOND = bundle_of(self_signed_files()), bundle_of(self_signed_files())
ISTIOD = "pilot-discovery"


class Permission:
    held = True

    def remaining(self):
        return 9.0 if self.held else 0.0


@asynccontextmanager
async def running(*namespaces, server=None, faults=None, permit=None, **options):
    server = server or kinds.cluster()
    transport = server.transport(faults)
    maps = RootConfigMaps(
        WatchedServer(transport, "istio-system", Random(1)),
        clock=SimClock(asyncio.get_running_loop()),
        permit=permit or Permission(),
        **options,
    )
    maps.set_ca(FIRST)
    maps.apply(named(*namespaces))
    async with background(maps.run()):
        await asyncio.sleep(1)
        yield server, maps


def named(*names, terminating=False):
    metadata = ObjectMeta(deletion_timestamp="2026-01-01T00:00:00Z" if terminating else "")
    return [ObjectChange("Namespace", ObjectKey("", name), Namespace(metadata)) for name in names]


def roots(server, name=ROOTS_CONFIG_MAP):
    config_maps = server.objects("ConfigMap").items()
    return {namespace: tree["data"] for (namespace, each), tree in config_maps if each == name}


def pem(bundle):
    return {"root-cert.pem": bundle.roots_text}


def edit(server, text, manager="kubectl"):
    metadata = {"name": ROOTS_CONFIG_MAP, "namespace": "shop"}
    tree = server.objects("ConfigMap").get(("shop", ROOTS_CONFIG_MAP), {"metadata": metadata})
    data = {"root-cert.pem": text}
    server.put({**tree, "apiVersion": "v1", "kind": "ConfigMap", "data": data}, manager=manager)


def writes(server):
    return sum(method in {"PATCH", "PUT", "POST", "DELETE"} for method, _, _ in server.requests)


@virtual
async def test_every_namespace_has_the_roots_except_those_of_kubernetes():
    names = ("istio-system", "shop", "kube-system", "kube-public", "kube-node-lease")
    async with running(*names) as (server, maps):
        assert roots(server) == {"istio-system": pem(FIRST), "shop": pem(FIRST)}
        maps.apply([*named("terminating", terminating=True), *named("new")])
        await asyncio.sleep(1)
        assert roots(server).keys() == {"istio-system", "shop", "new"}
        assert maps.written == 3
    labels = [tree["metadata"]["labels"] for tree in server.objects("ConfigMap").values()]
    assert all(GENERATED_LABEL in each for each in labels)


@virtual
async def test_ztunnels_in_kube_system_get_the_roots():
    async with running("kube-system", "kube-public", ztunnels=["kube-system/ztunnel"]) as (server, _):
        assert roots(server) == {"kube-system": pem(FIRST)}


@virtual
async def test_correct_objects_are_not_written():
    async with running("istio-system", "shop") as (server, _):
        before = writes(server)
    async with running("istio-system", "shop", server=server) as (_, maps):
        await asyncio.sleep(600)
        assert writes(server) == before
        maps.set_ca(SECOND)
        await asyncio.sleep(1)
        assert roots(server) == {"istio-system": pem(SECOND), "shop": pem(SECOND)}
        await asyncio.sleep(600)
        assert writes(server) == before + 2


@virtual
async def test_manual_edits_and_deletions_are_reverted():
    async with running("shop") as (server, _):
        edit(server, "evil")
        await asyncio.sleep(1)
        assert roots(server) == {"shop": pem(FIRST)}
        server.delete("ConfigMap", "shop", ROOTS_CONFIG_MAP)
        await asyncio.sleep(1)
        assert roots(server) == {"shop": pem(FIRST)}


@virtual
async def test_config_maps_of_an_earlier_istiod_are_taken_over():
    """peerd cannot use a ConfigMap with another name, because ztunnels read only this one."""
    server = kinds.cluster()
    edit(server, "istiod's", manager=ISTIOD)
    async with running("shop", server=server):
        assert roots(server) == {"shop": pem(FIRST)}


@pytest.mark.parametrize(
    ("text", "differs"),
    [
        (FIRST.roots_text.rstrip(), False),
        ("# our root\n" + FIRST.roots_text.replace("\n", "\r\n"), False),
        (FIRST.roots_text * 2, False),
        (FIRST.roots_text + SECOND.roots_text, True),
        (SECOND.roots_text, True),
        ("no certificate", True),
    ],
    ids=["no last line end", "comment and CRLF", "twice", "one more", "another", "damaged"],
)
@virtual
async def test_istiods_config_map_is_written_only_if_its_certificates_differ(text, differs):
    """istiod copies the file of the roots as it is. It may also skip a namespace."""
    server = kinds.cluster()
    edit(server, text, manager=ISTIOD)
    async with running("shop", "skipped", server=server):
        shop = pem(FIRST) if differs else {"root-cert.pem": text}
        assert roots(server) == {"shop": shop, "skipped": pem(FIRST)}


@virtual
async def test_a_standalone_peerd_accepts_istiods_spelling_of_its_roots():
    """During a move from istiod to peerd, both run."""
    server = kinds.cluster()
    edit(server, "# our root\n" + FIRST.roots_text, manager=ISTIOD)
    async with running("shop", server=server) as (_, maps):
        assert maps.written == 0
        maps.set_ca(SECOND)
        await asyncio.sleep(1)
        assert (roots(server), maps.written) == ({"shop": pem(SECOND)}, 1)


@virtual
async def test_a_revocation_list_has_a_config_map_of_its_own():
    crl = CaBundle(FIRST.certificate, FIRST.key, (), FIRST.roots, crl=b"-----BEGIN X509 CRL-----")
    async with running("shop") as (server, maps):
        assert roots(server, CRL_CONFIG_MAP) == {}
        maps.set_ca(crl)
        await asyncio.sleep(1)
        assert roots(server, CRL_CONFIG_MAP) == {"shop": {"ca-crl.pem": "-----BEGIN X509 CRL-----"}}
        maps.set_ca(FIRST)
        await asyncio.sleep(1)
        assert roots(server, CRL_CONFIG_MAP).keys() == {"shop"}


@virtual
async def test_a_revocation_list_that_is_removed_before_its_write_is_not_written():
    permit = Permission()
    permit.held = False
    async with running("shop", permit=permit) as (server, maps):
        maps.set_ca(CaBundle(FIRST.certificate, FIRST.key, (), FIRST.roots, crl=b"-----BEGIN X509 CRL-----"))
        maps.set_ca(SECOND)
        permit.held = True
        await asyncio.sleep(3)
        assert (roots(server), roots(server, CRL_CONFIG_MAP)) == ({"shop": pem(SECOND)}, {})


@virtual
async def test_only_the_lease_holder_writes():
    permit = Permission()
    permit.held = False
    async with running("shop", permit=permit) as (server, _):
        await asyncio.sleep(100)
        assert writes(server) == 0
        permit.held = True
        await asyncio.sleep(2)
        assert roots(server) == {"shop": pem(FIRST)}


@virtual
async def test_a_write_ends_when_the_lease_is_lost():
    """The API server needs 20 s for the write, and by then another replica holds the Lease."""
    faults, permit = Scripted(), Permission()
    faults.answer("/namespaces/shop/configmaps", 20.0)
    async with running("shop", faults=faults, permit=permit) as (server, _):
        await asyncio.sleep(4)
        permit.held = False
        await asyncio.sleep(60)
        assert writes(server) == 0
        permit.held = True
        await asyncio.sleep(3)
        assert roots(server) == {"shop": pem(FIRST)}


@virtual
async def test_a_refused_write_delays_only_its_own_namespace():
    faults = Scripted()
    faults.answer("/namespaces/a/configmaps", Response(429, b"later", retry_after=30.0))
    async with running("a", "b", faults=faults) as (server, maps):
        assert list(roots(server)) == ["b"]
        maps.apply(named("a"))  # a change does not cause an earlier retry
        await asyncio.sleep(28)
        assert list(roots(server)) == ["b"]
        await asyncio.sleep(2)
        assert roots(server).keys() == {"a", "b"}


class Quota(Faults):
    """Refuses writes of ConfigMaps in some namespaces, or delays them as long as a webhook can."""

    def __init__(self, answer):
        self.answer = answer

    async def before(self, method, path):
        if method != "PATCH" or "/namespaces/full" not in path:
            return None
        if self.answer is None:
            await asyncio.sleep(30)
        return self.answer or Response(500, b'{"message":"failed calling webhook: deadline exceeded"}')


@pytest.mark.parametrize(
    "answer", [Response(403, b'{"message":"exceeded quota: few"}'), Response(500, b""), None]
)
@virtual
async def test_namespaces_that_refuse_config_maps_delay_no_other(answer):
    full = (f"full{number}" for number in range(100))
    async with running(*full, faults=Quota(answer)) as (server, maps):
        await asyncio.sleep(300)
        for number in range(10):
            maps.apply(named(f"new{number}"))
            await asyncio.sleep(0.5)
            assert f"new{number}" in roots(server)
            await asyncio.sleep(60)


@virtual
async def test_a_namespace_that_is_deleted_meanwhile_is_no_failure():
    faults = Scripted()
    faults.answer("/namespaces/a/configmaps", Response(404, b'{"message":"namespaces \\"a\\" not found"}'))
    ending = b'{"message":"unable to create new content in namespace b because it is being terminated"}'
    faults.answer("/namespaces/b/configmaps", Response(403, ending))
    async with running("a", "b", "c", faults=faults) as (server, _):
        assert roots(server).keys() == {"c"}


@virtual
async def test_an_endless_fight_with_another_program_is_limited():
    before = limits.hits(limits.OBJECT_WRITES)
    async with running("shop") as (server, maps):
        for _ in range(100):
            await asyncio.sleep(0.5)
            edit(server, "x")
        assert maps.written <= limits.OBJECT_WRITES.value + 6
    assert limits.hits(limits.OBJECT_WRITES) > before


@virtual
async def test_writes_per_second_are_limited():
    before = limits.hits(limits.KUBE_WRITES)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(root_config_maps, "KUBE_WRITES", limits.KUBE_WRITES._replace(value=10))
        async with running(*(f"n{number}" for number in range(100))) as (server, _):
            await asyncio.sleep(4)
            assert 50 <= len(roots(server)) <= 65
            await asyncio.sleep(6)
            assert len(roots(server)) == 100
    assert limits.hits(limits.KUBE_WRITES) > before


@virtual
async def test_the_writer_is_behind_while_a_namespace_has_other_roots():
    """peerd tells its peers that it is behind, because workloads that start now may get the old roots."""
    permit = Permission()
    async with running("istio-system", "shop", permit=permit) as (_, maps):
        assert not maps.behind
        permit.held = False
        maps.set_ca(SECOND)
        assert maps.behind
        permit.held = True
        await asyncio.sleep(60)
        assert not maps.behind
