"""What `peerd install` waits for, and what it says about objects that are not ready."""

import pytest

from peerd.operate.install.readiness import unready


def tree(kind, name, release="", labels=None, **fields):
    annotations = {"meta.helm.sh/release-name": release} if release else {}
    metadata = {"name": name, "namespace": "mesh", "uid": name, "generation": 2, "annotations": annotations}
    return {"kind": kind, "metadata": metadata | {"labels": labels or {}}, **fields}


def workload(kind, name, release, status, labels=None, **container):
    pod = {"containers": [{"image": f"{name}:2", **container}]}
    spec = {"replicas": 1, "selector": {"matchLabels": {"app": name}}, "template": {"spec": pod}}
    return tree(kind, name, release, labels, spec=spec, status={"observedGeneration": 2} | status)


def ztunnel(**status):
    counts = {"desiredNumberScheduled": 1, "updatedNumberScheduled": 1, "numberAvailable": 1}
    return workload("DaemonSet", "ztunnel", "ztunnel", counts | status)


def pod(**status):
    return tree("Pod", "z-1", labels={"app": "ztunnel"}, status=status)


def waiting(reason, image="ztunnel:2"):
    state = {"waiting": {"reason": reason, "message": "more"}}
    return pod(containerStatuses=[{"name": "proxy", "image": image, "state": state}])


def warning(about, message):
    return tree("Event", "e", type="Warning", involvedObject={"uid": about}, message=message)


UP = {"replicas": 1, "updatedReplicas": 1, "availableReplicas": 1}
PEERD = workload("Deployment", "peerd", "peerd", UP, args=["--gateway-image=peerd:2"])
DOWN = ztunnel(numberAvailable=0)


def gateway(image="peerd:2", replicas=UP, **status):
    labels = {"gateway.networking.k8s.io/gateway-name": "gw"}
    spec = {"gatewayClassName": "istio-eastwest"}
    made = workload("Deployment", "gw", "", replicas, labels, image=image)
    return [PEERD, tree("Gateway", "gw", "peering", spec=spec, status=status), made]


def judged(trees):
    return list(unready(trees, {"ztunnel", "peerd", "peering"}))


def test_only_objects_of_our_releases_count():
    assert not judged([ztunnel(), *gateway(addresses=[{}]), workload("Deployment", "other", "other", {})])


@pytest.mark.parametrize(
    ("trees", "why"),
    [
        ([DOWN, waiting("ImagePullBackOff")], "cannot pull the image ztunnel:2: more"),
        ([DOWN, waiting("CrashLoopBackOff")], "Pod z-1 has container proxy in state CrashLoopBackOff"),
        (
            [DOWN, waiting("ContainerCreating"), warning("z-1", "no ConfigMap")],
            "not started yet: no ConfigMap",
        ),
        (
            [DOWN, pod(conditions=[{"type": "PodScheduled", "status": "False", "message": "no CPU"}])],
            "has no node: no CPU",
        ),
        ([DOWN, warning("ztunnel", "violates PodSecurity")], "violates PodSecurity"),
        ([ztunnel(updatedNumberScheduled=0)], "0 of 1 Pods are up to date"),
        ([ztunnel(observedGeneration=1)], "Pods are up to date"),
        (gateway(), "has no address"),
        (gateway("peerd:1", addresses=[{}]), "has no Deployment with the image peerd:2"),
        (gateway(replicas=UP | {"replicas": 2}, addresses=[{}]), "Pods are up to date"),
        (gateway(conditions=[{"type": "Accepted", "status": "False", "message": "bad port"}]), "bad port"),
    ],
)
def test_the_cause_is_named(trees, why):
    (found,) = judged(trees)
    assert why in found.why


@pytest.mark.parametrize(("image", "gives_up"), [("ztunnel:2", True), ("ztunnel:1", False)])
def test_only_the_present_image_ends_the_wait_early(image, gives_up):
    """The Pod of an earlier, wrong image is still there when the operator has corrected it."""
    (found,) = judged([DOWN, waiting("ErrImagePull", image)])
    assert found.lacks_image == gives_up
