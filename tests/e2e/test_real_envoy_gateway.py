"""Tests the Envoy Gateway recipe in docs/apps/ingress.md with a real Envoy Gateway, Envoy and ztunnel.

    make test-envoy-gateway ZTUNNEL=/path/to/ztunnel ENVOY_GATEWAY=/path/to/checkout

The checkout must have the program `envoy-gateway` in its folder `bin`. The test uses the unpackaged chart of
the checkout.
"""

import asyncio
import os
import shutil
from functools import partial
from pathlib import Path

import pytest

from tests.e2e.installing import ADDRESSES, clusters, install_with_helm, section
from tests.support.rigs.documented import BLOCK
from tests.support.rigs.installed import images
from tests.support.rigs.installed.ambient import NODE, Ambient
from tests.support.waiting import eventually_equal

__all__ = ["clusters"]

ZTUNNEL = Path(os.environ.get("PEERD_TEST_ZTUNNEL", ""))
SOURCE = Path(os.environ.get("PEERD_TEST_ENVOY_GATEWAY", ""))
pytestmark = [
    pytest.mark.timeout(900),
    pytest.mark.skipif(Path() == SOURCE, reason="make test-envoy-gateway ZTUNNEL=… ENVOY_GATEWAY=…"),
]

_NAMESPACE = "envoy-gateway-system"
_IMAGE = "envoyproxy/gateway"
_ROUTES = """
apiVersion: v1
kind: Service
metadata: {name: reviews, namespace: shop, labels: {solo.io/service-scope: global-only}}
spec: {selector: {app: reviews}, ports: [{name: http, port: 80, targetPort: 8080}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web, namespace: shop}
spec:
  gatewayClassName: ambient
  listeners: [{name: http, port: 8000, protocol: HTTP}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: reviews, namespace: shop}
spec:
  parentRefs: [{name: web}]
  rules: [{backendRefs: [{name: reviews, port: 80}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: reviews, namespace: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: reviews}]
  timeout: {http: {maxConnectionDuration: 5s}}
"""


async def test_envoy_gateway_reaches_other_clusters(two_api_servers, clusters):
    """Call from outside the mesh. West answers at first. After east gets a Pod, east answers."""
    installed = await install_with_helm(two_api_servers, clusters)
    meshes = [Ambient(ZTUNNEL, installed[name][0], name) for name in ("east", "west")]
    try:
        await asyncio.to_thread(_call, meshes, installed)
    finally:
        for mesh in meshes:
            mesh.close()


def _install(shell):
    """Install Envoy Gateway with its own chart. Fill in the image names, as a release would."""
    binaries = {"/gateway": str(SOURCE / "bin")}
    images.OTHERS[_IMAGE] = images.Image(
        ("envoy-gateway",), {"PATH": f"/gateway:{images.PATH}"}, 65532, binaries
    )
    chart = shell.directory / "gateway-helm"
    shutil.copytree(SOURCE / "charts/gateway-helm", chart, copy_function=shutil.copyfile)
    values = (chart / "values.tmpl.yaml").read_text()
    for name, value in (
        ("GatewayImagePullPolicy", "IfNotPresent"),
        ("GatewayImage", f"docker.io/{_IMAGE}:1"),
    ):
        values = values.replace(f"${{{name}}}", value)
    (chart / "values.yaml").write_text(values)
    definitions = chart / "charts/crds/crds"
    shell.run(
        f"kubectl apply --server-side --force-conflicts --recursive --filename {definitions}\n"
        f"rm -r {definitions}\n"
        f"helm install eg {chart} --namespace {_NAMESPACE} --create-namespace"
        " --set crds.enabled=false --set topologyInjector.enabled=false"
    )


def _call(meshes, installed):
    (east, in_east), _ = installed["east"], installed["west"]
    in_the_east, in_the_west = meshes
    in_the_west.serve("reviews", **{"solo.io/service-scope": "global"})
    outside = in_the_west.pod("web", "front")
    _install(in_east)
    east.until(partial(east.ready, "envoy-gateway", _NAMESPACE), "Envoy Gateway is ready")

    recipe = next(
        words
        for _, words in BLOCK.findall(section("docs/apps/ingress.md", "Another ingress"))
        if "EnvoyProxy" in words
    )
    pod = "pod: {labels: {istio.io/dataplane-mode: ambient}"
    assert pod in recipe
    on_node = recipe.replace(pod, f"{pod}, nodeSelector: {{kubernetes.io/hostname: {NODE}}}")
    (in_east.directory / "recipe.yaml").write_text(f"{on_node}\n---\n{_ROUTES}")
    in_east.run("kubectl create namespace shop\nkubectl apply --filename recipe.yaml")

    def proxy():
        return next((pod for pod in list(east.pods.values()) if pod.name.startswith("envoy-shop-web")), None)

    in_the_east.adopt(east.until(proxy, "Envoy Gateway starts an Envoy"))
    call = partial(outside.get, f"http://{ADDRESSES['east']}:8000/")
    eventually_equal(call, "reviews in west", in_the_east.words, seconds=120)

    in_the_east.pod("shop", "reviews")
    eventually_equal(call, "reviews in east", in_the_east.words, seconds=120)
