"""The namespace, selector and waypoint of generated objects, and which names share an entry."""

import pytest

from peerd.model.changes import IstiodChange, TakeoverChange
from peerd.model.federation import Takeover
from peerd.model.generated import GeneratedServiceEntry, GeneratedWorkloadEntry, IstiodFlags
from peerd.model.keys import ENTRY_LABEL, LOCAL_ENTRY_LABEL
from peerd.model.mode import RunMode
from tests.support.oracles.beside import Seen, sent_by_istiod
from tests.support.reported import Reported
from tests.support.rigs.clusters import (
    Cluster,
    gone,
    namespace,
    pod,
    put,
    remote_gateway,
    service,
    sidecar,
    system,
)
from tests.unit.derive.builders import GLOBAL, MEMBER, TAKEOVER, gateway, manifest, segment, waypoint

BASE = (system("east"), namespace("shop"), remote_gateway("west", "west", "198.51.100.1"))
NORTH_LINK = remote_gateway("north", "north", "198.51.100.2")
RIGHT_FLAGS = IstiodChange(IstiodFlags(True))
GLOBAL_HOST, LOCAL_HOST = "reviews.shop.mesh.internal", "reviews.shop.svc.cluster.local"
USES_WAYPOINT = {"istio.io/use-waypoint": "wp"}
OWN_SELECTOR = (("app", "reviews"),)
REMOTE_POD = pod("reviews-1", "reviews", "10.9.0.1")


def beside(*objects, mode=RunMode.BESIDE):
    """Return cluster east, whose istiod has the right flags."""
    return Cluster("east", [*BASE, RIGHT_FLAGS, *objects], mode=mode)


def peer(*objects, name="west"):
    return Cluster(name, [system(name), *objects])


def exporting(app="reviews", name="west"):
    return peer(service(app, GLOBAL), pod(f"{app}-1", app, "10.9.0.1"), name=name)


def linked(*objects, to=None, **more):
    cluster = beside(*objects, **more)
    cluster.pull("west", to or exporting())
    return cluster


def entries(cluster):
    return {each.name: each for each in cluster.generated.values() if isinstance(each, GeneratedServiceEntry)}


def reviews(cluster):
    """Return the entry of the global name."""
    return entries(cluster)["autogen.shop.reviews"]


def private(name):
    """Return the selector that finds only endpoints made for this entry."""
    return ((ENTRY_LABEL, f"autogen.shop.{name}"),)


def endpoints(cluster):
    return [each for each in cluster.generated.values() if isinstance(each, GeneratedWorkloadEntry)]


def members(cluster, changes, host):
    """Return how many endpoints istiod would send for *host*. *changes* has the users' objects."""
    objects = [change.object for change in changes]
    seen = Seen(cluster, sent_by_istiod(objects, cluster.generated, "east"))
    records = [each for each in seen.addresses.values() if getattr(each, "hostname", "") == host]
    (served,) = [each for each in records if not hasattr(each, "uid")]
    return len(seen.workloads_of(served.resource_name))


# -- places ----------------------------------------------------------------------------------------------


def test_an_entry_is_in_its_services_namespace_with_the_same_selector():
    """With this selector, istiod finds the local Pods itself. So peerd writes no object per Pod."""
    east = linked(service("reviews", GLOBAL))
    assert (reviews(east).namespace, reviews(east).selector) == ("shop", OWN_SELECTOR)
    (workload,) = endpoints(east)
    assert workload.namespace == "shop"
    assert ("app", "reviews") in workload.labels


def test_without_a_service_a_private_label_selects_the_endpoints():
    """The entries go into the service's namespace. If that is missing, they go into the system namespace."""
    east = linked()
    assert (reviews(east).namespace, reviews(east).selector) == ("shop", private("reviews"))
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
    east.apply([namespace("shop")])
    assert reviews(east).namespace == "shop"


def mesh_config(text):
    metadata = {"name": "istio", "namespace": "istio-system"}
    return put("ConfigMap", {"metadata": metadata, "data": {"mesh": text}})


def test_a_namespace_that_istiod_does_not_discover_has_no_entries():
    """istiod reads nothing in namespaces that its discovery selectors leave out."""
    mesh = mesh_config("discoverySelectors: [{matchLabels: {mesh: 'on'}}]")
    assert reviews(linked(mesh, system("east", {"mesh": "on"}))).namespace == "istio-system"


