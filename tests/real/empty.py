"""Clusters without a mesh, for the scenarios that install one."""

import os
import subprocess
from contextlib import contextmanager

import pytest
import yaml

from tests.real import sample
from tests.real.clusters import NAMESPACE, at_once, offered
from tests.real.istio import HELMS
from tests.real.operators import NEW_IMAGE

EMPTY = [each for each in os.environ.get("PEERD_TEST_EMPTY", "").split(",") if each]
RELEASES = ("peering", "peerd", "ztunnel", "istio-cni", "istiod", "istiod-blue", "istio-base")
NAMESPACES = ("sample", NAMESPACE, "istio-system", "istio-eastwest", "mesh")
NEEDS_EMPTY = [
    pytest.mark.timeout(1800),
    pytest.mark.skipif(not EMPTY, reason="needs two empty clusters: make test-real EMPTY=a,b NEW_IMAGE=…"),
]


@contextmanager
def empty_clusters():
    """Two clusters without a mesh. Afterwards they are as empty as before."""
    assert len(set(EMPTY)) == 2, "EMPTY must name two contexts"
    assert NEW_IMAGE, "NEW_IMAGE must name the image of this checkout"
    clusters = list(map(offered, EMPTY))
    for cluster in clusters:
        assert not releases(cluster), f"{cluster} is not empty"
        assert not names(cluster, "namespace") & set(NAMESPACES), f"{cluster} is not empty"
    before = [names(cluster, "crd") for cluster in clusters]
    yield clusters
    at_once(lambda pair: wipe(*pair), zip(clusters, before, strict=True))


def names(cluster, kind):
    return {line.partition("/")[2] for line in cluster.kubectl("get", kind, "--output=name").split()}


def helm(cluster, *words):
    return subprocess.check_output([HELMS[0], "--kube-context", cluster.context, *words], text=True)


def releases(cluster):
    listed = yaml.safe_load(helm(cluster, "list", "--all-namespaces", "--output=json"))
    return {each["name"]: each["namespace"] for each in listed if each["name"] in RELEASES}


def is_standalone(cluster):
    return "peerd" in releases(cluster) and cluster.mode == "standalone"


def wipe(cluster, crds=None):
    """Remove the mesh. With *crds*, only these definitions stay."""
    sample.remove(cluster)
    for name, namespace in releases(cluster).items():
        helm(cluster, "uninstall", name, "--namespace", namespace, "--no-hooks")
    cluster.kubectl("delete", "namespace", *NAMESPACES, "--ignore-not-found", "--timeout=5m")
    if crds is not None and (made := names(cluster, "crd") - crds):
        cluster.kubectl("delete", "crd", *made)
