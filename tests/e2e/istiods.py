"""Adds a real istiod, waypoints and routes to installed clusters."""

import asyncio
import os
import re
from pathlib import Path

import pytest

from tests.e2e.installing import install_with_helm
from tests.support.go_build import module_directory
from tests.support.rigs.installed.ambient import Ambient
from tests.support.rigs.installed.istiod import Istio

ZTUNNEL, ISTIO = Path(os.environ.get("PEERD_TEST_ZTUNNEL", "")), Path(os.environ.get("PEERD_TEST_ISTIO", ""))
ISTIOCTL = ISTIO / "out/istioctl"
pytestmark = [
    pytest.mark.timeout(1800),
    pytest.mark.skipif(
        Path() == ISTIO, reason="make test-istiod ZTUNNEL=/path/to/ztunnel ISTIO=/path/to/checkout"
    ),
]
GLOBAL = {"solo.io/service-scope": "global"}
BEHIND_WAYPOINT = GLOBAL | {"istio.io/use-waypoint": "waypoint"}
WAYPOINT = """
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: NAME, namespace: shop, labels: {istio.io/waypoint-for: service}}
spec:
  gatewayClassName: istio-waypoint
  listeners: [{name: mesh, port: 15008, protocol: HBONE}]
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: NAME, namespace: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: NAME}]
  action: DENY
  rules:
    - from: [{source: {principals: [cluster.local/ns/web/sa/front]}}]
      to: [{operation: {paths: [PATH]}}]
"""
DELETE_WAYPOINT_POLICY = "kubectl delete authorizationpolicy waypoint --namespace shop"
INGRESS = """
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: ingress, namespace: shop}
spec:
  gatewayClassName: istio
  listeners: [{name: http, port: 8000, protocol: HTTP}]
"""
ROUTE = """
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: NAME, namespace: shop}
spec:
  parentRefs: [{name: ingress}]
  hostnames: [NAME.example.com]
  rules:
    - backendRefs:
        - {group: networking.istio.io, kind: Hostname, name: NAME.shop.mesh.internal, port: 80}
"""
WITHOUT_PODS = """
apiVersion: v1
kind: Service
metadata:
  name: NAME
  namespace: shop
  labels: {solo.io/service-scope: global, istio.io/use-waypoint: waypoint}
spec: {selector: {app: no-NAME}, ports: [{name: http, port: 80, targetPort: 8080}]}
"""


def waypoint(name="waypoint", path="/admin"):
    return WAYPOINT.replace("NAME", name).replace("PATH", path)


def apply(shell, *manifests):
    (shell.directory / "manifest.yaml").write_text("\n---\n".join(manifests))
    shell.run("kubectl apply --filename manifest.yaml")


def definitions():
    return module_directory(ISTIO, "sigs.k8s.io/gateway-api") / "config/crd/standard"


def condition(shell, service):
    path = """'{.status.conditions[?(@.type=="peering.peerd.io/Reachable")].reason}'"""
    return shell.run(f"kubectl get service {service} --namespace shop --output jsonpath={path}").strip()


async def with_istiod(two_api_servers, clusters, act, network=""):
    istio = Istio(ISTIO, ISTIO / "out", definitions(), network)
    meshes: list[Ambient] = []
    try:
        installed = await install_with_helm(two_api_servers, clusters, istio, network)
        meshes += [Ambient(ZTUNNEL, installed[name][0], name, network=network) for name in ("east", "west")]
        try:
            await asyncio.to_thread(act, meshes, installed)
        except AssertionError as error:
            for name, mesh in zip(("east", "west"), meshes, strict=True):
                error.add_note(f"{name}:\n{installed[name][0].trouble()}\n{mesh.words()}")
            raise
    finally:
        for mesh in meshes:
            mesh.close()
        istio.close()


def goes_through_waypoint(mesh, call, name):
    call(name)
    line = rf'dst\.service="{name}\.shop\.mesh\.internal" dst\.workload="waypoint'
    return re.search(line, mesh.log.read_text("utf-8", "replace")) is not None
