"""Who gets back in while the API server reviews no tokens."""

import asyncio
from random import Random
from types import SimpleNamespace

import msgspec
import pytest

from peerd.app.identity import Identity
from peerd.app.kube import join
from peerd.app.parts import Parts
from peerd.kube.base import ApiUnreachableError
from peerd.model.changes import ObjectChange
from peerd.model.config import ServeConfig
from peerd.model.kube.core import Pod
from peerd.transport.base import StreamClosed
from tests.simulation.loop import SimClock
from tests.support.fakes.fake_apiserver import Scripted, kinds
from tests.support.fakes.fake_apiserver.server import FakeToken
from tests.support.rigs.virtual import virtual

ACCOUNTS = {"stays": "ztunnel", "deleted": "ztunnel", "replaced": "ztunnel", "operator": "default"}


def pod_change(name, uid):
    pod = msgspec.convert({"metadata": {"namespace": "istio-system", "name": name, "uid": uid}}, Pod)
    return ObjectChange("Pod", pod.key, pod if uid else None)


@virtual
async def test_only_a_ztunnel_whose_pod_exists_gets_back_in():
    server, faults, clock = kinds.cluster(), Scripted(), SimClock(asyncio.get_running_loop())
    server.tokens = {
        pod: FakeToken(f"istio-system/{name}", pod=(pod, "u1")) for pod, name in ACCOUNTS.items()
    }
    config = ServeConfig("kube", "state")
    parts = Parts(None, clock, kube=await join(server.transport(faults), config, clock, Random(1)))
    identity = Identity(
        config, parts, lambda: "cluster.local", None, None, ca_address=str, is_gateway=lambda _name: False
    )

    def call(token):
        metadata = {"authorization": f"Bearer {token}"}
        return identity.authenticate(SimpleNamespace(metadata=metadata, remote="10.0.0.1:1", method="/"))

    identity.pods.apply(pod_change(pod, "u1") for pod in ACCOUNTS)
    await asyncio.gather(*map(call, ACCOUNTS))
    identity.pods.apply([pod_change("deleted", ""), pod_change("replaced", "u2")])
    for _ in ACCOUNTS:
        faults.answer("/apis/authentication.k8s.io/v1/tokenreviews", ApiUnreachableError("refused"))
    await asyncio.sleep(3600)
    assert (await call("stays")).pod_name == "stays"
    for token in ("deleted", "replaced", "operator"):
        with pytest.raises(StreamClosed):
            await call(token)
