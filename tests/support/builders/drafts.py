"""Small meshes, each in its own namespace, so that one real istiod can judge hundreds at once."""

from collections import defaultdict
from dataclasses import dataclass, field

from tests.support.builders import kube_objects
from tests.support.builders.audiences import key_of
from tests.support.builders.kube_objects import HTTP, SYSTEM, kube_object, namespace

BY_RULE = {"istio.io/global": "true"}
ANY = {"networking.istio.io/traffic-distribution": "Any"}
GATEWAY_IP, GATEWAY_POD_IP = "10.96.255.1", "10.1.255.2"
DISCOVERED = {"mesh": "one"}
OF_WAYPOINT = {
    "gateway.istio.io/managed": "istio.io-mesh-controller",
    "gateway.networking.k8s.io/gateway-name": "waypoint",
}
AMBIENT, SIDECAR, OLD_SIDECAR, PLAIN = "ambient", "sidecar", "sidecar without HBONE", "plain"
_MTLS = {"security.istio.io/tlsMode": "istio"}
_LABELS = {SIDECAR: _MTLS | {"networking.istio.io/tunnel": "http"}, OLD_SIDECAR: _MTLS}


@dataclass(frozen=True)
class Site:
    """A cluster. *port* is that of its gateway."""

    name: str
    number: int
    network: str
    region: str
    port: int = 15008

    @property
    def gateway(self):
        return f"198.51.100.{self.number}"

    @property
    def is_far(self):
        return self.network != EAST.network

    def base(self):
        """Return the system namespace, and a Node in each of three zones."""
        trees = [namespace(SYSTEM, DISCOVERED | {"topology.istio.io/network": self.network})]
        for zone in "abc":
            labels = {"topology.kubernetes.io/region": self.region, "topology.kubernetes.io/zone": zone}
            trees.append(kube_object("Node", f"{self.name}-{zone}", labels=labels))
        return trees

    def link(self, *more_addresses, annotations=None):
        notes = {
            "gateway.istio.io/service-account": "eastwest",
            "peering.peerd.io/issuer-sha256": key_of(self.name),
        }
        tree = kube_objects.remote_gateway(
            self.name, self.network, *more_addresses, self.gateway, data=self.port,
            labels={"topology.istio.io/cluster": self.name}, annotations=notes | (annotations or {}),
        )  # fmt: skip
        return tree | {"status": {"addresses": tree["spec"]["addresses"]}}


EAST = Site("east", 1, "east-net", "us")  # it calls
WEST = Site("west", 2, "west-net", "us")
NORTH = Site("north", 3, "north-net", "eu")
NEAR = Site("near", 4, "east-net", "us")


def running_gateway(*, ready=True, address=GATEWAY_POD_IP):
    """Return east's own east-west Gateway, with its Service and its Pod."""
    spec = {
        "gatewayClassName": "istio-eastwest",
        "listeners": [{"name": "a", "port": 15008, "protocol": "HBONE"}],
    }
    pod = kube_objects.pod("eastwest", "eastwest", address, namespace=SYSTEM, ambient=False, ready=ready)
    pod["metadata"]["labels"]["gateway.networking.k8s.io/gateway-name"] = "eastwest"
    service = kube_objects.service(
        "eastwest", ports=[{"port": 15008}], namespace=SYSTEM, clusterIP=GATEWAY_IP
    )
    return [kube_object("Gateway", "eastwest", SYSTEM, spec=spec), service, pod]


@dataclass(frozen=True)
class Member:
    """A Pod."""

    name: str
    address: str
    labels: dict[str, str]
    account: str
    ready: bool = True
    kind: str = AMBIENT
    zone: str = "a"
    ports: dict[str, int] = field(default_factory=lambda: {"http": 8080})


