"""The check `differences`, on the debug pages of derived clusters."""

import msgspec
import pytest

from peerd import limits
from peerd.model.diagnostic import Level
from peerd.observe import differences as page
from peerd.operate.check import report
from peerd.operate.check.differences import differences
from tests.support.builders import checked_facts
from tests.support.builders.checked_facts import mesh, one, problems, replica
from tests.support.reported import Reported
from tests.support.rigs.compared import (
    REVIEWS,
    callers,
    cluster,
    hear,
    labelled_pod,
    mtls,
    policy,
    reviews,
    serving,
)
from tests.support.wording import says
from tests.unit.derive.builders import waypoint

A, B = callers("x.example/ns/shop/sa/a"), callers("x.example/ns/shop/sa/b")
USUAL = policy("reviews", A, labels=REVIEWS), policy("common", B, namespace="istio-system")


def checked(clusters, contexts):
    """Link all *clusters*, and return the facts of the first few."""
    for home in clusters:
        hear(home, *(each for each in clusters if each is not home))
    facts = []
    for each in clusters[:contexts]:
        name, tree = each.info.cluster, page.differences_page(each.world.served_names)
        replicas = (replica(name, differences=msgspec.json.decode(msgspec.json.encode(tree))),)
        facts.append(
            msgspec.structs.replace(checked_facts.cluster(name, replicas=replicas), context=f"to-{name}")
        )
    return mesh(*facts)


def three(*in_west, **settings):
    return [serving("east", *USUAL), serving("west", *USUAL, *in_west, **settings), serving("north", *USUAL)]


def test_equal_clusters_pass():
    (line,) = differences(checked(three(), 3))
    assert (line.level, line.findings) == (Level.OK, ())
    assert says(line.text, "check.no-difference")


def test_one_context_names_the_service_the_clusters_and_the_next_command():
    facts = checked(three(policy("reviews", B, labels=REVIEWS), mtls("a", "STRICT")), 1)
    _, finding = one(differences(facts))
    assert (finding.severity, finding.object) == (Level.WARNING, "Service/shop/reviews")
    assert finding == Reported("PoliciesDiffer", "shop/reviews")
    for kind in ("authorization policies", "peer authentication"):
        assert says(finding.message, "check.policies-differ", kind, "west", "east, north")
    assert "may-differ=authorization,authentication." in finding.fix
    assert finding.fix.endswith(": peerd check --only differences --contexts west,to-east")
    assert report.tree(report.run(facts, ["differences"]))["success"]


def test_several_contexts_name_the_policies_that_differ_and_no_others():
    _, finding = one(differences(checked(three(policy("extra", A, action="DENY")), 3)))
    assert says(finding.reason, "check.without-equal", "west", "AuthorizationPolicy/shop/extra")
    get = "get authorizationpolicy.security.istio.io/extra --namespace shop --ignore-not-found --output=yaml"
    assert finding.fix.endswith(f"diff <(kubectl --context to-west {get}) <(kubectl --context to-east {get})")


@pytest.mark.provokes("PoliciesDiffer")
def test_a_difference_that_only_one_cluster_sees_has_a_command_too():
    west = serving("west", labelled_pod(2, version="v2"), policy("v2", A, labels={"version": "v2"}))
    _, finding = one(differences(checked([serving("east"), west], 2)))
    assert "diff <(kubectl --context to-east get authorizationpolicies.security.istio.io " in finding.fix


def test_a_waypoint_in_one_cluster_is_reported():
    _, finding = one(differences(checked(three(waypoint(), reviews("wp")), 1)))
    assert finding == Reported("PoliciesDiffer", "shop/reviews")
    assert says(finding.message, "check.waypoint-in-one", "shop/reviews", "west", "east, north")
    assert "diff <(kubectl --context west get namespace/shop service/reviews " in finding.fix


def test_a_silent_peer_is_unknown():
    line, finding = one(differences(checked(three(sends_digests=False), 3)))
    assert (line.level, line.text) == (Level.UNKNOWN, "not compared: shop/reviews in west")
    assert "upgrade its peerd" in finding.fix


def test_a_context_without_the_page_is_unknown():
    old = replica("east")
    del old.pages["differences"]
    line, _ = one(differences(mesh(checked_facts.cluster("east", replicas=(old,)))))
    assert (line.level, says(line.text, "check.not-compared-from", "east")) == (Level.UNKNOWN, True)


def test_a_cluster_that_only_calls_is_no_problem():
    clusters = [cluster("east", reviews()), *three()[1:]]
    (line,) = differences(checked(clusters, 1))
    assert (line.level, says(line.text, "check.some-not-compared")) == (Level.INFO, True)


def test_services_beyond_the_limit_are_counted(monkeypatch):
    monkeypatch.setattr(page, "DIFFERENCES_PAGE", limits.DIFFERENCES_PAGE._replace(value=1))
    services = [reviews(name=name) for name in "abc"]
    clusters = [cluster("east", *services), cluster("west", *services, policy("all", A))]
    first, rest = problems(differences(checked(clusters, 1)))
    assert first == Reported("PoliciesDiffer", "shop/a", "east", "west")
    assert says(rest.message, "check.more-differ", 2)
