"""A real Envoy admits only chosen clusters, and knows a cluster by the key that signed the certificate."""

import asyncio
import contextlib
import time

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding
from cryptography.x509.name import _ASN1Type

from peerd.gateway.revocations import revoked
from peerd.identity import pem, x509_builder
from peerd.identity.ca_names import subject_problems
from peerd.identity.x509_builder import Issuer, utc
from peerd.limits import GATEWAY_ISSUERS
from peerd.model.audience import Audience, KnownCluster
from peerd.model.gateway_config import (
    CHOSEN_CLUSTERS,
    PAST_WAYPOINT,
    GatewayCluster,
    LocalEgress,
    NamespaceEgress,
    RefusedWaypoint,
)
from peerd.transport.tls import TlsMaterial, public_key_sha256
from tests.support.builders import cas
from tests.support.builders.identities import START
from tests.support.fakes import hand_made
from tests.support.rigs.envoys import StaticEnvoy, all_rules
from tests.support.rigs.ports import address_block
from tests.support.waiting import until

OPEN, CHOSEN, NOBODYS = (f"{name}.shop.mesh.internal:80" for name in ("open", "chosen", "nobodys"))
GUARDED = "guarded.shop.svc.cluster.local:80"


def authority(name, issuer=None, key=None):
    """Return a CA that may sign other CAs. Without *issuer* it is a root."""
    subject = cas.ca(name).certificate.subject
    key = key or pem.new_key()
    end = utc(START + 99 * cas.DAY)
    return Issuer(x509_builder.sign_ca(subject, key, utc(START), end, issuer=issuer), key)


ROOT = authority("root")
EAST, NORTH = authority("east", ROOT), authority("north", ROOT)
OWN_ROOT = authority("east")  # of a cluster whose CA is itself a root; it has the name of east's CA
KINDS = [
    authority("rsa", ROOT, pem.new_key(use_rsa=True)),
    authority("p-384", ROOT, ec.generate_private_key(ec.SECP384R1())),
    authority("p-521", ROOT, ec.generate_private_key(ec.SECP521R1())),
]


def audience(*authorities):
    return Audience(
        tuple(KnownCluster("chosen", public_key_sha256(each.certificate)) for each in authorities)
    )


@contextlib.asynccontextmanager
async def running(
    directory, chosen, *, importers=None, serials=(), pod_does=lambda _reader, writer: writer.close()
):
    pod = f"{address_block()}.10"
    names = (
        OPEN,
        CHOSEN_CLUSTERS + CHOSEN,
        CHOSEN_CLUSTERS + NOBODYS,
        PAST_WAYPOINT + GUARDED,
        PAST_WAYPOINT + OPEN,
    )
    gateway = StaticEnvoy(directory, {name: [pod] for name in names})
    roots = pem.write_certificates(ROOT.certificate, OWN_ROOT.certificate).decode()
    gateway.other_pem = (("east.example", roots), ("north.example", roots))
    gateway.audiences, gateway.importers = {CHOSEN: chosen, NOBODYS: Audience()}, importers
    gateway.revoked = serials
    server = await asyncio.start_server(pod_does, pod, 15008)
    async with server, gateway.running():
        yield gateway
    assert "script log" not in gateway.log.read_text()


def certificate(gateway, signer, attached=None, domain="east.example"):
    key, now = pem.new_key(), time.time()
    uri = x509_builder.uri_san(f"spiffe://{domain}/ns/shop/sa/client")
    leaf = x509_builder.sign_leaf(signer, key.public_key(), [uri], utc(now), utc(now + 3600))
    chain = [each.certificate for each in ((signer,) if attached is None else attached)]
    return TlsMaterial(pem.write_certificates(leaf, *chain), pem.write_key(key), gateway.ca.roots_pem)


async def statuses(gateway, signer, *names, attached=None, domain="east.example", headers=None):
    """Call *names* with a certificate of *signer* and the *attached* CAs."""
    shown = certificate(gateway, signer, attached, domain)
    return [await hand_made.connect(gateway.hbone, shown, name, headers=headers) for name in names]