@pytest.mark.provokes("IstiodFlagsWrong", "LocalEndpointsLeftOut")
@pytest.mark.parametrize("flags", [None, IstiodFlags(False, "FLAG is not false", "Deployment/istiod")])
def test_with_wrong_or_unknown_flags_entries_do_not_select_pods(flags):
    """The entries go into the system namespace, and select only a label of peerd's own (D41)."""
    objects = [*BASE, service("reviews", GLOBAL)] + ([IstiodChange(flags)] if flags else [])
    east = Cluster("east", objects, mode=RunMode.BESIDE)
    east.pull("west", exporting())
    (workload,) = endpoints(east)
    assert reviews(east).namespace == workload.namespace == "istio-system"
    assert all(key.startswith(("peering.peerd.io/", "istio.io/")) for key, _ in workload.labels)
    assert east.problems("Service/shop/reviews") == [
        Reported("LocalEndpointsLeftOut", "FLAG" if flags else "")
    ]
    east.apply([RIGHT_FLAGS])
    assert reviews(east).namespace == "shop"
    assert east.problems("Service/shop/reviews") == []


def test_if_selectors_overlap_the_wider_one_is_used():
    """The selector of `reviews` would also match the remote endpoints of `v1`."""
    own = [
        service("reviews", GLOBAL),
        service("v1", GLOBAL, selector={"app": "reviews", "version": "v1"}),
    ]
    exported = [service("v1", GLOBAL), service("reviews", GLOBAL), pod("v1-1", "v1", "10.9.0.2"), REMOTE_POD]
    east = linked(*own, to=peer(*exported))
    assert reviews(east).selector == OWN_SELECTOR
    assert entries(east)["autogen.shop.v1"].selector == private("v1")
    assert members(east, own, GLOBAL_HOST) == members(east, own, "v1.shop.mesh.internal") == 1
    assert Reported("LocalEndpointsLeftOut", "shop/reviews") in east.problems("Service/shop/v1")


DB, DB_POD = service("db", GLOBAL), pod("db-1", "db", "10.9.0.1")
YOUNGER = "2026-02-01T00:00:00Z"


def twin(**more):
    """Return a Service that selects the same Pods as `db`."""
    return service("a", GLOBAL, selector={"app": "db"}, **more)


def test_services_with_equal_selectors_share_entries():
    """The same clusters export both Services with the same accounts, so their endpoints are equal."""
    own = [DB, twin(created=YOUNGER, ports=(81,)), pod("db-1", "db", "10.1.0.1")]
    for order in (own, own[::-1]):
        east = beside(NORTH_LINK, *order)
        for name in ("west", "north"):
            east.pull(name, peer(DB, twin(ports=(81,)), DB_POD, name=name))
        assert {each.selector for each in entries(east).values()} == {(("app", "db"),)}
        assert len(endpoints(east)) == 2, "there is one entry per cluster, not per name"
        assert [members(east, own, f"{name}.shop.mesh.internal") for name in ("a", "db")] == [3, 3]
        assert east.problems("Service/shop/a") == east.problems("Service/shop/db") == []


@pytest.mark.parametrize(
    ("west", "endpoints_of_a"),
    [([DB, DB_POD], 0), ([DB, DB_POD, service("a", GLOBAL), pod("a-1", "a", "10.9.0.2")], 1)],
    ids=["only one is exported", "other accounts"],
)
def test_of_services_with_equal_selectors_but_other_exports_the_oldest_keeps_its_selector(
    west, endpoints_of_a
):
    """The two Services have different endpoints in west, so the newer one gets no local endpoints."""
    own = [DB, twin(created=YOUNGER)]
    for order in (own, own[::-1]):
        east = beside(*order)
        assert len({each.selector for each in entries(east).values()}) == 1, "no peer exports them yet"
        east.pull("west", peer(*west))
        assert entries(east)["autogen.shop.db"].selector == (("app", "db"),)
        assert entries(east)["autogen.shop.a"].selector == private("a")
        assert members(east, own, "db.shop.mesh.internal") == 1
        assert members(east, own, "a.shop.mesh.internal") == endpoints_of_a
        assert Reported("LocalEndpointsLeftOut", "shop/db") in east.problems("Service/shop/a")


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
    east = linked(*own)
    assert reviews(east).selector == private("reviews")
    assert members(east, own, "a.example.org") == 0
    assert Reported("LocalEndpointsLeftOut", "shop/theirs") in east.problems("Service/shop/reviews")


