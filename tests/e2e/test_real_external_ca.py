"""Calls between two clusters in which peerd has no signing key. A real istiod is the external CA of each.

    make test-istiod ZTUNNEL=/path/to/ztunnel ISTIO=/path/to/checkout

East is in mode standalone, and its istiod only signs. West is in mode split, and has a waypoint.
"""

import asyncio
import json
import time
import urllib.request
from contextlib import contextmanager
from functools import partial

import pytest

from peerd.identity.ca_bundle import load_bundle
from peerd.identity.own_certificate import server_certificate
from tests.e2e.test_installed import ADDRESSES, WITH_HELM, check, clusters, commands, files, in_west, is_well
from tests.e2e.test_real_istiod import (
    BEHIND_WAYPOINT,
    GLOBAL,
    ISTIO,
    ZTUNNEL,
    apply,
    definitions,
    pytestmark,
    waypoint,
)
from tests.support.builders.kube_objects import SYSTEM
from tests.support.rigs.installed.ambient import Ambient, wait_until
from tests.support.rigs.installed.istiod import CA_NAMESPACE, Istio

__all__ = ["clusters", "pytestmark"]

CERTIFICATES, CONTROL_PLANE, LINKS, _ = WITH_HELM
OTHER = {"east": "west", "west": "east"}
MODES = {"east": "standalone", "west": "split"}
HELM_INSTALL = "helm install peerd "


def two_clusters(clusters, servers):
    """Return each cluster with its shell, by name. Both shells have the certificates."""
    installed = dict(zip(ADDRESSES, map(clusters.add, ADDRESSES, servers), strict=True))
    (_, in_east), (_, there) = installed.values()
    in_east.run(commands(CERTIFICATES))
    (there.directory / "certs").symlink_to(in_east.directory / "certs")
    return installed


def own(name, text):
    return text if name == "east" else in_west(text)


def prepare(name, shell):
    """Run the manual's commands before `helm install`, except the one that stores the CA's key."""
    lines = own(name, commands(CONTROL_PLANE)).partition(HELM_INSTALL)[0].splitlines()
    shell.run("\n".join(line for line in lines if "cacerts" not in line))


def install(istio, name, cluster, shell):
    """Follow the manual, but give the CA's key to the external CA. Return that CA's address."""
    prepare(name, shell)
    if name == "east":
        address, service = istio.install_as_ca(name, cluster, shell), "istiod"
    else:
        shell.run(f"kubectl create secret generic cacerts --namespace {SYSTEM} --from-file=certs/{name}")
        istio.install(name, cluster, shell)
        address, service = f"istiod.{SYSTEM}.svc:15012", "peerd"
    # cert-manager would write this Secret.
    ca = load_bundle(shell.directory / "certs" / name, time.time())
    issued = server_certificate(ca, (f"{service}.{SYSTEM}.svc",), time.time())
    (shell.directory / "tls.crt").write_bytes(issued.certificate_chain)
    (shell.directory / "tls.key").write_bytes(issued.private_key)
    shell.run(f"kubectl create secret tls istiod-tls --namespace {SYSTEM} --cert tls.crt --key tls.key")
    install_peerd(name, cluster, shell, address)
    return address


def install_peerd(name, cluster, shell, ca):
    """Install peerd with the CA at the address *ca*, and link it to the other cluster."""
    flags = own(name, commands(CONTROL_PLANE)).partition(HELM_INSTALL)[2]
    shell.run(f"{HELM_INSTALL}--set mode={MODES[name]} --set caAddress={ca} --set replicas=1 {flags}")
    files(own(name, LINKS), shell)
    shell.run(own(name, commands(LINKS)))
    for deployment in ("peerd", "istio-eastwest"):
        cluster.until(partial(cluster.ready, deployment), f"{deployment} is ready")
    cluster.until(partial(is_well, cluster, f"istio-remote-peer-{OTHER[name]}"), "the link is well")


@pytest.fixture
def istio():
    istio = Istio(ISTIO, ISTIO / "out", definitions())
    yield istio
    istio.close()


async def test_clusters_call_each_other_without_a_key_in_peerd(two_api_servers, clusters, istio):
    installed = two_clusters(clusters, two_api_servers)
    (east, in_east), (_, there) = installed.values()
    east_ca, west_ca = await asyncio.gather(
        *(asyncio.to_thread(install, istio, name, *each) for name, each in installed.items())
    )
    with ztunnels(installed, east_ca, west_ca) as meshes:
        calls = await asyncio.to_thread(call_both_ways, meshes, there)
        assert f"peerd has its certificate from {east_ca}" in await check(east, in_east)
        await asyncio.to_thread(has_no_key, in_east)
        await asyncio.to_thread(lose_the_ca, east, in_east, calls)
        await asyncio.to_thread(add_a_root, east, in_east, calls)


