"""Machines outside Kubernetes: which tokens belong to a machine, and which callers get a new token."""

import asyncio
import json

import pytest

from peerd.identity import machines as module
from peerd.identity.machines import TOKEN_SECONDS, Machines, MachineTokens
from peerd.kube.base import ApiUnreachableError, Response
from peerd.limits import MACHINE_TOKENS_WAITING
from peerd.model.changes import ObjectChange
from peerd.model.identity import Caller, CallerKind, SpiffeId
from peerd.model.kube.core import Namespace
from peerd.model.kube.istio import WorkloadEntry, WorkloadEntrySpec
from peerd.model.kube.meta import ObjectKey, ObjectMeta
from peerd.transport.base import StatusCode, StreamClosed
from tests.support.fakes.fake_stream import FakeStream
from tests.support.waiting import cancel


def caller(account="legacy", namespace="shop", pod=""):
    return Caller(CallerKind.WORKLOAD, SpiffeId("td", namespace, account), pod)


def namespace(name="shop", **labels):
    metadata = ObjectMeta(name=name, labels={f"peerd.io/{key}": value for key, value in labels.items()})
    return ObjectChange("Namespace", ObjectKey("", name), Namespace(metadata=metadata))


def entry(name, account, where="shop"):
    obj = None if account is None else WorkloadEntry(spec=WorkloadEntrySpec(service_account=account))
    return ObjectChange("WorkloadEntry", ObjectKey(where, name), obj)


ALLOWED = namespace(machines="true")


@pytest.mark.parametrize(
    ("who", "is_machine"),
    [
        (caller(), True),
        (caller("other"), False),
        (caller(namespace="bank"), False),
        (caller(pod="legacy-1"), False),
        (Caller(CallerKind.WORKLOAD), False),
        (Caller(CallerKind.PEER, SpiffeId("td", "shop", "legacy")), False),
    ],
    ids=["its account", "another account", "another namespace", "a Pod of it", "nobody", "by certificate"],
)
def test_only_the_account_that_an_entry_names_is_a_machine(who, is_machine):
    machines = Machines()
    machines.apply([ALLOWED, entry("vm-1", "legacy")])
    assert machines.has(who) is is_machine


def test_an_entry_counts_only_where_an_operator_allows_machines():
    """A WorkloadEntry is not enough: an operator must also label its Namespace."""
    machines = Machines()
    machines.apply([entry("vm-1", "legacy"), namespace()])
    assert not machines.has(caller())
    machines.apply([ALLOWED])
    assert machines.has(caller())
    machines.apply([namespace(machines="false")])
    assert not machines.has(caller())
    machines.apply([ALLOWED, ObjectChange("Namespace", ObjectKey("", "shop"), None)])
    assert not machines.has(caller())


def test_the_last_entry_of_an_account_ends_its_right():
    machines = Machines()
    machines.apply([ALLOWED, entry("vm-1", "legacy"), entry("vm-2", "legacy")])
    machines.apply([entry("vm-1", None)])
    assert machines.has(caller())
    machines.apply([entry("vm-2", "other")])
    assert not machines.has(caller())
    assert machines.has(caller("other"))


class Api:
    """With *status* 0, the API server is unreachable."""

    def __init__(self, status=201):
        self.status = status
        self.asked = []

    async def request(self, method, path, *, body=b"", **_options):
        if not self.status:
            raise ApiUnreachableError("no connection")
        self.asked.append((f"{method} {path}", json.loads(body)["spec"]))
        return Response(self.status, b'{"status": {"token": "new"}}' if self.status == 201 else b"{}")


async def renew(who, api):
    async def authenticate(_stream):
        return who

    stream = FakeStream([b""])
    is_machine = lambda who: who == caller()  # noqa: E731
    await MachineTokens(authenticate, is_machine, api, ("istio-ca", "other")).handle(stream)
    return b"".join(stream.sent)


async def test_a_machine_gets_a_new_token_for_its_own_account():
    """The new token has only the old token's audience, so it cannot be used to call the API server."""
    api = Api()
    assert await renew(caller(), api) == b"new"
    path = "POST /api/v1/namespaces/shop/serviceaccounts/legacy/token"
    assert api.asked == [(path, {"audiences": ["istio-ca"], "expirationSeconds": TOKEN_SECONDS})]


@pytest.mark.parametrize(
    ("who", "api", "code", "text"),
    [
        (caller("reviews"), Api(), StatusCode.PERMISSION_DENIED, "sa/reviews is not a machine"),
        (caller(), None, StatusCode.FAILED_PRECONDITION, "no API server"),
        (caller(), Api(403), StatusCode.UNAVAILABLE, "run `peerd machine add`"),
        (caller(), Api(0), StatusCode.UNAVAILABLE, "try again"),
    ],
)
async def test_other_callers_get_no_token(who, api, code, text):
    with pytest.raises(StreamClosed, match=text) as refused:
        await renew(who, api)
    assert refused.value.code is code
    assert code is not StatusCode.PERMISSION_DENIED or not api.asked


async def test_a_full_queue_refuses_and_says_so(monkeypatch):
    monkeypatch.setattr(module, "MACHINE_TOKENS_WAITING", MACHINE_TOKENS_WAITING._replace(value=1))

    class Slow(Api):
        async def request(self, *_words, **_options):
            return await asyncio.Future()

    async def authenticate(_stream):
        return caller()

    tokens = MachineTokens(authenticate, lambda _caller: True, Slow(), ("istio-ca",))
    first = asyncio.ensure_future(tokens.handle(FakeStream()))
    await asyncio.sleep(0)
    with pytest.raises(StreamClosed, match="already wait for a token"):
        await tokens.handle(FakeStream())
    await cancel(first)
