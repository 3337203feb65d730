"""The commands read a workload's arguments as the program in it does."""

from peerd.operate.check.facts import ClusterFacts
from peerd.operate.trees import argument, arguments


def deployment(*words):
    return {"spec": {"template": {"spec": {"containers": [{"args": ["serve", *words]}]}}}}


def test_an_argument_that_an_overlay_appends_replaces_that_of_the_base():
    peerd = deployment("--mode=standalone", "--cluster-id=Kubernetes", "--mode=addon", "--cluster-id", "east")
    assert (argument(peerd, "--mode"), argument(peerd, "--network")) == ("addon", "")
    unasked = ClusterFacts("context", 0, {"peerd deployments": (peerd,)})
    assert (unasked.name, unasked.mode) == ("east", "addon")


def test_repeated_lists_add_up():
    option = "--trusted-gateway-namespaces"
    peerd = deployment(f"{option}=istio-eastwest", f"{option}=edge,links")
    assert arguments(peerd, option) == ["istio-eastwest", "edge", "links"]
    assert arguments(None, option) == []