@contextmanager
def ztunnels(installed, east_ca, west_ca):
    """Run a ztunnel in each cluster. A failed assertion gets the logs of both clusters."""
    (east, _), (west, _) = installed.values()
    meshes = {}
    try:
        meshes["east"] = Ambient(ZTUNNEL, east, "east", ca=east_ca)
        meshes["west"] = Ambient(ZTUNNEL, west, "west", "peerd", ca=west_ca)
        yield meshes
    except AssertionError as error:
        for name, mesh in meshes.items():
            error.add_note(f"{name}:\n{mesh.cluster.trouble()}\n{mesh.words()}")
        raise
    finally:
        for mesh in meshes.values():
            mesh.close()


def call_both_ways(meshes, in_the_west):
    """Return a function that repeats the calls."""
    east, west = meshes["east"], meshes["west"]
    east.serve("ratings", **GLOBAL)
    west.serve("details", **GLOBAL)
    west.serve("reviews", **BEHIND_WAYPOINT)
    apply(in_the_west, waypoint())
    west.cluster.until(partial(west.cluster.ready, "waypoint", "shop"), "the waypoint is ready")
    fronts = {name: mesh.pod("web", "front") for name, mesh in meshes.items()}

    def calls():
        for name, service in (("west", "ratings"), ("east", "details"), ("east", "reviews")):
            expected = f"{service} in {OTHER[name]}"
            call = partial(fronts[name].get, f"http://{service}.shop.mesh.internal/")
            assert wait_until(call, expected, 120) == expected

    calls()
    denied = partial(fronts["east"].get, "http://reviews.shop.mesh.internal/admin")
    assert wait_until(lambda: denied()[-3:], "403") == "403", "the waypoint's policy applies"
    return calls


def has_no_key(shell):
    rights = shell.run(
        f"kubectl auth can-i --list --namespace {SYSTEM} --as system:serviceaccount:{SYSTEM}:peerd"
    )
    assert "serviceentries" in rights
    assert "secrets" not in rights
    assert "istio-ca-root-cert" not in rights
    secrets = shell.run(f"kubectl get secrets --namespace {SYSTEM} --output name").split()
    assert [name for name in secrets if "sh.helm" not in name] == ["secret/istiod-tls"]


def lose_the_ca(cluster, shell, calls):
    """A rollout of peerd stops at the first new Pod while the CA is away, and ends when the CA is back."""

    def pods(prefix):
        return [pod for pod in list(cluster.pods.values()) if pod.name.startswith(prefix)]

    (old,) = pods("peerd-")
    shell.run(f"kubectl scale deployment istiod --namespace {CA_NAMESPACE} --replicas 0")
    cluster.until(lambda: not pods("istiod-"), "the CA is gone")
    shell.run(f"kubectl rollout restart deployment peerd --namespace {SYSTEM}")
    cluster.until(lambda: any("peerd has no certificate" in pod.logs() for pod in pods("peerd-")), "a report")
    calls()
    assert [pod for pod in pods("peerd-") if pod.ready] == [old]
    shell.run(f"kubectl scale deployment istiod --namespace {CA_NAMESPACE} --replicas 1")
    cluster.until(lambda: old not in pods("peerd-") and cluster.ready("peerd"), "the rollout has ended")
    cluster.until(partial(is_well, cluster, "istio-remote-peer-west"), "the link is well")
    calls()


def add_a_root(cluster, shell, calls):
    """The first step of a rotation reaches a running peerd."""
    shell.run(
        "peerd certs root --dir next\n"
        "cat next/root-cert.pem >> certs/east/root-cert.pem\n"
        f"kubectl delete secret cacerts --namespace {CA_NAMESPACE}\n"
        f"kubectl create secret generic cacerts --namespace {CA_NAMESPACE} --from-file=certs/east\n"
        f"kubectl rollout restart deployment istiod --namespace {CA_NAMESPACE}"
    )
    cluster.until(partial(trusts_two_roots, cluster), "peerd trusts both roots")
    calls()


def trusts_two_roots(cluster):
    (name,) = (pod.name for pod in list(cluster.pods.values()) if pod.name.startswith("peerd-"))
    port = cluster.pod_port(f"{SYSTEM}/{name}", 15014)
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/debug/overview", timeout=60) as page:
        return len(json.load(page)["certificates"]["roots"]) == 2
