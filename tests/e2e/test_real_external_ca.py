"""Calls between two clusters in which peerd has no signing key. A real istiod is the external CA of each.

    make test-istiod ZTUNNEL=/path/to/ztunnel ISTIO=/path/to/checkout

East is in mode standalone, and its istiod only signs. West is in mode addon, and has a waypoint.
"""

import asyncio
import re
import time
from functools import partial

from peerd.identity.ca_bundle import load_bundle
from peerd.identity.own_certificate import server_certificate
from tests.e2e.external_ca import (
    call_both_ways,
    has_no_key,
    install_peerd,
    istio,
    prepare,
    trusts_two_roots,
    two_clusters,
    ztunnels,
)
from tests.e2e.installing import check, clusters, is_well
from tests.e2e.istiods import ISTIOCTL, pytestmark
from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.rigs.installed.istiod import CA_NAMESPACE

__all__ = ["clusters", "istio", "pytestmark"]


def install(istio, name, cluster, shell):
    """Follow the manual, but give the CA's key to the external CA. Return that CA's address."""
    prepare(name, shell)
    if name == "east":
        address = istio.install_as_ca(name, cluster, shell)
        # cert-manager would write this Secret.
        ca = load_bundle(shell.directory / "certs" / name, time.time())
        issued = server_certificate(ca, (f"istiod.{SYSTEM}.svc",), time.time())
        (shell.directory / "tls.crt").write_bytes(issued.certificate_chain)
        (shell.directory / "tls.key").write_bytes(issued.private_key)
        shell.run(f"kubectl create secret tls istiod-tls --namespace {SYSTEM} --cert tls.crt --key tls.key")
    else:
        shell.run(f"kubectl create secret generic cacerts --namespace {SYSTEM} --from-file=certs/{name}")
        istio.install(name, cluster, shell)
        address = f"istiod.{SYSTEM}.svc:15012"
    install_peerd(name, cluster, shell, address)
    return address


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
        await asyncio.to_thread(read_with_istioctl, meshes["east"], in_east)
        await asyncio.to_thread(lose_the_ca, east, in_east, calls)
        await asyncio.to_thread(add_a_root, east, in_east, calls)


def read_with_istioctl(mesh, shell):
    """Check that the real istioctl can read the answers of a standalone peerd and its ztunnel."""
    service = mesh.cluster.api.admin.get(kube_object("Service", "istiod", SYSTEM))
    port = mesh.cluster.forward(service["spec"]["clusterIP"], 15012)
    where = f"--xds-address 127.0.0.1:{port} --authority istiod.{SYSTEM}.svc"
    assert "ztunnel-1.istio-system" in shell.run(f"{ISTIOCTL} proxy-status {where}")
    (shell.directory / "ztunnel.json").write_text(mesh.configuration())
    output = shell.run(f"{ISTIOCTL} ztunnel-config service --file ztunnel.json")
    assert re.search(r"shop +details +240\.\S+", output), output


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
