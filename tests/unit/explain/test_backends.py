"""`explain` follows a route to the clusters that answer for each of its backends."""

from collections import Counter
from fractions import Fraction

from peerd.model.mode import RunMode
from tests.support.builders.attached import ORDINARY, policy, route, to, waypoint
from tests.support.builders.kube_objects import HTTP, kube_object, pod, service
from tests.support.rigs.addon import BY_RULE, GUARDED
from tests.support.rigs.explained import CLIENT, Mesh, outcome

APEX = [*waypoint(), service("reviews", GUARDED, ports=[HTTP])]


def backend(name, pods, labels=BY_RULE, **options):
    servers = (
        pod(f"{name}-{n}", name, f"10.3.{len(name)}.{n + 1}", ports={"http": 8080}) for n in range(pods)
    )
    return [service(name, labels, ports=[HTTP], **options), *servers]


def in_release(*east, west=()):
    """East gives its canary a fifth. It has one primary Pod, and west has three."""
    own = [*backend("primary", 1), *backend("canary", 1, {}), route(to(primary=80, canary=20))]
    theirs = [*backend("primary", 3), route(to(primary=1))]
    return Mesh(mode=RunMode.ADDON, east=[CLIENT, *APEX, *own, *east], west=[*APEX, *theirs, *west])


def answers(explanation):
    shares = Counter()
    for step in explanation.steps:
        if step.kind == "pods" and step.endpoints:
            shares[step.cluster, step.endpoints[0].partition("-")[0]] += step.share
    return shares


def test_each_backend_is_followed_into_the_clusters_that_serve_it():
    explanation, fifth = in_release().explain(ORDINARY), Fraction(1, 5)
    assert outcome(explanation) == "works"
    assert answers(explanation) == {
        ("east", "canary"): fifth,
        ("east", "primary"): fifth,
        ("west", "primary"): 3 * fifth,
    }


def test_a_developer_learns_the_clusters_from_the_status_of_the_backend():
    found = answers(in_release().explain(ORDINARY, developer=True))
    assert found.keys() == {("east", "canary"), ("east", "primary"), ("west", "primary")}


def test_the_steering_of_the_backend_decides():
    mesh = in_release(*backend("primary", 1, annotations={"peering.peerd.io/failover": "west"}))
    assert {cluster for cluster, _ in answers(mesh.explain(ORDINARY))} == {"east"}


def test_a_policy_at_the_backends_pods_in_a_peer_fails_that_share_only_with_consent():
    assert in_release(west=[policy(ports=["8080"])]).explain(ORDINARY).decisive is None
    meant = kube_object("Namespace", "shop", "", annotations={"peering.peerd.io/may-differ": "all"})
    step = in_release(west=[meant, policy(ports=["8080"])]).explain(ORDINARY).decisive
    assert (step.result, step.cluster, step.share) == ("failed", "west", Fraction(3, 5))


def test_a_share_without_an_endpoint_fails():
    step = in_release(pod("canary-0", "canary", "10.3.6.1", ready=False)).explain(ORDINARY).decisive
    assert (step.result, step.cluster, step.share) == ("failed", "east", Fraction(1, 5))
