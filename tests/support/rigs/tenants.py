"""A cluster with several tenants, to test how one tenant can affect what the others see."""

from peerd.derive.addresses import choose_allocation
from peerd.model.address import Service, Workload, ip_text
from peerd.model.changes import AllocationChange, IstiodChange, TrustChange
from peerd.model.federation import Trust
from peerd.model.generated import IstiodFlags
from peerd.model.mesh import Settings
from peerd.modes import new_world
from tests.support.builders import kube_objects
from tests.support.builders.kube_objects import kube_object
from tests.support.oracles.ztunnel_choice import Client, RefusedError, Ztunnel
from tests.support.rigs.clusters import Cluster, namespace, node, pod, put, remote_gateway, service, system
from tests.support.rigs.worlds import Seen

TENANT = "a-tenant"  # sorts before all others, so it wins where only the order of names decides
OTHERS = ("shop", "bank", "nobody")
"""The namespaces of the clients. Two of them have services, and one has none."""

GLOBAL = {"solo.io/service-scope": "global"}
SEGMENT = [
    system("east", {"admin.solo.io/segment": "acme"}),
    put(
        "Segment",
        {
            "metadata": {"name": "acme", "namespace": "istio-system"},
            "spec": {"domain": "mesh.acme", "aliases": [{"pattern": "{service}.acme.example"}]},
        },
    ),
]


def entry(name, host, namespace, **spec):
    """Entries in the namespace TENANT are a month newer than all other entries."""
    created = f"2026-0{1 + (namespace == TENANT)}-01T00:00:00Z"
    ports = [{"number": 80, "name": "http", "protocol": "HTTP"}]
    metadata = {"name": name, "namespace": namespace, "creationTimestamp": created}
    return put("ServiceEntry", {"metadata": metadata, "spec": {"hosts": [host], "ports": ports, **spec}})


def waypoint(address):
    where = [{"type": "IPAddress", "value": address}]
    listeners = [{"name": "mesh", "port": 15008, "protocol": "HBONE"}]
    metadata = {"name": "gate", "namespace": "shop"}
    spec = {"gatewayClassName": "istio-waypoint", "listeners": listeners}
    yield put("Gateway", {"metadata": metadata, "spec": spec, "status": {"addresses": where}})
    yield service("gate", ports=(15008,), clusterIP=address)
    yield pod("gate-1", "gate", "10.0.0.9")


class _Shared(Cluster):
    def violations(self):
        """The tenant may break its own services."""
        return [each for each in super().violations() if TENANT not in each]


class Neighbours:
    """East and its peers, before the tenant writes. Only `far` is on another network.

    East's link to `elder` is its oldest. That cluster has no gateway, so it exports any unused address.
    """

    def __init__(self, **settings):
        self.east = _Shared("east", _of_east(), **settings)
        self.clusters = {
            "east": self.east,
            "far": _Shared(
                "far",
                [
                    system("far"),
                    service("reviews", GLOBAL),
                    pod("r", "reviews", "10.1.0.1"),
                    service("rates", GLOBAL),
                    pod("s", "rates", "10.1.0.2"),
                ],
            ),
            "near": Cluster(
                "near", [system("east"), service("rates", GLOBAL), pod("n", "rates", "10.2.0.1")]
            ),
            "elder": _Shared(
                "elder", [system("east"), service("mail", GLOBAL), pod("m", "mail", "10.3.0.1")]
            ),
        }
        for name in ("far", "near", "elder"):
            self.apply(name, [])

    def apply(self, name, changes):
        self.clusters[name].apply(changes)
        if name != "east":
            self.east.pull(name, self.clusters[name])


def honest():
    return Neighbours().east.inputs


def gateway_with_hop():
    listeners = [
        {"name": "mesh", "port": 15008, "protocol": "HBONE"},
        {"name": "tls", "port": 15443, "protocol": "TLS", "tls": {"mode": "Passthrough"}},
    ]
    spec, notes = (
        {"gatewayClassName": "istio-eastwest", "listeners": listeners},
        {"peering.peerd.io/local-hop": "true"},
    )
    yield put("Gateway", kube_object("Gateway", "eastwest", "istio-system", annotations=notes, spec=spec))
    replica = kube_objects.pod(
        "hop", "eastwest", "10.0.0.8", namespace="istio-system", ambient=False, ports={"hop": 15007}
    )
    replica["metadata"]["labels"]["gateway.networking.k8s.io/gateway-name"] = "eastwest"
    yield put("Pod", replica)
    yield TrustChange(Trust(signs=True), "a" * 64)


