"""The namespace, selector and waypoint of generated objects, and which names share an entry."""

import pytest
from msgspec.structs import replace

from peerd.derive.names.generated_names import private_selector, synthetic_waypoint_name
from peerd.model.changes import IstiodChange, TakeoverChange
from peerd.model.federation import Takeover
from peerd.model.generated import GeneratedServiceEntry, GeneratedWorkloadEntry, IstiodFlags
from peerd.model.keys import ENTRY_LABEL
from peerd.model.mode import RunMode
from tests.support.reported import Reported
from tests.support.rigs.addon import IN_MESH, PROFILE, routed
from tests.support.rigs.clusters import (
    Cluster,
    gone,
    namespace,
    pod,
    put,
    remote_gateway,
    service,
    system,
)
from tests.unit.derive.builders import GLOBAL, MEMBER, TAKEOVER, manifest, segment, waypoint

BASE = (system("east"), namespace("shop", IN_MESH), remote_gateway("west", "west", "198.51.100.1"))
NORTH_LINK = remote_gateway("north", "north", "198.51.100.2")
RIGHT_FLAGS = IstiodChange(IstiodFlags(True))
GLOBAL_HOST, LOCAL_HOST = "reviews.shop.mesh.internal", "reviews.shop.svc.cluster.local"
USES_WAYPOINT = {"istio.io/use-waypoint": "wp"}
OWN_SELECTOR = (("app", "reviews"),)
REMOTE_POD, OWN_POD = pod("reviews-1", "reviews", "10.9.0.1"), pod("reviews-1", "reviews", "10.1.0.1")
ALONE = RunMode.STANDALONE  # only there can names share an entry


def east_with(*objects, mode=RunMode.ADDON):
    """Return cluster east, whose istiod has the right flags."""
    return Cluster("east", [*BASE, RIGHT_FLAGS, *objects], mode=mode)


def peer(*objects, name="west"):
    return Cluster(name, [system(name), *objects])


def exporting(app="reviews", name="west"):
    return peer(service(app, GLOBAL), pod(f"{app}-1", app, "10.9.0.1"), name=name)


def linked(*objects, to=None, **more):
    cluster = east_with(*objects, **more)
    cluster.pull("west", to or exporting())
    return cluster


def entries(cluster):
    return {each.name: each for each in cluster.generated.values() if isinstance(each, GeneratedServiceEntry)}


def reviews(cluster):
    """Return the entry of the global name."""
    return entries(cluster)["autogen.shop.reviews"]


def endpoints(cluster):
    """Return the WorkloadEntries. A global name gets them when an Envoy has a route to it."""
    cluster.apply([routed(GLOBAL_HOST)])
    return [each for each in cluster.generated.values() if isinstance(each, GeneratedWorkloadEntry)]


# -- places ----------------------------------------------------------------------------------------------


def test_an_entry_is_in_its_services_namespace_with_the_same_selector():
    """With this selector, istiod finds the local Pods itself. So peerd writes no object per Pod."""
    east = linked(service("reviews", GLOBAL), OWN_POD)
    assert (reviews(east).namespace, reviews(east).selector) == ("shop", OWN_SELECTOR)
    (workload,) = endpoints(east)
    assert workload.namespace == "shop"
    assert ("app", "reviews") not in workload.labels, "a Service of the user would select it"


def test_without_a_service_a_private_label_selects_the_endpoints():
    """The entries go into the service's namespace. If that is missing, they go into the system namespace."""
    east = linked()
    assert (reviews(east).namespace, reviews(east).selector) == ("shop", private_selector(GLOBAL_HOST))
    east.apply([gone("Namespace", "", "shop")])
    (workload,) = endpoints(east)
    assert reviews(east).namespace == workload.namespace == "istio-system"
    assert workload.service_account == "", "in another namespace, the account would be a different identity"


def test_nothing_is_written_into_a_terminating_namespace():
    """Finalizers can delay the deletion for weeks. Meanwhile the entries are in the system namespace."""
    east = linked()
    assert reviews(east).namespace == "shop"
    terminating = {"metadata": {"name": "shop", "deletionTimestamp": "2026-11-21T12:00:00Z"}}
    east.apply([put("Namespace", terminating)])
    (workload,) = endpoints(east)
    assert reviews(east).namespace == workload.namespace == "istio-system"
    east.apply([namespace("shop", IN_MESH)])
    assert reviews(east).namespace == "shop"


def mesh_config(text):
    metadata = {"name": "istio", "namespace": "istio-system"}
    return put("ConfigMap", {"metadata": metadata, "data": {"mesh": PROFILE + text}})