def test_a_service_without_selector_has_no_local_endpoints():
    """A generated entry needs a selector to find local endpoints."""
    east = beside(service("reviews", GLOBAL, selector={}))
    assert reviews(east).selector == private("reviews")
    assert "LocalEndpointsLeftOut" in east.codes("Service/shop/reviews")


@pytest.mark.provokes("RemoteEndpointsLeftOut")
def test_a_global_service_entry_keeps_its_own_endpoints():
    """The global name gets no remote endpoints, because the hosts of the user's entry would get them too."""
    labels = {"app": "db", "networking.istio.io/tunnel": "http"}
    machine = manifest("WorkloadEntry", "vm", {"address": "10.1.0.9", "ports": {"http": 9090}}, labels=labels)
    own = [user_entry("db", "db.example.org"), pod("db-1", "db", "10.1.0.1"), machine]
    east = beside(*own)
    (entry,) = entries(east).values()
    assert entry.selector == (("app", "db"),)
    assert [(port.name, port.target) for port in entry.ports] == [("http", 8080)], "`vm` maps it to 9090"
    assert east.problems("ServiceEntry/shop/db") == []
    east.pull("west", exporting("db"))
    assert endpoints(east) == []
    assert members(east, own, "db.shop.mesh.internal") == members(east, own, "db.example.org") == 2
    assert "RemoteEndpointsLeftOut" in east.codes("ServiceEntry/shop/db")


def test_a_global_service_entry_with_inline_endpoints_has_only_those_of_other_clusters():
    """A selector cannot match inline endpoints, and istiod never uses HBONE for them."""
    own = user_entry("db", "db.example.org", endpoints=[{"address": "192.0.2.1"}])
    east = linked(own, to=exporting("db"))
    assert members(east, [own], "db.shop.mesh.internal") == 1
    assert Reported("LocalEndpointsLeftOut", "it lists") in east.problems("ServiceEntry/shop/db")


# -- names -----------------------------------------------------------------------------------------------


HTTP = {"name": "http", "port": 80, "targetPort": 8080, "protocol": "TCP"}
REDIS = {"port": 6379, "targetPort": 6379, "protocol": "TCP"}


def with_ports(*ports):
    spec = {"clusterIP": "10.96.0.9", "selector": {"app": "reviews"}, "ports": list(ports)}
    return manifest("Service", "reviews", spec, labels=GLOBAL)


def test_the_local_name_shares_the_entry_if_all_peers_may_serve_it():
    """The Namespace asks for takeover, so the local and the global name lead to the same endpoints (D25)."""
    east = linked(namespace("shop", TAKEOVER), to=peer(with_ports(HTTP), REMOTE_POD))
    assert [entry.hosts for entry in entries(east).values()] == [(GLOBAL_HOST, LOCAL_HOST)]


@pytest.mark.parametrize("port", [{"name": "tcp"}, {"name": "redis"}, {}, {"appProtocol": "mongo"}])
def test_names_that_a_port_cannot_distinguish_have_separate_entries(port):
    """Istiod's webhook refuses an entry with several hosts if one of its ports is neither HTTP nor TLS."""
    east = linked(namespace("shop", TAKEOVER), to=peer(with_ports(HTTP, REDIS | port), REMOTE_POD))
    hosts = {name: entry.hosts for name, entry in entries(east).items()}
    assert hosts == {"autogen.shop.reviews": (GLOBAL_HOST,), "autogen.svc.shop.reviews": (LOCAL_HOST,)}
    assert len({(each.selector, each.ports, each.annotations) for each in entries(east).values()}) == 1
    assert len(endpoints(east)) == 1, "both use the same entry of west"
    assert members(east, [], GLOBAL_HOST) == members(east, [], LOCAL_HOST) == 1


def test_names_with_different_distributions_have_separate_entries():
    """If a mesh rule asks for the takeover, the ordinary name keeps istiod's traffic distribution.

    The global name prefers nearby endpoints (D26).
    """
    recorded = TakeoverChange("shop/reviews", Takeover(by_rule=True))
    east = linked(recorded, to=peer(with_ports(HTTP), REMOTE_POD))
    field = "networking.istio.io/traffic-distribution"
    distributions = {each.hosts: dict(each.annotations)[field] for each in entries(east).values()}
    assert distributions == {(GLOBAL_HOST,): "PreferClose", (LOCAL_HOST,): "Any"}


