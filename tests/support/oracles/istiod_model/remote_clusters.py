"""How istiod reads the objects of a remote cluster."""

from itertools import product

from msgspec.structs import replace

from peerd.model.address import (
    Locality,
    NetworkMode,
    Port,
    Service,
    ServicePorts,
    TunnelProtocol,
    Workload,
    parse_ip,
)
from tests.support.oracles.istiod_model.objects import gateway_address

NETWORK = "topology.istio.io/network"


class RemoteCluster:
    """*trees* are its objects, as JSON."""

    def __init__(self, name, trees, system="istio-system"):
        self.name = name
        self._objects = {
            (tree["kind"], tree["metadata"].get("namespace", ""), tree["metadata"]["name"]): tree
            for tree in trees
        }
        self.network = self._objects["Namespace", "", system]["metadata"]["labels"].get(NETWORK, "")

    def all(self, kind):
        """Istiod ignores an object whose Namespace it does not know."""
        return [
            tree
            for (its_kind, namespace, _), tree in self._objects.items()
            if its_kind == kind and ("Namespace", "", namespace) in self._objects
        ]

    def services(self):
        for tree in self.all("Service"):
            meta = tree["metadata"]
            if meta["labels"].get("istio.io/global") == "true":
                targets = ((port["port"], port["targetPort"]) for port in tree["spec"]["ports"])
                ports = tuple(Port(number, to if isinstance(to, int) else 0) for number, to in targets)
                yield Service(meta["name"], meta["namespace"], host_of(tree), ports=ports)

    def endpoints(self):
        """Yield the Service, the slice, the endpoint and the Pod of each endpoint that has a Pod."""
        for service, part, endpoint in self._in_slices():
            if ref := endpoint.get("targetRef"):
                assert ("Namespace", "", ref["namespace"]) in self._objects
                yield service, part, endpoint, self._objects["Pod", ref["namespace"], ref["name"]]

    def _in_slices(self):
        for part in self.all("EndpointSlice"):
            meta = part["metadata"]
            service = self._objects[
                "Service", meta["namespace"], meta["labels"]["kubernetes.io/service-name"]
            ]
            yield from ((service, part, endpoint) for endpoint in part["endpoints"])

    def _bare_addresses(self):
        """An address without a Pod is a workload without an account."""
        for service, part, endpoint in self._in_slices():
            if "targetRef" not in endpoint:
                assert not part["ports"], "Envoys would get the address too, which the model leaves out"
                meta, address = part["metadata"], endpoint["addresses"][0]
                yield Workload(
                    uid=f"{self.name}/discovery.k8s.io/EndpointSlice/{meta['namespace']}/{meta['name']}/{address}",
                    name=meta["name"],
                    namespace=meta["namespace"],
                    addresses=(parse_ip(address),),
                    network=self.network,
                    service_account="",
                    cluster_id=self.name,
                    services=(ServicePorts(f"{meta['namespace']}/{host_of(service)}", ()),),
                )

    def workloads(self):
        """A Pod is in a Service by its selector, or by its uid in a slice. Others matter only on a Node."""
        yield from self._bare_addresses()
        joined = {}
        for workload in self._pods_of_each_service():
            earlier = joined.get(workload.uid, workload)
            services = tuple(dict.fromkeys(earlier.services + workload.services))
            joined[workload.uid] = replace(workload, services=services)
        yield from joined.values()

    def _memberships(self):
        """Yield a Service, a Pod that it names or selects, and whether ztunnels get that Pod for it."""
        unnamed = {id(pod): pod for pod in self.all("Pod")}
        for service, _, endpoint, pod in self.endpoints():
            unnamed.pop(id(pod), None)
            has_uid = endpoint["targetRef"].get("uid") == pod["metadata"]["uid"]
            yield service, pod, has_uid or _selects(service, pod)
        for service, pod in product(self.all("Service"), unnamed.values()):
            if _selects(service, pod):
                yield service, pod, True

    def _pods_of_each_service(self):
        for service, pod, is_member in self._memberships():
            meta, spec = pod["metadata"], pod["spec"]
            if "podIPs" not in pod["status"] or not (is_member or spec["nodeName"]):
                continue
            named = {
                port["name"]: port["containerPort"] for box in spec["containers"] for port in box["ports"]
            }
            ports = [
                Port(port["port"], named.get(port["targetPort"], port["targetPort"]))
                for port in service["spec"]["ports"]
            ]
            key = f"{service['metadata']['namespace']}/{host_of(service)}"
            node = spec["nodeName"]
            place = self._objects["Node", "", node]["metadata"]["labels"] if node else {}
            is_ambient = meta["annotations"].get("ambient.istio.io/redirection") == "enabled"
            yield Workload(
                uid=f"{self.name}//Pod/{meta['namespace']}/{meta['name']}",
                name=meta["name"],
                namespace=meta["namespace"],
                addresses=tuple(parse_ip(address["ip"]) for address in pod["status"]["podIPs"]),
                network=self.network,
                tunnel_protocol=TunnelProtocol.HBONE if is_ambient else TunnelProtocol.NONE,
                service_account=spec["serviceAccountName"],
                cluster_id=self.name,
                network_mode=NetworkMode.HOST_NETWORK if spec.get("hostNetwork") else NetworkMode.STANDARD,
                workload_name=meta["labels"].get("service.istio.io/workload-name", meta["name"]),
                canonical_revision=meta["labels"].get("service.istio.io/canonical-revision", "latest"),
                locality=Locality(
                    *(place.get(f"topology.kubernetes.io/{x}", "") for x in ("region", "zone"))
                ),
                services=(ServicePorts(key, tuple(p for p in ports if isinstance(p.target_port, int))),)
                * is_member,
            )

    def selected(self, entries):
        """Its Services also select the WorkloadEntries of istiod's own cluster."""
        for service, entry in product(self.all("Service"), entries):
            namespace, selector = service["metadata"]["namespace"], service["spec"]["selector"]
            if entry.key.namespace == namespace and selector.items() <= entry.metadata.labels.items():
                spec, targets = entry.spec, {to["port"]: to["targetPort"] for to in service["spec"]["ports"]}
                ports = tuple(Port(port, spec.ports[to]) for port, to in targets.items() if to in spec.ports)
                yield Workload(
                    uid=f"{self.name}/networking.istio.io/WorkloadEntry/{entry.key}",
                    name=entry.key.name,
                    namespace=namespace,
                    addresses=(parse_ip(spec.address),) if spec.address else (),
                    network=spec.network or self.network,
                    tunnel_protocol=TunnelProtocol.HBONE,
                    locality=Locality(*spec.locality.split("/")),
                    service_account=entry.spec.service_account,
                    services=(ServicePorts(f"{namespace}/{host_of(service)}", ports),),
                    capacity=entry.spec.weight,
                )

    def _network_gateways(self):
        return [tree for tree in self.all("Gateway") if NETWORK in tree["metadata"]["labels"]]

    def ways_of_ztunnels(self):
        """Yield the network, address, namespace, account and text of each. The port is always 15008."""
        for tree in self._network_gateways():
            meta = tree["metadata"]
            network, account = (
                meta["labels"][NETWORK],
                meta["annotations"]["gateway.istio.io/service-account"],
            )
            for address in tree["status"].get("addresses", ()):
                way = gateway_address(meta["namespace"], network, address["value"], 15008)
                yield network, (way, meta["namespace"], account, address["value"])

    def ways_of_envoys(self, network, *, sidecar):
        """A sidecar takes every listener. The other Envoys need HBONE."""
        return [
            f"{address['value']}:{listener['port']}"
            for tree in self._network_gateways()
            if tree["metadata"]["labels"][NETWORK] == network
            for listener in tree["spec"]["listeners"]
            if sidecar or listener["protocol"] == "HBONE"
            for address in tree["spec"].get("addresses", ())
        ]


def _selects(service, pod):
    selector, meta = service["spec"].get("selector"), pod["metadata"]
    is_beside = meta["namespace"] == service["metadata"]["namespace"]
    return bool(selector) and is_beside and selector.items() <= meta["labels"].items()


def host_of(service):
    return f"{service['metadata']['name']}.{service['metadata']['namespace']}.svc.cluster.local"
