"""Checks that compare clusters: certificates, networks, ids and trust domains."""

import pytest
from msgspec.structs import replace

from peerd.identity import ca_create
from peerd.model.diagnostic import Level
from peerd.operate.check import certificates, networks
from peerd.transport.tls import public_key_sha256
from tests.support.builders.checked_facts import (
    NOW,
    ROOT,
    cluster,
    east_west,
    from_helm,
    link,
    mesh,
    metadata,
    one,
    overview,
    peer_row,
    problems,
    replica,
    roots_config_map,
)
from tests.support.reported import Reported
from tests.support.wording import says

OTHER = ca_create.make_root("other", NOW)
OTHER_KEY = public_key_sha256(OTHER.certificate)
EAST, WEST = cluster("east", "west"), cluster("west", "east")


def telling(name, *others, **fields):
    return cluster(name, *others, replicas=(replica(name, *others, overview=overview(name, **fields)),))


def under_another_root(name, *others):
    certs = overview(name)["certificates"]
    root = {**certs["roots"][0], "keySha256": OTHER_KEY}
    return telling(name, *others, certificates={**certs, "root": OTHER_KEY, "roots": [root]})


def test_equal_clusters_are_fine():
    for check in (certificates.certs, certificates.roots, networks.network):
        assert problems(check(mesh(EAST, WEST))) == []


@pytest.mark.parametrize(
    ("begin", "end", "level"),
    [
        ("2024-12-22", "2025-12-20", Level.ERROR),  # two days ago
        ("2024-12-22", "2025-12-25", Level.ERROR),
        ("2024-12-22", "2026-01-10", Level.WARNING),
        ("2025-12-21", "2025-12-24", None),  # it is valid for three days, of which two remain
    ],
)
@pytest.mark.provokes("CaEndsVerySoon", "CaEndsSoon")
def test_an_expiring_ca_is_reported_in_time(begin, end, level):
    certs = overview("east")["certificates"]
    ca = {**certs["chain"][0], "notBefore": f"{begin}T00:00:00Z", "notAfter": f"{end}T00:00:00Z"}
    bad = problems(certificates.certs(mesh(telling("east", certificates={**certs, "chain": [ca]}))))
    assert [each.severity for each in bad] == ([] if level is None else [level])
    if bad:
        assert "peerd certs rotate" in bad[0].fix


@pytest.mark.provokes("RootNotTrusted")
def test_linked_clusters_must_trust_each_others_root():
    west = under_another_root("west", "east")
    first, second = found = problems(certificates.certs(mesh(EAST, west)))
    assert found == [Reported("RootNotTrusted")] * 2
    assert says(first.message, "check.root-not-trusted", "east", "west")
    assert says(second.message, "check.root-not-trusted", "west", "east")
    strangers = cluster("east"), under_another_root("west")
    assert problems(certificates.certs(mesh(*strangers))) == []
    assert len(problems(certificates.certs(mesh(*strangers, precheck=True)))) == 2


def test_another_trust_domain_has_roots_of_its_own():
    certs = overview("east")["certificates"]
    root = {**certs["roots"][0], "keySha256": OTHER_KEY, "trustDomain": "west.local"}
    east = telling("east", "west", certificates={**certs, "roots": [*certs["roots"], root]})
    west_roots = [root, {**certs["roots"][0], "trustDomain": "cluster.local"}]
    west = telling(
        "west",
        "east",
        trustDomain="west.local",
        certificates={"chain": certs["chain"], "root": OTHER_KEY, "roots": west_roots},
    )
    assert problems(certificates.certs(mesh(east, west))) == []


@pytest.mark.provokes("ProxiesLackRoot")
def test_data_planes_need_a_root_before_it_is_used():
    """West signs with a new root. East's control plane already trusts it, but east's ztunnels do not."""
    west = under_another_root("west", "east")
    west.objects["roots"] = (roots_config_map(ROOT, OTHER),)
    _, problem = one(certificates.roots(mesh(EAST, west)))
    assert (problem.severity, problem.object) == (Level.ERROR, "ConfigMap/istio-system/istio-ca-root-cert")
    assert problem == Reported("ProxiesLackRoot")
    assert says(problem.message, "check.proxies-lack-root", "east", "west")
    east = cluster("east", "west", roots=(roots_config_map(ROOT, OTHER),))
    assert problems(certificates.roots(mesh(east, west))) == []
    joined = cluster(
        "east", "west", replicas=(replica("east", "west", overview=overview("east", mode="addon")),)
    )
    assert "restart istiod" in one(certificates.roots(mesh(joined, west)))[1].fix
    assert "istiod" not in problem.fix


@pytest.mark.provokes("NetworkLabelWrong")
def test_a_missing_network_label_has_its_command():
    bare = ({"metadata": {"name": "istio-system"}},)
    east = cluster(
        "east",
        "west",
        namespaces=bare,
        replicas=(replica("east", "west", overview=overview("east", network="")),),
    )
    east.objects["gateways"][0]["metadata"]["labels"] = {}
    _, problem = one(networks.network(mesh(east, WEST)))
    assert (problem.severity, problem.object) == (Level.ERROR, "Namespace/istio-system")
    assert "label namespace istio-system topology.istio.io/network=east-net" in problem.fix


def test_a_cluster_alone_needs_no_network():
    bare = ({"metadata": {"name": "istio-system"}},)
    unnamed = replica("east", overview=overview("east", network=""))
    here = cluster("east", replicas=(unnamed,), gateways=(), namespaces=bare)
    assert problems(networks.network(mesh(here))) == []
    assert len(problems(networks.network(mesh(here, precheck=True)))) == 1


