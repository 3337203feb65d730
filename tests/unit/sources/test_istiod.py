"""Istiod's flags are reported when all Deployments are known, and when the flags change."""

import json
import random

import pytest

from peerd.kube.messages import ObjectVersion
from peerd.kube.watched_server import WatchedServer
from peerd.model.generated import Istiod, IstiodFlags
from peerd.model.kube.meta import ObjectKey
from peerd.sources.istiod import IstiodWatch
from tests.support.fakes.istiod_stand_in import MULTI_NETWORK, RIGHT, deployment

KEY = ObjectKey("istio-system", "istiod")
SAFE = IstiodFlags(True, istiods=(Istiod("default", (), has_flags=True),))


class Rig:
    def __init__(self):
        self.reported = []
        server = WatchedServer(None, "istio-system", random.Random(1))
        self.watch = IstiodWatch(server, "", self.reported.append)

    def put(self, tree):
        raw = {"type": "MODIFIED", "object": tree}
        head = ObjectVersion(KEY, "uid", "1")
        self.watch.put(head, json.dumps(raw).encode())


@pytest.fixture
def rig(monkeypatch):
    monkeypatch.setattr("peerd.sources.istiod.Reflector", lambda *_: None)
    return Rig()


def test_flags_are_reported_only_after_the_list_is_complete(rig):
    """There may be a second istiod with other flags."""
    rig.put(deployment(RIGHT))
    assert rig.reported == []
    rig.watch.listed()
    assert rig.reported == [SAFE]


def test_each_change_is_reported_once(rig):
    rig.put(deployment(RIGHT))
    rig.watch.listed()
    rig.put(deployment(RIGHT) | {"status": {"readyReplicas": 1}})
    rig.watch.listed()
    assert rig.reported == [SAFE]
    rig.put(deployment({MULTI_NETWORK: "false"}))
    assert [each.safe for each in rig.reported] == [True, False]


def test_a_deleted_istiod_changes_nothing(rig):
    rig.put(deployment(RIGHT))
    rig.watch.listed()
    rig.watch.delete(KEY)
    assert rig.reported == [SAFE]
    rig.put(deployment({}))
    assert not rig.reported[-1].safe


def test_an_invalid_deployment_changes_nothing(rig):
    rig.put(deployment(RIGHT))
    rig.watch.listed()
    rig.put({**deployment({}), "spec": []})
    assert rig.reported == [SAFE]


def test_a_missing_right_is_reported(rig):
    """Other failures are not reported: an unreachable API server may come back."""
    rig.watch.trouble("cannot connect")
    assert rig.reported == []
    rig.watch.forbidden("list deployments: 403 Forbidden: no")
    (flags,) = rig.reported
    assert "may not read Deployments" in flags.problem
    rig.put(deployment(RIGHT))
    rig.watch.listed()
    assert rig.reported[-1] == SAFE
    rig.watch.forbidden("list deployments: 403 Forbidden: no")
    assert rig.reported[-1] == SAFE


def test_an_external_ca_behind_istiod_is_noticed(rig):
    rig.put(deployment(RIGHT))
    assert not rig.watch.has_external_ca()
    rig.put(deployment({**RIGHT, "EXTERNAL_CA": "ISTIOD_RA_KUBERNETES_API"}))
    assert rig.watch.has_external_ca()