async def test_only_the_key_that_signed_a_certificate_counts(tmp_path):
    lookalike = authority("east", NORTH)
    async with running(tmp_path, audience(EAST)) as gateway:
        assert await statuses(gateway, EAST, OPEN, CHOSEN, NOBODYS, CHOSEN) == [200, 200, 503, 200]
        assert await statuses(gateway, NORTH, OPEN, CHOSEN, domain="north.example") == [200, 503]
        for signer, attached in {
            "for east's domain": (NORTH, [NORTH]),
            "with east's CA attached last": (NORTH, [NORTH, EAST]),
            "with east's CA attached first": (NORTH, [EAST, NORTH]),
            "by a CA with the name of east's": (lookalike, [lookalike, NORTH, EAST]),
            "by a root with the name of east's CA": (OWN_ROOT, [EAST]),
            "by the common root": (ROOT, [EAST]),
        }.values():
            assert await statuses(gateway, signer, OPEN, CHOSEN, attached=attached) == [200, 503], attached
        await gateway.until_logged(f'"src.issuer":"{public_key_sha256(NORTH.certificate)}"')
        await gateway.until_logged('"route":"cluster-not-chosen"')

        # A refused name looks like one that does not exist, however it is spelt.
        unknown = "unknown.shop.mesh.internal:80"
        for spell in (str, str.upper, lambda name: name.replace(":", ".:"), lambda name: f"{name}80"):
            first, second = await statuses(gateway, NORTH, spell(CHOSEN), spell(unknown))
            assert first == second != 200

        # The header that selects Envoy's cluster is not the caller's to set.
        steering = {"x-peerd-cluster": CHOSEN_CLUSTERS + NOBODYS}
        assert await statuses(gateway, NORTH, CHOSEN, NOBODYS, headers=steering) == [503, 503]
        assert await statuses(gateway, EAST, CHOSEN, headers={"x-peerd-cluster": "none"}) == [200]


async def test_every_kind_of_ca_can_be_chosen_and_revoked(tmp_path, monkeypatch):
    """The gateway has more callers here than it remembers."""
    monkeypatch.setattr("peerd.gateway.envoy_routes.GATEWAY_ISSUERS", GATEWAY_ISSUERS._replace(value=2))
    serials, _ = revoked(cas.revocations(ROOT, EAST.certificate.serial_number))
    async with running(tmp_path, audience(EAST, OWN_ROOT, *KINDS), serials=serials) as gateway:
        for each in KINDS:
            assert await statuses(gateway, each, CHOSEN) == [200], each.certificate.subject
        assert await statuses(gateway, OWN_ROOT, CHOSEN, attached=[]) == [200]
        assert await statuses(gateway, EAST, CHOSEN) == [403]


def unusual_authority(kind, subject, issuer):
    key = ed25519.Ed25519PrivateKey.generate() if kind == "Ed25519" else pem.new_key(use_rsa=True)
    builder = unsigned(subject, issuer.certificate.subject, key)
    return Issuer(signed(builder.add_extension(x509.BasicConstraints(True, None), True), issuer), key)


def unsigned(subject, issuer_name, key):
    now = time.time()
    number = x509.random_serial_number()
    builder = x509.CertificateBuilder().subject_name(subject).issuer_name(issuer_name).serial_number(number)
    return (
        builder.public_key(key.public_key()).not_valid_before(utc(now - 60)).not_valid_after(utc(now + 3600))
    )


def signed(builder, issuer):
    """An RSA key signs with PSS."""
    if isinstance(issuer.key, ed25519.Ed25519PrivateKey):
        return builder.sign(issuer.key, None)
    pss = padding.PSS(padding.MGF1(hashes.SHA256()), padding.PSS.DIGEST_LENGTH)
    is_ec = isinstance(issuer.key, ec.EllipticCurvePrivateKey)
    return builder.sign(issuer.key, hashes.SHA256(), rsa_padding=None if is_ec else pss)


@pytest.mark.parametrize("kind", ["RSA-PSS", "Ed25519"])
async def test_a_ca_whose_signature_no_script_can_check_is_known_if_no_other_has_its_name(tmp_path, kind):
    def name(text, encoding=None):
        return x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, text, encoding)])

    async def status(signer, *attached, issuer_name=None):
        key, uri = pem.new_key(), x509_builder.uri_san("spiffe://east.example/ns/shop/sa/client")
        builder = unsigned(x509.Name([]), issuer_name or signer.certificate.subject, key)
        builder = builder.add_extension(x509.KeyUsage(True, *[False] * 8), True)
        leaf = signed(builder.add_extension(x509.SubjectAlternativeName([uri]), True), signer)
        chain = pem.write_certificates(leaf, *(each.certificate for each in attached))
        shown = TlsMaterial(chain, pem.write_key(key), gateway.ca.roots_pem)
        reported[:] = subject_problems(chain, gateway.ca.roots_pem, "istio-system")
        return await hand_made.connect(gateway.hbone, shown, OPEN)

    reported = []
    linked, other = (unusual_authority(kind, name(text), ROOT) for text in ("south ca", "other ca"))
    async with running(tmp_path, Audience(), importers=audience(linked)) as gateway:
        assert await status(linked, linked) == await status(linked, linked, ROOT, other) == 200
        assert not reported
        assert await status(other, other) == await status(other, linked, other) == 503
        for alike in (name("south ca"), name(" South  CA"), name("south ca", _ASN1Type.BMPString)):
            twin = unusual_authority(kind, alike, NORTH)
            assert await status(twin, twin, NORTH, linked, issuer_name=name("south ca")) == 503, alike
            assert [each.code for each in reported] == ["CaNameConstraint"]