def _of_east():
    vm = {"address": "10.9.0.1", "labels": {"app": "mainframe"}, "serviceAccount": "mainframe"}
    ambient = {"ambient.istio.io/redirection": "enabled"}
    return [
        *SEGMENT,
        IstiodChange(IstiodFlags(True)),
        *gateway_with_hop(),
        namespace("shop"),
        namespace("bank", {"peerd.io/machines": "true"}),
        node("n1", "eu", "eu-1"),
        put(
            "Node",
            {
                "metadata": {"name": "n2"},
                "status": {"addresses": [{"type": "InternalIP", "address": "172.18.0.2"}]},
            },
        ),
        remote_gateway("far", "far", "198.51.100.20"),
        remote_gateway("near", "east", "198.51.100.30"),
        remote_gateway("elder", "east", "198.51.100.40", created="2025-01-01T00:00:00Z"),
        service("reviews", GLOBAL | {"istio.io/use-waypoint": "gate"}),
        pod("reviews-1", "reviews", "10.0.0.1", node="n1"),
        service("rates", {"istio.io/global": "true"}),
        *waypoint("10.96.0.200"),
        service("ledger", GLOBAL, namespace="bank", annotations={"peering.peerd.io/bridge": "*"}),
        pod("ledger-1", "ledger", "10.0.0.2", namespace="bank"),
        service("db", namespace="bank", clusterIP="None"),
        pod("db-0", "db", "10.0.0.3", namespace="bank", ambient=False),
        entry("partner", "api.partner.example", "shop", resolution="DNS"),
        entry("cards", "cards.example", "bank", resolution="STATIC", addresses=["203.0.113.9"]),
        service("mainframe", GLOBAL, namespace="bank"),
        put(
            "WorkloadEntry",
            kube_object(
                "WorkloadEntry", "vm", "bank", annotations=ambient, created="2024-01-01T00:00:00Z", spec=vm
            ),
        ),
        put(
            "AuthorizationPolicy",
            {
                "metadata": {"name": "only-shop", "namespace": "bank"},
                "spec": {"rules": [{"from": [{"source": {"namespaces": ["shop"]}}]}]},
            },
        ),
    ]


HOSTS = (
    "reviews.shop.svc.cluster.local",
    "gate.shop.svc.cluster.local",
    "ledger.bank.svc.cluster.local",
    "db.bank.svc.cluster.local",
    "db-0.db.bank.svc.cluster.local",
    "later.bank.svc.cluster.local",
    "reviews.shop.mesh.acme",
    "ledger.bank.mesh.acme",
    "rates.shop.mesh.internal",
    "reviews.shop.mesh.internal",
    "ledger.acme.example",
    "api.partner.example",
    "cards.example",
)
ADDRESSES = (
    "10.96.0.200",  # the waypoint's Service
    "10.0.0.1",  # Pods
    "10.0.0.3",
    "10.0.0.8",  # the local hop
    "10.9.0.1",  # a VM
    "172.18.0.2",  # a Node
    "203.0.113.9",  # a ServiceEntry
    "198.51.100.20",  # a peer's gateway
)


def derived(changes):
    """Run derivation on *changes*, and allocate an address for each name that needs one."""
    world, seen = new_world(Settings(cluster_id="east")), Seen()
    given = list(changes)
    taken = {
        address
        for change in given
        if isinstance(change, AllocationChange) and change.allocation is not None
        for address in (change.allocation.ipv4, change.allocation.ipv6)
    }
    known = {change.host for change in given if isinstance(change, AllocationChange)}
    while given:
        world.apply(given)
        assert world.work()
        commit = world.commit()
        seen.take(commit)
        given = []
        for host, pool in commit.wanted_hosts:
            if pool is not None and host not in known:
                allocation = choose_allocation(host, pool, taken)
                assert allocation is not None
                known.add(host)
                taken |= {allocation.ipv4, allocation.ipv6}
                given.append(AllocationChange(host, allocation))
    return seen


def seen_by_clients(seen, namespaces=OTHERS):
    """Return where requests go, keyed by the caller's namespace and the called name or address."""
    records = [each for each in seen.parts["addresses"].values() if isinstance(each, Workload | Service)]
    ztunnel = Ztunnel(records)
    answers = {}
    vips = [
        service.addresses
        for service in records
        if isinstance(service, Service) and service.namespace != TENANT
    ]
    own = sorted({ip_text(address.address) for some in vips for address in some if address.length is None})
    for where in namespaces:
        client = Client(network="east", namespace=where, cluster="east", node="n1")
        for host in HOSTS:
            answers[where, host] = ztunnel.resolve(client, host)
        for destination in (*HOSTS, *ADDRESSES, *own):
            answers[where, f"{destination}:80"] = _answer(ztunnel, client, destination)
    return answers


def _answer(ztunnel, client, destination):
    try:
        return sorted(map(_target, ztunnel.request(client, destination, 80)))
    except RefusedError as refused:
        return str(refused)


def _target(target):
    """Return what a caller sees of the workload that answers. Omit the workload's other services."""
    return (
        target.workload.uid,
        target.share,
        target.path,
        target.port,
        target.authority,
        target.identities,
        target.outer,
        target.waypoint,
        target.problem,
        target.workload.authorization_policies,
    )