@pytest.mark.parametrize(("mode", "count"), [("addon", 0), ("standalone", 2)])
def test_a_joined_istio_may_have_no_network_and_a_gateway_of_its_own(mode, count):
    template = {"metadata": {"labels": {"app": "ztunnel"}}, "spec": {"containers": [{}]}}
    here = cluster(
        "east",
        replicas=(replica("east", overview=overview("east", mode=mode)),),
        namespaces=({"metadata": {"name": "istio-system"}},),
        daemon_sets=({"metadata": metadata("ztunnel"), "spec": {"template": template}},),
        gateways=(east_west("other") | {"spec": {"gatewayClassName": "istio-east-west"}},),
    )
    assert len(problems(networks.network(mesh(here)))) == count


@pytest.mark.provokes("ZtunnelNetworkWrong", "LinkNetworkWrong")
def test_gateway_link_and_ztunnel_must_say_the_same_network():
    def ztunnel(network):
        env = [{"name": "NETWORK", "value": network}]
        template = {"metadata": {"labels": {"app": "ztunnel"}}, "spec": {"containers": [{"env": env}]}}
        return {
            "metadata": metadata("ztunnel", "kube-system", **from_helm("ztunnel")),
            "spec": {"template": template},
        }

    east = cluster("east", "west", daemon_sets=(ztunnel("east-net"),))
    assert problems(networks.network(mesh(east, WEST))) == []
    east = cluster("east", "west", daemon_sets=(ztunnel("other"),))
    _, problem = one(networks.network(mesh(east, WEST)))
    assert problem.object == "DaemonSet/kube-system/ztunnel"
    assert "--namespace kube-system --reuse-values --set network=east-net" in problem.fix
    east = cluster("east", "west")
    east.objects["gateways"][0]["metadata"]["labels"]["topology.istio.io/network"] = "other"
    assert one(networks.network(mesh(east, WEST)))[1].object == "Gateway/istio-system/istio-eastwest"
    east = cluster("east", "west")
    east.objects["gateways"][1]["metadata"]["labels"]["topology.istio.io/network"] = "other"
    _, problem = one(networks.network(mesh(east, WEST)))
    assert (problem.object, "topology.istio.io/network=west-net" in problem.fix) == (
        "Gateway/istio-system/west",
        True,
    )


@pytest.mark.provokes("ClustersShareId")
def test_two_clusters_with_one_id_are_an_error_and_one_cluster_named_twice_is_not():
    first, twin = cluster("east"), telling("east", lineage="another")
    _, problem = one(networks.network(mesh(first, twin)))
    assert (problem.severity, problem.field) == (Level.ERROR, "--cluster-id")
    assert problems(networks.network(mesh(first, cluster("east")))) == []


@pytest.mark.provokes("LinkTrustDomainWrong")
def test_a_link_must_name_the_peers_trust_domain():
    west = telling("west", trustDomain="west.local")
    _, problem = one(networks.trust(EAST, mesh(EAST, west)))
    assert (problem.severity, problem.object) == (Level.ERROR, "Gateway/istio-system/west")
    assert "gateway.istio.io/trust-domain=west.local" in problem.fix
    right = link("west", "west", **{"gateway.istio.io/trust-domain": "west.local"})
    east = cluster("east", gateways=(right,))
    assert problems(networks.trust(east, mesh(east, west))) == []


def test_one_context_of_several_clusters_says_what_was_not_compared():
    findings = problems([*certificates.certs(mesh(EAST)), *certificates.roots(mesh(EAST))])
    assert [each.severity for each in findings] == [Level.UNKNOWN] * 2
    assert all(says(each.message, "check.not-compared-with", "west") for each in findings)
    assert "--contexts" in findings[0].fix
    assert problems(networks.trust(EAST, mesh(EAST))) == []
    lost = replica("east", peers=[peer_row("istio-system/west", "west", "refused")])
    here = cluster("east", "west", replicas=(lost,))
    assert one(networks.trust(here, mesh(here)))[1].severity is Level.UNKNOWN


@pytest.mark.provokes("TrustDomainNotListed")
def test_a_trust_domain_under_our_root_must_be_listed():
    west = telling("west", "east", trustDomain="west.local")
    assert one(certificates.certs(mesh(EAST, west)))[1].code == "TrustDomainNotListed"
    east = telling("east", "west", trustedDomains=[{"name": "west.local", "root": ""}])
    assert problems(certificates.certs(mesh(east, west))) == []


@pytest.mark.parametrize(
    ("arguments", "levels"), [(["--network=east-net"], []), ([], [Level.UNKNOWN]), (None, [Level.UNKNOWN])]
)
def test_a_peerd_that_cannot_be_asked_leads_to_no_advice_about_the_network(arguments, levels):
    """Without arguments, the user may not even list its Deployment."""
    peerd = {"metadata": metadata("peerd"), "spec": {"containers": [{"args": arguments}]}}
    here = cluster(
        "east", "west", namespaces=({"metadata": {"name": "istio-system"}},), peerd_deployments=(peerd,)
    )
    if arguments is None:
        del here.objects["peerd deployments"]
    found = problems(networks.network(mesh(replace(here, replicas=()))))
    assert [(each.severity, each.fix) for each in found] == [(level, "") for level in levels]


def test_no_advice_labels_the_namespace_of_a_running_istio():
    unnamed = replica("east", overview=overview("east", network="", mode="addon"))
    here = cluster("east", replicas=(unnamed,), namespaces=({"metadata": {"name": "istio-system"}},))
    _, problem = one(networks.network(mesh(here)))
    assert problem == Reported("NetworkLabelWrong", "network=east-net")
    assert "label" not in problem.fix
