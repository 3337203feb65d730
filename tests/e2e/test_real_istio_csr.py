"""Calls between two clusters that get all certificates from a real istio-csr.

    make test-istiod ZTUNNEL=/path/to/ztunnel ISTIO=/path/to/checkout ISTIO_CSR=/path/to/checkout

The checkout needs the program `istio-csr` in its folder `out`. Its own chart installs it, with the values in
the manual. cert-manager is a stand-in. East is in mode standalone. West is in mode addon, and has a waypoint.
"""

import asyncio
import os
import re
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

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
from tests.e2e.installing import check, clusters, files, in_west, section
from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.go_build import module_directory
from tests.support.rigs.installed import images
from tests.support.rigs.installed.cert_manager import CertManager

__all__ = ["clusters", "istio"]

ISTIO_CSR = Path(os.environ.get("PEERD_TEST_ISTIO_CSR", ""))
pytestmark = [
    pytest.mark.timeout(1800),
    pytest.mark.skipif(Path() == ISTIO_CSR, reason="make test-istiod ISTIO_CSR=/path/to/checkout"),
]

MANUAL = section("docs/optional/external-ca.md", "No signing key in peerd")
(ADDRESS,) = re.findall(r"^caAddress: (\S+)", MANUAL, flags=re.MULTILINE)
NAME, NAMESPACE, _ = ADDRESS.split(".")
HELM = f"helm upgrade --install {NAME} {ISTIO_CSR}/deploy/charts/istio-csr --namespace {NAMESPACE}"


def install(istio, stack, name, cluster, shell):
    """Follow the manual. Return the cluster's cert-manager."""
    prepare(name, shell)
    definitions = module_directory(ISTIO_CSR, "github.com/cert-manager/cert-manager") / "deploy/crds"
    for kind in ("certificates", "certificaterequests"):
        shell.run(f"kubectl apply --server-side --filename {definitions}/cert-manager.io_{kind}.yaml")
    files(MANUAL if name == "east" else in_west(MANUAL), shell)
    shell.run(f"{HELM} --create-namespace --values istio-csr.yaml")
    cert_manager = CertManager(cluster, shell.directory / "certs" / name)
    stack.callback(cert_manager.close)
    roots = kube_object("ConfigMap", "istio-ca-root-cert", SYSTEM)
    cluster.until(partial(cluster.api.admin.get, roots), "istio-csr has written the roots")
    if name == "west":
        istio.install(name, cluster, shell, ca=ADDRESS)
    install_peerd(name, cluster, shell, ADDRESS)
    return cert_manager


async def test_istio_csr_certifies_both_clusters(two_api_servers, clusters, istio, monkeypatch):
    image = images.Image(("/csr/istio-csr",), {}, 65532, {"/csr": str(ISTIO_CSR / "out")})
    monkeypatch.setitem(images.OTHERS, f"quay.io/jetstack/{NAME}", image)
    installed = two_clusters(clusters, two_api_servers)
    (east, in_east), (_, there) = installed.values()
    with ExitStack() as stack:
        of_east, of_west = await asyncio.gather(
            *(asyncio.to_thread(install, istio, stack, name, *each) for name, each in installed.items())
        )
        meshes = stack.enter_context(ztunnels(installed, ADDRESS, ADDRESS))
        calls = await asyncio.to_thread(call_both_ways, meshes, there)
        assert {"peerd", "istio-eastwest", "front", "ratings"} <= accounts(of_east)
        assert {"peerd", "istio-eastwest", "front", "details", "waypoint"} <= accounts(of_west)
        assert f"peerd has its certificate from {ADDRESS}" in await check(east, in_east)
        for shell in (in_east, there):
            await asyncio.to_thread(has_no_key, shell)
        await asyncio.to_thread(add_a_root, east, in_east)
        await asyncio.to_thread(calls)


def accounts(cert_manager):
    return {name.rpartition("/sa/")[2] for name in cert_manager.signed}


def add_a_root(cluster, shell):
    shell.run(
        "peerd certs root --dir next\n"
        "cat certs/root-cert.pem next/root-cert.pem > roots.pem\n"
        f"kubectl create configmap mesh-roots --namespace {NAMESPACE} --from-file=roots.pem\n"
        f"{HELM} --values istio-csr.yaml --values istio-csr-roots.yaml"
    )
    cluster.until(partial(trusts_two_roots, cluster), "peerd trusts both roots")
