"""`/debug` has the same rules for callers as the debug types over xDS (D42)."""

import pytest

from peerd.identity.authentication import REFUSAL, by_token, chain
from peerd.identity.authorisation import Authorisation
from peerd.identity.debug_access import DebugAccess
from peerd.identity.tokens import TokenRefusedError, VerifiedToken
from peerd.model.identity import SpiffeId

ACCOUNTS = {
    "istioctl's": ("istio-system", "default"),
    "ztunnel's": ("istio-system", "ztunnel"),
    "reviews'": ("shop", "reviews"),
}


class Verifier:
    async def verify(self, token):
        if token not in ACCOUNTS:
            raise TokenRefusedError("the signature does not hold")
        return VerifiedToken(*ACCOUNTS[token], "", "")


def access(*steps, loopback=False):
    authorisation = Authorisation({"istio-system/ztunnel"}, "istio-system")
    return DebugAccess(chain(*steps), authorisation, loopback=loopback)


BY_TOKEN = by_token(Verifier(), lambda: "cluster.local", lambda: ("east",))
TOKENS = access(BY_TOKEN)
OPEN = access(BY_TOKEN, loopback=True)


async def ask(token, who=TOKENS, address="127.0.0.1", **headers):
    """Return the status and text of a refusal, or None."""
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    if token:
        headers["authorization"] = f"Bearer {token}"
    return await who(headers, address)


async def test_an_operator_of_the_system_namespace_may_look():
    assert await ask("istioctl's") is None


async def test_without_a_valid_credential_no_caller_is_admitted():
    assert await ask("forged") == (401, REFUSAL)
    status, message = await ask("")
    assert status == 401
    assert message.startswith(f"{REFUSAL}; show a token")


@pytest.mark.parametrize("address", ["127.0.0.1", "127.8.9.10", "::1", "::ffff:127.0.0.1"])
@pytest.mark.parametrize(
    "host",
    ["localhost:15014", "LOCALHOST", "127.0.0.1:8080", "127.5.5.5", "[::1]:15014", "peerd.localhost:1"],
)
async def test_loopback_needs_no_token_if_the_setting_allows_it(address, host):
    assert await ask("", OPEN, address, host=host) is None
    assert (await ask("", TOKENS, address, host=host)).status == 401


@pytest.mark.parametrize(
    "address", ["10.0.0.7", "fd00::7", "::ffff:10.0.0.7", "127.0.0.6", "192.168.127.1", "::", "", "x"]
)
async def test_everybody_else_needs_a_token(address):
    """Requests from 127.0.0.6 need a token too, because a sidecar forwards other callers from there."""
    assert (await ask("", OPEN, address, host="localhost")).status == 401
    assert await ask("istioctl's", OPEN, address, host="peerd.istio-system") is None


@pytest.mark.parametrize(
    "host",
    [
        "evil.example", "evil.example:15014", "localhost.evil.example", "notlocalhost", "127.0.0.1.evil.ex",
        "", "10.0.0.7", "[::2]:1", "localhost:x", "evil@localhost", "localhost, evil.example", "[",
    ],
)  # fmt: skip
async def test_a_foreign_host_name_is_refused(host):
    """Another site's name may resolve to our address (DNS rebinding)."""
    status, message = await ask("", OPEN, host=host)
    assert status == 403
    assert "open http://localhost" in message
    assert await ask("istioctl's", OPEN, host=host) is None


@pytest.mark.parametrize(
    "headers",
    [
        {"sec_fetch_site": "cross-site"},
        {"sec_fetch_site": "same-site"},
        {"origin": "http://evil.example"},
        {"origin": "http://localhost:8080"},
        {"origin": "null"},
        {"origin": "http://["},
    ],
)
async def test_a_request_by_a_page_of_another_site_is_refused(headers):
    status, message = await ask("", OPEN, host="localhost:15014", **headers)
    assert status == 403
    assert "type http://localhost:15014/ into a new tab" in message


@pytest.mark.parametrize("site", ["none", "same-origin"])
async def test_a_typed_address_and_our_own_links_are_answered(site):
    headers = {"sec_fetch_site": site, "origin": "http://localhost:15014"}
    assert await ask("", OPEN, host="localhost:15014", **headers) is None


@pytest.mark.parametrize("name", ["x_forwarded_for", "forwarded", "x_real_ip", "x_forwarded_host", "via"])
async def test_a_proxy_in_our_pod_does_not_open_the_page_to_others(name):
    assert (await ask("", OPEN, host="localhost", **{name: "10.0.0.7"})).status == 401


async def test_a_caller_with_a_token_is_judged_by_its_token():
    assert (await ask("forged", OPEN, host="localhost")).status == 401
    assert (await ask("ztunnel's", OPEN, host="localhost")).status == 401


async def test_a_token_of_another_cluster_is_refused():
    headers = {"authorization": "Bearer istioctl's", "clusterid": "west"}
    assert await TOKENS(headers, "127.0.0.1") == (401, REFUSAL)


@pytest.mark.parametrize("token", ["ztunnel's", "reviews'"])
async def test_a_node_proxy_and_a_workload_are_refused_with_the_reason(token):
    namespace, account = ACCOUNTS[token]
    _, refusal = await ask(token)
    assert str(SpiffeId("cluster.local", namespace, account)) in refusal
    assert "use a token of an account in istio-system" in refusal


async def test_where_no_token_can_be_verified_everybody_is_refused():
    assert await ask("istioctl's", access()) == (401, REFUSAL)