class Draft:
    """The objects of one namespace in each cluster. *number* keeps its addresses apart, and is below 256."""

    def __init__(self, name, number):
        self.name = name
        self.labels = defaultdict(lambda: DISCOVERED | {"istio.io/dataplane-mode": "ambient"})
        self.services = defaultdict(dict)
        self.members = defaultdict(list)
        self.others = defaultdict(list)
        self.copied = {}  # for a Service without a selector, the Service whose endpoints it has
        self.has_routes = True  # from an ingress gateway to its global names
        self._number = number

    def host(self, service):
        return f"{service}.{self.name}.svc.cluster.local"

    def service(self, site, name="app", labels=BY_RULE, *, ports=(HTTP,), **options):
        """Add or replace a Service. By default it selects `app: app`."""
        services = self.services[site]
        address = f"10.{96 + site.number}.{self._number}.{[*services, name].index(name) + 1}"
        options = {"clusterIP": address, "selector": {"app": "app"}} | options
        services[name] = kube_objects.service(name, labels, ports=ports, namespace=self.name, **options)

    def pods(self, site, count=1, app="app", labels=None, *, account="", **traits):
        for _ in range(count):
            number = len(self.members[site]) + 1
            address, own = f"10.{site.number}.{self._number}.{number}", {"app": app} | (labels or {})
            self.members[site].append(Member(f"{app}-{number}", address, own, account or app, **traits))

    def add(self, site, kind, name, spec, **parts):
        self.others[site].append(kube_object(kind, name, self.name, spec=spec, **parts))

    def waypoint(self, site, labels=None):
        """Add a running waypoint for all namespaces. Its Service gets *labels*."""
        port = {"name": "mesh", "port": 15008}
        self.service(site, "waypoint", OF_WAYPOINT | (labels or {}), ports=[port], selector=OF_WAYPOINT)
        self.pods(site, 1, "waypoint", OF_WAYPOINT | {"istio.io/dataplane-mode": "none"}, kind=PLAIN)
        listener = port | {"protocol": "HBONE", "allowedRoutes": {"namespaces": {"from": "All"}}}
        spec = {"gatewayClassName": "istio-waypoint", "listeners": [listener]}
        status = {"addresses": [{"type": "Hostname", "value": self.host("waypoint")}]}
        self.add(site, "Gateway", "waypoint", spec, status=status)

    def selected(self, site, service):
        service = self.copied.get(service, service)
        selector = self.services[site].get(service, {}).get("spec", {}).get("selector")
        return [pod for pod in self.members[site] if selector and selector.items() <= pod.labels.items()]

    def serving(self, site, service, port):
        """Return the ready Pods that Kubernetes lists for one port of a Service."""
        ports = self.services[site].get(service, {}).get("spec", {}).get("ports", ())
        targets = [each.get("targetPort", port) for each in ports if each["port"] == port]
        pods = (pod for pod in self.selected(site, service) if pod.ready)
        return [pod for pod in pods if any(isinstance(to, int) or to in pod.ports for to in targets)]

    def trees(self, site):
        """Return all objects of a cluster, with the EndpointSlices that Kubernetes would make."""
        trees = [
            *self.services[site].values(),
            *(self._pod(site, member) for member in self.members[site]),
            *(part for name in self.services[site] for part in self._slices(site, name)),
            *self.others[site],
        ]
        return [namespace(self.name, self.labels[site]), *trees] if trees or site in self.labels else []

    def _pod(self, site, pod):
        tree = kube_objects.pod(
            pod.name, "", pod.address, namespace=self.name, ready=pod.ready, ambient=pod.kind == AMBIENT,
            node=f"{site.name}-{pod.zone}", account=pod.account, ports=pod.ports,
        )  # fmt: skip
        tree["metadata"]["labels"] = pod.labels | _LABELS.get(pod.kind, {})
        if pod.kind in _LABELS:
            tree["metadata"]["annotations"] = {"sidecar.istio.io/status": "{}"}
        return tree

    def _slices(self, site, name):
        spec, groups = self.services[site][name]["spec"], defaultdict(list)
        for pod in self.selected(site, name):
            targets = (port.get("targetPort", port["port"]) for port in spec["ports"])
            endpoint = {
                "addresses": [pod.address],
                "conditions": {"ready": pod.ready or spec.get("publishNotReadyAddresses", False)},
                "nodeName": f"{site.name}-{pod.zone}",
                "targetRef": {"kind": "Pod", "namespace": self.name, "name": pod.name},
            }
            groups[tuple(pod.ports.get(target, target) for target in targets)].append(endpoint)
        for number, (targets, endpoints) in enumerate(groups.items()):
            ports = [
                {"name": port.get("name", ""), "port": target, "protocol": port.get("protocol", "TCP")}
                for port, target in zip(spec["ports"], targets, strict=True)
                if isinstance(target, int)
            ]
            yield kube_object(
                "EndpointSlice", f"{name}-{number}", self.name, labels={"kubernetes.io/service-name": name},
                addressType="IPv4", ports=ports, endpoints=endpoints,
            )  # fmt: skip