def test_the_local_name_has_its_own_entry_if_only_some_peers_may_serve_it():
    """Only west's Gateway allows takeover, so the ordinary name must not lead to north (D23)."""
    allowed = {"peering.peerd.io/allow-takeover": "true"}
    east = beside(remote_gateway("west", "west", "198.51.100.1", annotations=allowed), NORTH_LINK)
    for name in ("west", "north"):
        east.pull(name, peer(service("reviews", GLOBAL | TAKEOVER), REMOTE_POD, name=name))
    assert reviews(east).hosts == (GLOBAL_HOST,)
    assert entries(east)["autogen.svc.shop.reviews"].hosts == (LOCAL_HOST,)
    local = {each.cluster for each in endpoints(east) if LOCAL_ENTRY_LABEL in dict(each.labels)}
    assert local == {"west"}
    assert {each.cluster for each in endpoints(east)} == {"west", "north"}
    assert [members(east, [], host) for host in (LOCAL_HOST, GLOBAL_HOST)] == [1, 2]


@pytest.mark.provokes("TakeoverBesideIstiod")
def test_the_local_name_of_a_service_is_not_taken_over_beside_istiod():
    """A takeover needs identities, but istiod sends none for a Service. The Service gets a warning (D25)."""
    east = linked(service("reviews", GLOBAL | TAKEOVER))
    assert reviews(east).hosts == (GLOBAL_HOST,)
    assert "TakeoverBesideIstiod" in east.codes("Service/shop/reviews")


def test_the_name_of_another_segment_has_its_own_entry():
    """The service has one name in each segment's domain, and each name has its own endpoints."""
    east = linked(segment(), system("east", MEMBER), service("reviews", GLOBAL))
    assert {entry.hosts for entry in entries(east).values()} == {("reviews.shop.mesh.acme",), (GLOBAL_HOST,)}
    (workload,) = endpoints(east)
    assert "app" not in dict(workload.labels), "west does not serve the name of our segment"


def linked_in_segment(exported, imported, aliases):
    """Return east, linked to west. Both are in one segment, but *aliases* can differ between them."""
    west = peer(system("west", MEMBER), segment(*aliases["west"]), exported, REMOTE_POD)
    return linked(segment(*aliases["east"]), system("east", MEMBER), imported, to=west)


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


@pytest.mark.provokes("AliasWithoutLocalEndpoints")
def test_an_alias_of_this_cluster_only_gets_no_remote_endpoints():
    """West does not know the alias, so the alias must not get west's endpoints (D23)."""
    own = service("reviews", GLOBAL)
    east = linked_in_segment(own, own, {**BOTH, "west": ()})
    by_hosts = {entry.hosts: entry for entry in entries(east).values()}
    assert by_hosts[SEGMENT_HOST,].selector == OWN_SELECTOR
    assert by_hosts[ALIAS,].selector[0][0].startswith(f"{ENTRY_LABEL}-")
    assert [members(east, [own], host) for host in (ALIAS, SEGMENT_HOST)] == [0, 1]
    assert Reported("AliasWithoutLocalEndpoints", ALIAS) in east.problems("Service/shop/reviews")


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
    east = beside(service("reviews", GLOBAL, trafficDistribution=distribution))
    assert dict(reviews(east).annotations)["networking.istio.io/traffic-distribution"] == written
    warned = "DistributionUnknownToIstiod" in east.codes("Service/shop/reviews")
    assert warned is (distribution in {"PreferNetwork", "PreferRegion"})


def test_named_target_ports_are_found_by_name():
    """The entry's port gets the name of the target port, so that istiod finds the Pod's port.

    Other ports get generated names, which are too long to match the name of a container's port.
    """
    east = beside(with_ports({"port": 80, "targetPort": "web"}, {"port": 81, "targetPort": 8081}))
    ports = [(port.number, port.name, port.target) for port in reviews(east).ports]
    assert ports == [(80, "web", 0), (81, "global-service-port-81", 8081)]


def test_a_second_port_with_the_same_named_target_gets_the_number_from_the_pods():
    ports = [{"port": number, "targetPort": "web"} for number in (80, 443)]
    east = beside(with_ports(*ports), pod("r", "reviews", "10.1.0.9", ports={"web": 8080}))
    assert [(port.number, port.target) for port in reviews(east).ports] == [(80, 0), (443, 8080)]


