"""East renewed its CA under a released peerd. West pins the first CA, and both still know of the second."""

import base64
import json
from types import SimpleNamespace

import pytest

from peerd.identity.succession import Proof
from peerd.kube.client import KubeClient
from peerd.kube.resources import CONFIG_MAP, ISSUERS_CONFIG_MAP, SECRET, SUCCESSION_SECRET
from peerd.model.audience import KnownCluster
from peerd.model.config import ServeConfig
from peerd.model.identity import parse_spiffe_id
from peerd.peering.renewals.own_proof import OwnProof
from peerd.peering.renewals.pins import Pins
from peerd.peering.renewals.records import read_records, write_records
from peerd.peering.renewals.stores import KEY, InObject
from peerd.transport.tls import FixedTls, TlsMaterial
from tests.promises.samples import V0_5, V0_6, V0_12, contains
from tests.support.builders.audiences import system
from tests.support.builders.identities import PEERD
from tests.support.builders.kube_objects import SYSTEM
from tests.support.fakes.fake_apiserver import kinds
from tests.support.rigs.clusters import put

RELEASES = {folder.name: json.loads((folder / "renewals.json").read_text()) for folder in (V0_5, V0_6, V0_12)}
WITH_RESTORES = RELEASES[V0_6.name]
every_release = pytest.mark.parametrize("released", RELEASES.values(), ids=list(RELEASES))


def clock(released, hours=0):
    return SimpleNamespace(time=lambda: released["at"] + 3600 * hours, monotonic=float)


def stored(tree, resource, name):
    api = kinds.cluster()
    api.put(tree)
    return InObject(KubeClient(api.transport()), resource, SYSTEM, name)


def proven(released, proof):
    """Return the CAs that west accepts after east has dialled it with *proof*, the current one first."""
    old, _ = released["cas"]
    pins = Pins(ServeConfig("kube", "unused"), None, clock(released), lambda _changes: None)
    pins.apply([system(f"east={old}")])
    pins.follow("east", Proof(proof), parse_spiffe_id(PEERD), lambda _cas: None, at_link=False)
    return pins.accepted(KnownCluster("east", old))


async def accepted(released, sample, hours):
    """Return the CAs that west accepts some *hours* after it wrote the ConfigMap *sample*."""
    old, _ = released["cas"]
    store = stored(released[sample], CONFIG_MAP, ISSUERS_CONFIG_MAP)
    pins = Pins(ServeConfig("kube", "unused"), store, clock(released, hours), lambda _changes: None)
    pins.apply([system(f"east={old}"), put("ConfigMap", released[sample])])
    await pins.refresh()
    return pins.accepted(KnownCluster("east", old))


async def own_proof(released, sample, lineage):
    """Return the proof that a cluster with *lineage* makes from the Secret *sample*."""
    own = OwnProof(
        "east", lineage, stored(released[sample], SECRET, SUCCESSION_SECRET), clock(released), float
    )
    return await own.message(FixedTls(TlsMaterial(*map(str.encode, released["tls"]))))


@every_release
async def test_a_moved_pin_stays_moved(released):
    old, new = released["cas"]
    assert await accepted(released, "issuers", hours=1) == (new, old)
    assert await accepted(released, "issuers", hours=26) == (new,)


@every_release
async def test_the_secret_of_succession_still_proves_the_renewal(released):
    assert proven(released, await own_proof(released, "succession", "uid"))[0] == released["cas"][1]


@every_release
def test_the_proof_of_a_released_peer_is_understood(released):
    assert proven(released, base64.b64decode(released["proof"]))[0] == released["cas"][1]


async def test_an_unconfirmed_ca_is_accepted_only_for_a_day():
    old, new = WITH_RESTORES["cas"]
    assert await accepted(WITH_RESTORES, "issuers, unconfirmed", hours=1) == (old, new)
    assert await accepted(WITH_RESTORES, "issuers, unconfirmed", hours=26) == (old,)


def test_a_pin_that_the_operator_has_set_again_is_read_completely():
    text = WITH_RESTORES["issuers, pinned again"]["data"][KEY]
    assert contains(json.loads(write_records(read_records(text.encode()))), json.loads(text))


async def test_a_cluster_that_is_restored_from_a_released_secret_does_not_use_its_proof():
    assert not await own_proof(WITH_RESTORES, "succession", "copy")


async def test_a_restored_cluster_still_cannot_move_the_pin_of_its_original():
    proof = await own_proof(WITH_RESTORES, "succession, restored", "copy")
    assert list(proven(WITH_RESTORES, proof)) == WITH_RESTORES["cas"]
