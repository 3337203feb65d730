"""If the API server has the ServiceImport CRD, peerd writes ServiceImports and keeps them up to date."""

import pytest

from peerd.model.address import AppProtocol
from peerd.model.federation import FederatedPort
from peerd.model.generated import GeneratedServiceImport
from tests.support.builders.generated_objects import NOBODY, WEST, Process, puts
from tests.support.fakes.fake_objects import FakeObjects

NAME = ("serviceimports", "shop", "reviews")


def an_import(**more):
    given = {
        "addresses": ("240.64.0.9", "fdf0:6d65:7368::9"),
        "ports": (FederatedPort(80, "http", app_protocol=AppProtocol.HTTP11),),
        "clusters": ("east", "west"),
    }
    return GeneratedServiceImport("shop", "reviews", **(given | more))


async def started(*generated, api=None, unheard=NOBODY, allowed=True):
    rig = Process(api or FakeObjects())
    rig.kept.allow_imports(allowed)
    rig.kept.update(puts(*generated))
    rig.kept.start(unheard)
    await rig.settle()
    return rig


async def test_a_service_import_has_the_fields_of_the_standard():
    rig = await started(an_import())
    written = rig.api.get(*NAME)
    assert written["spec"] == {
        "type": "ClusterSetIP",
        "ips": ["240.64.0.9", "fdf0:6d65:7368::9"],
        "ipFamilies": ["IPv4", "IPv6"],
        "ports": [{"name": "http", "port": 80, "protocol": "TCP", "appProtocol": "http"}],
        "sessionAffinity": "None",
        "internalTrafficPolicy": "Cluster",
    }
    assert written["status"]["clusters"] == [{"cluster": "east"}, {"cluster": "west"}]
    (ready,) = written["status"]["conditions"]
    assert (ready["type"], ready["status"], ready["reason"]) == ("Ready", "True", "Ready")
    rig.kept.update(puts(an_import(clusters=("west",))))
    await rig.settle()
    assert rig.api.get(*NAME)["status"]["clusters"] == [{"cluster": "west"}]


@pytest.mark.parametrize(
    ("more", "spec"),
    [
        ({"headless": True, "addresses": ()}, {"type": "Headless", "ips": None}),
        (
            {"affinity_seconds": 10},
            {"sessionAffinity": "ClientIP", "sessionAffinityConfig": {"clientIP": {"timeoutSeconds": 10}}},
        ),
        ({"distribution": "PreferClose"}, {"trafficDistribution": "PreferClose"}),
        ({"distribution": "PreferNetwork"}, {"trafficDistribution": None}),
        ({"same_node": True}, {"internalTrafficPolicy": "Local"}),
    ],
)
async def test_settings_of_exporters_are_written_as_fields_of_kubernetes(more, spec):
    rig = await started(an_import(**more))
    written = rig.api.get(*NAME)["spec"]
    assert {field: written.get(field) for field in spec} == spec


async def test_nothing_is_written_to_a_server_without_the_kind():
    rig = await started(an_import(), allowed=False)
    assert rig.api.requests == []
    assert rig.kept.lacks_imports
    rig.kept.allow_imports(True)
    await rig.settle()
    assert rig.api.get(*NAME) is not None
    assert not rig.kept.lacks_imports
    rig.kept.allow_imports(False)
    rig.api.drop(*NAME)
    rig.api.requests.clear()
    await rig.settle(40)
    assert rig.api.writes == []


async def test_a_service_import_stays_while_a_peer_that_has_not_synced_may_export_it():
    first = await started(an_import())
    second = await started(an_import(clusters=("east",)), api=first.api, unheard=frozenset({WEST}))
    assert len(second.api.get(*NAME)["status"]["clusters"]) == 2
    second.kept.start(NOBODY)
    await second.settle()
    assert second.api.get(*NAME)["status"]["clusters"] == [{"cluster": "east"}]
    third = await started(api=first.api, unheard=frozenset({WEST}))
    assert third.api.get(*NAME) is not None
    third.kept.start(NOBODY)
    await third.settle()
    assert third.api.get(*NAME) is None


async def test_a_service_import_of_another_controller_is_not_changed():
    api = FakeObjects()
    theirs = {"metadata": {"namespace": "shop", "name": "reviews"}, "spec": {"ips": ["10.0.0.1"]}}
    api.put("serviceimports", theirs)
    rig = await started(an_import(), api=api)
    assert rig.api.writes == []
    assert [str(notice.ref) for notice in rig.notices] == ["ServiceImport/shop/reviews"]