@pytest.mark.parametrize(("importers", "east"), [(audience(EAST), 200), (Audience(), 503)])
async def test_a_cluster_that_may_not_import_cannot_call(tmp_path, importers, east):
    async with running(tmp_path, importers, importers=importers) as gateway:
        assert await statuses(gateway, EAST, OPEN, CHOSEN) == [east, east]
        assert await statuses(gateway, NORTH, OPEN, CHOSEN, attached=[NORTH, EAST]) == [503, 503]


async def test_only_a_listed_waypoint_of_a_listed_cluster_goes_past_ours(tmp_path):
    """Our waypoint is down, so only a call that goes past it gets the status 200."""
    listed = ("spiffe://east.example/ns/shop/sa/client",)
    cluster = GatewayCluster(PAST_WAYPOINT + GUARDED, "", audience(EAST), waypoints=listed)
    said, forged = {"x-istio-source": "waypoint"}, {"x-peerd-cluster": cluster.authority}
    async with running(tmp_path, audience(EAST)) as gateway:
        await gateway.load_rules(all_rules((), None, {}, (), (), past_waypoints=[cluster]))
        assert await statuses(gateway, EAST, GUARDED, NOBODYS, headers=said) == [200, 503]
        assert await statuses(gateway, EAST, GUARDED, headers=forged) == [503]
        assert await statuses(gateway, NORTH, GUARDED, headers=said | forged) == [503]
        assert await statuses(gateway, EAST, GUARDED, headers=said, domain="north.example") == [503]


def rules_for_easts_waypoint(way, withdrawn=(), *, same_policies=False):
    identity = "spiffe://east.example/ns/shop/sa/client"
    refused = RefusedWaypoint(identity, public_key_sha256(EAST.certificate), hides_callers=way == "hides")
    cluster = GatewayCluster(
        PAST_WAYPOINT + OPEN,
        "",
        audience(EAST) if way == "passes" else Audience(),
        waypoints=(identity,),
        refused=(refused,) if way in {"hides", "circle"} else (),
        same_policies=(refused.issuer,) if same_policies else (),
    )
    return all_rules((), None, {}, withdrawn, (), past_waypoints=[cluster])


async def test_a_waypoint_is_refused_at_once_after_its_grant_and_later_after_a_fail_over(tmp_path):
    async def is_refused(signer=EAST, source="waypoint"):
        [status] = await statuses(gateway, signer, OPEN, headers={"x-istio-source": source})
        return {200: False, 503: True}[status]

    async with running(tmp_path, audience(EAST)) as gateway:
        for way in ("circle", "passes", "circle", "enters", "hides", "enters"):
            await gateway.load_rules(rules_for_easts_waypoint(way))
            assert await is_refused() == (way in {"circle", "hides"}), way
            assert not await is_refused(NORTH)
            assert not await is_refused(source="gateway")
        await gateway.load_rules(rules_for_easts_waypoint("circle"))
        assert not await is_refused()
        await until(is_refused, what="the refusal", pause=0.5)
        await gateway.load_rules(rules_for_easts_waypoint("circle", withdrawn=[NOBODYS]))
        assert await is_refused()
        await gateway.until_logged('"route":"waypoint-refused"')


async def echo(reader, writer):
    with contextlib.closing(writer), contextlib.suppress(ConnectionError):
        while data := await reader.read(1 << 16):
            writer.write(data)


async def test_an_open_tunnel_of_a_waypoint_ends_when_its_way_changes_but_a_fail_over_may_finish(tmp_path):
    said = {"x-istio-source": "waypoint"}

    def opened():
        return hand_made.open_tunnel(gateway.hbone, certificate(gateway, EAST), OPEN, said)

    async def has_ended():
        await tunnel.write(b"ping")
        return await tunnel.read() != b"ping"

    async def is_refused():
        return await statuses(gateway, EAST, OPEN, headers=said) == [503]

    async with running(tmp_path, audience(EAST), pod_does=echo) as gateway:
        for way in ("passes", "enters", "hides"):
            async with opened() as tunnel:
                assert not await has_ended()
                await gateway.load_rules(rules_for_easts_waypoint(way))
                await until(has_ended, what=f"the end after {way}", pause=0.2)
        await gateway.load_rules(rules_for_easts_waypoint("enters"))
        async with opened() as tunnel:
            await gateway.load_rules(rules_for_easts_waypoint("circle"))
            await until(is_refused, what="the refusal", pause=0.5)
            assert not await has_ended()