def test_a_namespace_that_istiod_does_not_discover_has_no_entries():
    """istiod reads nothing in namespaces that its discovery selectors leave out."""
    mesh = mesh_config("discoverySelectors: [{matchLabels: {mesh: 'on'}}]")
    assert reviews(linked(mesh, system("east", {"mesh": "on"}))).namespace == "istio-system"


def test_services_whose_selectors_overlap_keep_them():
    """The selector of `reviews` also matches the Pods of `v1`, and `twin` has the same one."""
    selectors = {"v1": {"app": "reviews", "version": "v1"}, "twin": {"app": "reviews"}}
    others = (service(name, GLOBAL, selector=selector) for name, selector in selectors.items())
    east = linked(service("reviews", GLOBAL), *others, mode=ALONE)
    assert reviews(east).selector == OWN_SELECTOR
    assert {name: dict(entries(east)[f"autogen.shop.{name}"].selector) for name in selectors} == selectors


def user_entry(name, host, app="db", **spec):
    """Return a user's ServiceEntry. By default, it selects the Pods of *app*."""
    spec = spec or {"workloadSelector": {"labels": {"app": app}}}
    spec["ports"] = [{"number": 80, "name": "http", "protocol": "HTTP", "targetPort": 8080}]
    spec |= {"hosts": [host], "resolution": "STATIC"}
    return manifest("ServiceEntry", name, spec, labels=GLOBAL if name == "db" else {})


def test_a_users_service_entry_gains_no_endpoint():
    """The user's entry has the same selector as the Service.

    If remote endpoints matched that selector, the entry would get them, but without their identities.
    """
    own = [service("reviews", GLOBAL), user_entry("theirs", "a.example.org", "reviews")]
    (workload,) = endpoints(linked(*own))
    assert "app" not in dict(workload.labels)


@pytest.mark.provokes("LocalEndpointsLeftOut")
def test_a_service_without_selector_has_no_local_endpoints():
    """A generated entry needs a selector to find local endpoints."""
    east = east_with(service("reviews", GLOBAL, selector={}))
    assert reviews(east).selector == private_selector(GLOBAL_HOST)
    assert "LocalEndpointsLeftOut" in east.codes("Service/shop/reviews")


def test_a_global_service_entry_keeps_its_own_endpoints():
    """The hosts of the user's entry must get no remote endpoints."""
    labels = {"app": "db", "networking.istio.io/tunnel": "http"}
    machine = manifest("WorkloadEntry", "vm", {"address": "10.1.0.9", "ports": {"http": 9090}}, labels=labels)
    own = [user_entry("db", "db.example.org"), pod("db-1", "db", "10.1.0.1"), machine]
    east = east_with(*own)
    (entry,) = entries(east).values()
    assert entry.selector == (("app", "db"),)
    assert [(port.name, port.target) for port in entry.ports] == [("http", 8080)], "`vm` maps it to 9090"
    assert east.problems("ServiceEntry/shop/db") == []
    east.pull("west", exporting("db"))
    east.apply([routed("db.shop.mesh.internal")])
    assert ["app" in dict(each.labels) for each in endpoints(east)] == [False]


# -- names -----------------------------------------------------------------------------------------------


HTTP = {"name": "http", "port": 80, "targetPort": 8080, "protocol": "TCP"}
REDIS = {"port": 6379, "targetPort": 6379, "protocol": "TCP"}


def with_ports(*ports):
    spec = {"clusterIP": "10.96.0.9", "selector": {"app": "reviews"}, "ports": list(ports)}
    return manifest("Service", "reviews", spec, labels=GLOBAL)


def test_the_local_name_shares_the_entry_if_all_peers_may_serve_it():
    """The Namespace asks for takeover, so the local and the global name lead to the same endpoints (D25)."""
    east = linked(namespace("shop", TAKEOVER), to=peer(with_ports(HTTP), REMOTE_POD), mode=ALONE)
    assert [entry.hosts for entry in entries(east).values()] == [(GLOBAL_HOST, LOCAL_HOST)]


@pytest.mark.parametrize("port", [{"name": "tcp"}, {"name": "redis"}, {}, {"appProtocol": "mongo"}])
def test_names_that_a_port_cannot_distinguish_have_separate_entries(port):
    """Istiod's webhook refuses an entry with several hosts if one of its ports is neither HTTP nor TLS."""
    east = linked(
        namespace("shop", TAKEOVER), to=peer(with_ports(HTTP, REDIS | port), REMOTE_POD), mode=ALONE
    )
    hosts = {name: entry.hosts for name, entry in entries(east).items()}
    assert hosts == {"autogen.shop.reviews": (GLOBAL_HOST,), "autogen.svc.shop.reviews": (LOCAL_HOST,)}
    assert len({(each.selector, each.ports, each.annotations) for each in entries(east).values()}) == 1


