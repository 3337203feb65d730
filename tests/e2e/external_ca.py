"""Installs clusters whose certificates an external CA signs."""

import json
import urllib.request
from contextlib import contextmanager
from functools import partial

import pytest

from tests.e2e.installing import ADDRESSES, WITH_HELM, commands, files, in_west, is_well
from tests.e2e.istiods import BEHIND_WAYPOINT, GLOBAL, ISTIO, ZTUNNEL, apply, definitions, waypoint
from tests.support.builders.kube_objects import SYSTEM
from tests.support.rigs.installed.ambient import Ambient
from tests.support.rigs.installed.istiod import Istio
from tests.support.waiting import eventually_equal

CERTIFICATES, CONTROL_PLANE, LINKS, _ = WITH_HELM
OTHER = {"east": "west", "west": "east"}
MODES = {"east": "standalone", "west": "addon"}
HELM_INSTALL = "helm install peerd "


def two_clusters(clusters, servers):
    """Return each cluster with its shell, by name. Both shells have the certificates."""
    installed = dict(zip(ADDRESSES, map(clusters.add, ADDRESSES, servers, strict=True), strict=True))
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


@contextmanager
def ztunnels(installed, east_ca, west_ca):
    """Run a ztunnel in each cluster. A failed assertion gets the logs of both clusters."""
    (east, _), (west, _) = installed.values()
    meshes = {}
    try:
        meshes["east"] = Ambient(ZTUNNEL, east, "east", ca=east_ca)
        meshes["west"] = Ambient(ZTUNNEL, west, "west", ca=west_ca)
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
            eventually_equal(call, expected, seconds=120)

    calls()
    denied = partial(fronts["east"].get, "http://reviews.shop.mesh.internal/admin")
    eventually_equal(lambda: denied()[-3:], "403", "the waypoint's policy applies")
    return calls


def has_no_key(shell):
    rights = shell.run(
        f"kubectl auth can-i --list --namespace {SYSTEM} --as system:serviceaccount:{SYSTEM}:peerd"
    )
    assert "serviceentries" in rights
    own = "peerd-succession", "peerd-mirrors"
    assert all(any(f"[{name}]" in line for name in own) for line in rights.splitlines() if "secrets" in line)
    assert "istio-ca-root-cert" not in rights
    secrets = shell.run(f"kubectl get secrets --namespace {SYSTEM} --output name").split()
    assert [name for name in secrets if "sh.helm" not in name] in (
        ["secret/istiod-tls", "secret/peerd-succession"],
        ["secret/istiod-tls", "secret/peerd-mirrors", "secret/peerd-succession"],
    )


def trusts_two_roots(cluster):
    (name,) = (pod.name for pod in list(cluster.pods.values()) if pod.name.startswith("peerd-"))
    port = cluster.pod_port(f"{SYSTEM}/{name}", 15014)
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/debug/overview", timeout=60) as page:
        return len(json.load(page)["certificates"]["roots"]) == 2
