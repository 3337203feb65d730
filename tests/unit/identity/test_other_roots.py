"""Roots of other trust domains follow the mesh configuration (decision D14)."""

import json

from structlog.testing import capture_logs

from peerd.identity import ca_create, pem
from peerd.identity.other_roots import OtherRoots
from peerd.model.changes import ObjectChange
from peerd.model.kube.core import ConfigMap, Namespace
from peerd.model.kube.meta import ObjectKey, ObjectMeta
from peerd.model.mesh import Settings
from tests.support.builders.cas import NOW

ONE = pem.write_certificates(ca_create.make_root("one", NOW).certificate)
TWO = pem.write_certificates(ca_create.make_root("two", NOW).certificate)


def change(name="istio", namespace="istio-system", mesh=None):
    text = mesh if isinstance(mesh, str) else json.dumps(mesh or {})
    config_map = ConfigMap(metadata=ObjectMeta(name=name, namespace=namespace), data={"mesh": text})
    return ObjectChange("ConfigMap", ObjectKey(namespace, name), config_map)


def entries(*certificates):
    return {
        "caCertificates": [{"pem": text.decode(), "trustDomains": domains} for text, domains in certificates]
    }


def test_roots_are_distinguished_by_trust_domain():
    roots = OtherRoots(Settings())

    roots.apply([change(mesh=entries((ONE, ["west", "north"]), (TWO, ["west"])))])

    assert set(roots.current()) == {"west", "north"}
    assert pem.read_certificates(roots.current()["west"]) == pem.read_certificates(ONE + TWO)
    assert pem.read_certificates(roots.current()["north"]) == pem.read_certificates(ONE)


def test_an_entry_without_trust_domains_counts_for_none():
    """Otherwise one CA could be used for every domain."""
    roots = OtherRoots(Settings())

    roots.apply([change(mesh=entries((ONE, [])))])

    assert roots.current() == {}


def test_the_revisions_own_configuration_wins():
    """When the revision's ConfigMap is deleted, the general configuration applies again (decision D6)."""
    roots = OtherRoots(Settings(revision="canary"))
    roots.apply(
        [change(mesh=entries((ONE, ["west"]))), change("istio-canary", mesh=entries((TWO, ["west"])))]
    )

    assert pem.read_certificates(roots.current()["west"]) == pem.read_certificates(TWO)
    roots.apply([ObjectChange("ConfigMap", ObjectKey("istio-system", "istio-canary"), None)])
    assert pem.read_certificates(roots.current()["west"]) == pem.read_certificates(ONE)


def test_an_unreadable_file_changes_nothing():
    roots = OtherRoots(Settings())
    roots.apply([change(mesh=entries((ONE, ["west"])))])
    before = roots.current()

    roots.apply([change(mesh="{")])
    assert roots.current() == before
    with capture_logs() as logs:
        roots.apply([change(mesh=entries((ONE[:99], ["west"]), (b"", ["east"]), (TWO, ["north"])))])
    assert set(roots.current()) == {"north"}
    assert [each["field"] for each in logs] == ["caCertificates[0].pem", "caCertificates[1].pem"]


def test_other_objects_are_ignored():
    roots = OtherRoots(Settings())
    before = roots.current()

    roots.apply(
        [
            change("other", mesh=entries((ONE, ["west"]))),
            change(namespace="shop", mesh=entries((ONE, ["west"]))),
            ObjectChange("Namespace", ObjectKey("", "istio"), Namespace()),
        ]
    )

    assert roots.current() is before