def test_names_with_different_distributions_have_separate_entries():
    """If a mesh rule asks for the takeover, the ordinary name keeps istiod's traffic distribution.

    The global name prefers nearby endpoints (D26).
    """
    recorded = TakeoverChange("shop/reviews", Takeover(by_rule=True))
    east = linked(recorded, to=peer(with_ports(HTTP), REMOTE_POD), mode=ALONE)
    field = "networking.istio.io/traffic-distribution"
    distributions = {each.hosts: dict(each.annotations)[field] for each in entries(east).values()}
    assert distributions == {(GLOBAL_HOST,): "PreferClose", (LOCAL_HOST,): "Any"}


def test_the_local_name_has_its_own_entry_if_only_some_peers_may_serve_it():
    """Only west's Gateway allows takeover, so the ordinary name must not lead to north (D23)."""
    allowed = {"peering.peerd.io/allow-takeover": "true"}
    east = east_with(
        remote_gateway("west", "west", "198.51.100.1", annotations=allowed), NORTH_LINK, mode=ALONE
    )
    for name in ("west", "north"):
        east.pull(name, peer(service("reviews", GLOBAL | TAKEOVER), REMOTE_POD, name=name))
    assert reviews(east).hosts == (GLOBAL_HOST,)
    assert entries(east)["autogen.svc.shop.reviews"].hosts == (LOCAL_HOST,)
    served = [
        {each.cluster_id for each in east.workloads_of(f"shop/{host}")} for host in (LOCAL_HOST, GLOBAL_HOST)
    ]
    assert served == [{"west"}, {"west", "north"}]


def test_the_name_of_another_segment_has_its_own_entry():
    """The service has one name in each segment's domain, and each name has its own endpoints."""
    east = linked(segment(), system("east", MEMBER), service("reviews", GLOBAL))
    assert {entry.hosts for entry in entries(east).values()} == {("reviews.shop.mesh.acme",), (GLOBAL_HOST,)}
    (workload,) = endpoints(east)
    assert "app" not in dict(workload.labels), "west does not serve the name of our segment"


def linked_in_segment(exported, imported, aliases):
    """Return east, linked to west. Both are in one segment, but *aliases* can differ between them."""
    west = peer(system("west", MEMBER), segment(*aliases["west"]), exported, REMOTE_POD)
    return linked(segment(*aliases["east"]), system("east", MEMBER), imported, to=west, mode=ALONE)


BOTH = dict.fromkeys(("east", "west"), ("{service}.acme.example",))
SEGMENT_HOST, ALIAS = "reviews.shop.mesh.acme", "reviews.acme.example"


def test_an_alias_shares_the_entry_where_all_clusters_have_it():
    """So a policy needs to name only one entry. An annotation of the entry lists the aliases."""
    (entry,) = entries(linked_in_segment(with_ports(HTTP), with_ports(HTTP), BOTH)).values()
    assert (entry.hosts, entry.aliases) == ((SEGMENT_HOST, ALIAS), (ALIAS,))


def test_an_alias_that_a_port_cannot_distinguish_keeps_the_services_endpoints():
    """The alias gets a second entry, but the first entry's annotation still lists the alias."""
    main, alias = entries(linked_in_segment(with_ports(REDIS), with_ports(REDIS), BOTH)).values()
    assert (main.hosts, main.aliases) == ((SEGMENT_HOST,), (ALIAS,))
    assert (alias.hosts, alias.aliases) == ((ALIAS,), ())
    assert main.selector == alias.selector == OWN_SELECTOR


def test_an_alias_of_this_cluster_only_gets_no_remote_endpoints():
    """West does not know the alias, so the alias must not get west's endpoints (D23)."""
    own = service("reviews", GLOBAL)
    east = linked_in_segment(own, own, {**BOTH, "west": ()})
    by_hosts = {entry.hosts: entry for entry in entries(east).values()}
    assert by_hosts[SEGMENT_HOST,].selector == OWN_SELECTOR
    assert by_hosts[ALIAS,].selector[0][0].startswith(f"{ENTRY_LABEL}-")
    assert [len(east.workloads_of(f"shop/{host}")) for host in (ALIAS, SEGMENT_HOST)] == [0, 1]