def test_an_entry_has_the_waypoint_of_the_local_service():
    """The namespace's waypoint is not used for generated endpoints or names that only peers serve (D30)."""
    ratings = [service("reviews", GLOBAL), service("ratings", GLOBAL), pod("r", "ratings", "10.9.0.1")]
    east = linked(waypoint(), service("reviews", GLOBAL | USES_WAYPOINT), to=peer(*ratings))
    east.apply([namespace("shop", USES_WAYPOINT)])
    assert dict(reviews(east).labels) == USES_WAYPOINT
    assert dict(entries(east)["autogen.shop.ratings"].labels) == {"istio.io/use-waypoint": "none"}
    assert all(dict(each.labels)["istio.io/use-waypoint"] == "none" for each in endpoints(east))
    east.apply([IstiodChange(IstiodFlags(False, "wrong"))])
    assert dict(reviews(east).labels) == {**USES_WAYPOINT, "istio.io/use-waypoint-namespace": "shop"}


def test_standalone_generates_the_same_entries_without_endpoints():
    own = service("reviews", GLOBAL)
    standalone, with_istiod = linked(own, mode=RunMode.STANDALONE), linked(own)
    assert entries(standalone) == entries(with_istiod)
    assert (len(endpoints(standalone)), len(endpoints(with_istiod))) == (0, 1)


def test_mode_both_writes_for_istiod_and_serves_as_standalone():
    """During a migration, istiod's ztunnels need the generated objects.

    The ztunnels that peerd serves need names and addresses from peerd.
    """
    own = service("reviews", GLOBAL | TAKEOVER)
    both = linked(own, mode=RunMode.BOTH)
    assert both.generated == linked(own).generated
    assert both.service(f"shop/{GLOBAL_HOST}").addresses
    assert len(both.workloads_of(f"shop/{LOCAL_HOST}")) == 1, "the takeover works as in standalone mode"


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


@pytest.mark.parametrize(
    ("of_gateway", "written"), [("198.51.100.1", ""), ("gw.west.example", "255.255.255.255")]
)
def test_endpoints_behind_a_gateway_with_a_host_name_have_an_address(of_gateway, written):
    """Envoy refuses a response if an endpoint has no address.

    So endpoints need a placeholder address until istiod has resolved the gateway's host name.
    """
    labels = {"topology.istio.io/network": "west"}
    east = linked(gateway("istio-remote", of_gateway, name="west", labels=labels))
    assert [each.address for each in endpoints(east)] == [written]


@pytest.mark.provokes("WaypointByAddress")
@pytest.mark.parametrize(
    ("mode", "healthy"),
    [(RunMode.STANDALONE, 1), (RunMode.SPLIT, 1), (RunMode.BESIDE, 0), (RunMode.BOTH, 0)],
)
def test_endpoints_behind_a_waypoint_are_exported_only_if_peers_can_reach_them(mode, healthy):
    """Istiod's waypoints need a flag to accept calls by host name.

    But if istiod also serves the ztunnels, that flag must be off.
    """
    own = [service("reviews", GLOBAL | USES_WAYPOINT), pod("a", "reviews", "10.0.0.1"), waypoint()]
    own += [service("wp", ports=(15008,)), pod("wp", "wp", "10.0.0.9", ambient=False)]
    west = Cluster("west", [system("west"), namespace("shop"), *own], mode=mode)
    assert sum(each.healthy for each in west.exports["shop/reviews"].capacity) == healthy
    assert ("WaypointByAddress" in west.codes("Service/shop/reviews")) == (not healthy)


@pytest.mark.provokes("SidecarsStayInNetwork")
def test_a_namespace_with_sidecars_is_warned_that_they_reach_no_other_cluster():
    """The namespace gets a single warning, which lasts only while another cluster serves a global name."""
    east = beside(sidecar("old-1", "old", "10.0.0.7"), sidecar("old-2", "old", "10.0.0.8"))
    assert east.problems("Namespace/shop") == []
    east.pull("west", exporting())
    assert east.codes("Namespace/shop") == ["SidecarsStayInNetwork"]
    east.apply([gone("Pod", "shop", "old-1"), gone("Pod", "shop", "old-2")])
    assert east.problems("Namespace/shop") == []
