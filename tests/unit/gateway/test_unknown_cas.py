"""How long a call of an unknown CA waits, and how much a stranger can make peerd do."""

import asyncio
from types import SimpleNamespace

from peerd.gateway.unknown_cas import AUTHORITY_HEADER, ISSUER_HEADER, UnknownCas
from peerd.limits import HELD_CALLS, UNKNOWN_CA_S, UNKNOWN_CAS
from peerd.model.audience import Audience, KnownCluster
from tests.support.rigs.virtual import virtual

OLD, NEW, OTHER = (letter * 64 for letter in "abc")
WAIT = UNKNOWN_CA_S.value


def audience(*issuers):
    return Audience(tuple(KnownCluster("east", each) for each in issuers))


class Gateway:
    def __init__(self):
        self.asked, self.chosen = [], {}
        self.cas = UnknownCas(lambda _call: asyncio.sleep(0), self.chosen.get)
        self.cas.ask_peers = self.asked.append
        self.cas.set_admitted(audience(OLD))

    async def call(self, issuer, authority="pay:80"):
        """Return whether the call is admitted, and after how many seconds."""
        answers, now = [], asyncio.get_running_loop().time

        async def send(message):
            answers.append(message)

        began, metadata = now(), {ISSUER_HEADER: issuer, AUTHORITY_HEADER: authority}
        await self.cas.answer(SimpleNamespace(metadata=metadata, admit=lambda _allowance: None, send=send))
        return bool(answers), round(now() - began)


@virtual
async def test_a_call_goes_on_when_its_ca_is_proved_unless_export_to_leaves_that_cluster_out():
    gateway = Gateway()
    gateway.chosen["secret:80"] = audience(OTHER)
    asyncio.get_running_loop().call_later(2, gateway.cas.set_admitted, audience(OLD, NEW))
    calls = gateway.call(NEW), gateway.call(NEW, "secret:80"), gateway.call(OLD, "secret:80")
    assert await asyncio.gather(*calls) == [(True, 2), (False, 2), (False, 0)]
    assert gateway.asked == [NEW]


@virtual
async def test_a_stranger_waits_once_and_an_unlinked_cluster_never():
    gateway = Gateway()
    assert [await gateway.call(OTHER) for _ in range(2)] == [(False, WAIT), (False, 0)]
    gateway.cas.set_admitted(audience())
    assert await gateway.call(OLD) == await gateway.call("unknown") == (False, 0)
    assert gateway.asked == [OTHER]


@virtual
async def test_questions_and_waiting_calls_have_limits():
    gateway = Gateway()
    results = await asyncio.gather(*(gateway.call(f"{number:064x}") for number in range(100)))
    assert len(gateway.asked) == results.count((False, WAIT)) == UNKNOWN_CAS.value
    await asyncio.sleep(60)
    results = await asyncio.gather(*(gateway.call(NEW) for _ in range(HELD_CALLS.value + 1)))
    assert results.count((False, 0)) == 1