# -- what the entries say --------------------------------------------------------------------------------


@pytest.mark.provokes("DistributionUnknownToIstiod")
@pytest.mark.parametrize(
    ("distribution", "written"),
    [
        ("PreferNetwork", "PreferClose"),
        ("PreferRegion", "PreferClose"),
        ("PreferClose", "PreferClose"),
        ("PreferSameZone", "PreferClose"),
        ("PreferSameNode", "PreferSameNode"),
        ("Any", "Any"),
        ("", "PreferClose"),
    ],
)
def test_the_distribution_is_written_in_istios_terms(distribution, written):
    """An entry always has a distribution, because otherwise the namespace's annotation would apply.

    Values that Istio does not support cause a warning (D26).
    """
    east = east_with(service("reviews", GLOBAL, trafficDistribution=distribution))
    assert dict(reviews(east).annotations)["networking.istio.io/traffic-distribution"] == written
    warned = "DistributionUnknownToIstiod" in east.codes("Service/shop/reviews")
    assert warned is (distribution in {"PreferNetwork", "PreferRegion"})


def test_named_target_ports_are_found_by_name():
    """The entry's port gets the name of the target port, so that istiod finds the Pod's port.

    Other ports get generated names, which are too long to match the name of a container's port.
    """
    east = east_with(with_ports({"port": 80, "targetPort": "web"}, {"port": 81, "targetPort": 8081}))
    ports = [(port.number, port.name, port.target) for port in reviews(east).ports]
    assert ports == [(80, "web", 0), (81, "global-service-port-81", 8081)]


def test_a_second_port_with_the_same_named_target_gets_the_number_from_the_pods():
    ports = [{"port": number, "targetPort": "web"} for number in (80, 443)]
    east = east_with(with_ports(*ports), pod("r", "reviews", "10.1.0.9", ports={"web": 8080}))
    assert [(port.number, port.target) for port in reviews(east).ports] == [(80, 8080), (443, 8080)]


def test_an_entry_has_the_waypoint_of_the_local_service():
    """The namespace's waypoint is not used for generated endpoints or names that only peers serve (D30)."""
    ratings = [service("reviews", GLOBAL), service("ratings", GLOBAL), pod("r", "ratings", "10.9.0.1")]
    east = linked(waypoint(), service("reviews", GLOBAL | USES_WAYPOINT), to=peer(*ratings))
    east.apply([namespace("shop", USES_WAYPOINT)])
    assert dict(reviews(east).labels) == USES_WAYPOINT
    synthetic = synthetic_waypoint_name("ratings.shop.mesh.internal")
    assert dict(entries(east)["autogen.shop.ratings"].labels)["istio.io/use-waypoint"] == synthetic
    assert all(dict(each.labels)["istio.io/use-waypoint"] == "none" for each in endpoints(east))


def test_standalone_generates_the_same_entries_without_endpoints():
    own = with_ports(HTTP), OWN_POD
    standalone, with_istiod = linked(*own, mode=ALONE), linked(*own)
    assert entries(standalone) == {
        name: replace(to, address_bytes=0) for name, to in entries(with_istiod).items()
    }
    assert (len(endpoints(standalone)), len(endpoints(with_istiod))) == (0, 1)


def test_nothing_is_generated_without_an_api_server():
    assert Cluster("east", [system("east"), service("reviews", GLOBAL)]).generated == {}


@pytest.mark.provokes("GlobalNameHidden")
@pytest.mark.parametrize(("visibility", "who"), [("NAMESPACE", "only namespace shop"), ("NONE", "nobody")])
@pytest.mark.parametrize(
    ("objects", "place"),
    [((service("reviews", GLOBAL),), "Service/shop/reviews"), ((), "ServiceEntry/shop/autogen.shop.reviews")],
    ids=["ours", "only elsewhere"],
)
def test_names_that_istiod_hides_from_other_namespaces_are_reported(visibility, who, objects, place):
    """Only a mesh policy can make the name visible; no field of an entry can."""
    hidden = f"serviceEntryVisibility:\n  defaultVisibility: {visibility}\n"
    public = "  policies:\n  - {visibility: PUBLIC, matchingRules: [{namespaceSelector: {}}]}\n"
    east = linked(*objects, mesh_config(hidden))
    assert east.problems(place) == [Reported("GlobalNameHidden", who, GLOBAL_HOST)]
    east.apply([mesh_config(hidden + public)])
    assert east.problems(place) == []