async def test_a_closed_port_ends_open_tunnels_except_those_with_a_grant(tmp_path):
    def opened(source):
        return hand_made.open_tunnel(
            gateway.hbone, certificate(gateway, EAST), OPEN, {"x-istio-source": source}
        )

    async def has_ended(tunnel):
        await tunnel.write(b"ping")
        return await tunnel.read() != b"ping"

    async with running(tmp_path, audience(EAST), pod_does=echo) as gateway:
        await gateway.load_rules(rules_for_easts_waypoint("passes", withdrawn=[OPEN]))
        async with opened("waypoint") as granted, opened("gateway") as other:
            await until(lambda: has_ended(other), what="the end without a grant", pause=0.5)
            assert not await has_ended(granted)


async def test_a_change_of_routes_alone_gives_a_waypoint_time_to_follow(tmp_path):
    said = {"x-istio-source": "waypoint"}

    async def is_refused():
        await tunnel.write(b"ping")
        assert await tunnel.read() == b"ping"
        return await statuses(gateway, EAST, OPEN, headers=said) == [503]

    async with running(tmp_path, audience(EAST), pod_does=echo) as gateway:
        await gateway.load_rules(rules_for_easts_waypoint("passes", same_policies=True))
        async with hand_made.open_tunnel(gateway.hbone, certificate(gateway, EAST), OPEN, said) as tunnel:
            await gateway.load_rules(rules_for_easts_waypoint("circle", same_policies=True))
            assert not await is_refused()
            await until(is_refused, what="the refusal", pause=0.5)

            async def has_ended():
                await tunnel.write(b"ping")
                return await tunnel.read() != b"ping"

            await until(has_ended, what="the end of a tunnel that the waypoint keeps", pause=0.5)


async def test_a_foreign_waypoint_stays_refused_until_its_cluster_can_know_of_the_end(tmp_path):
    async def is_admitted(signer=EAST):
        return await statuses(gateway, signer, OPEN, headers={"x-istio-source": "waypoint"}) == [200]

    identity, issuer = "spiffe://east.example/ns/shop/sa/client", public_key_sha256(EAST.certificate)
    refused = RefusedWaypoint(identity, issuer, hides_callers=True, is_foreign=True)
    cluster = GatewayCluster(PAST_WAYPOINT + OPEN, "", refused=(refused,))
    async with running(tmp_path, audience(EAST)) as gateway:
        for clusters, withdrawn in (([cluster], []), ([], []), ([], [NOBODYS])):
            await gateway.load_rules(all_rules((), None, {}, withdrawn, (), past_waypoints=clusters))
            assert (await is_admitted(), await is_admitted(NORTH)) == (False, True)
        await until(is_admitted, what="the end of the refusal", pause=0.5)


@pytest.mark.parametrize("importers", [None, audience(EAST, NORTH)], ids=["all may call", "with importers"])
async def test_our_own_callers_reach_only_the_mixed_names_that_their_egress_allows(tmp_path, importers):
    async def answers(namespace, workload, signer=EAST):
        baggage = f"k8s.cluster.name=Kubernetes,k8s.namespace.name={namespace},k8s.pod.name={workload}"
        return await statuses(gateway, signer, OPEN, CHOSEN, headers={"baggage": baggage})

    first, second = (f"shop/{name.removesuffix(':80')}" for name in (OPEN, CHOSEN))
    namespaces = (
        NamespaceEgress("shop", frozenset(), (("web", frozenset({second})), ("admin", None))),
        NamespaceEgress("batch", frozenset()),
    )
    egress = LocalEgress(((first, ""), (second, "shop")), namespaces, audience(NORTH).issuers)
    async with running(tmp_path, audience(EAST, NORTH), importers=importers) as gateway:
        await gateway.load_rules(all_rules((), None, {}, (), (), egress=egress))
        assert await answers("shop", "unknown") == [403, 403]
        assert await answers("shop", "web") == [403, 200]
        assert await answers("batch", "admin") == [403, 200], "the second name ignores other namespaces"
        for caller in (("shop", "admin"), ("free", "unknown"), ("shop", "unknown", NORTH)):
            assert await answers(*caller) == [200, 200], caller
        await gateway.until_logged('"route":"egress-denied"')
