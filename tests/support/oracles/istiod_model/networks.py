"""Gateways of other networks, and the Workloads that stand for them (§4.6)."""

from collections import defaultdict

from peerd.model.address import Workload, parse_ip
from tests.support.oracles.istiod_model.objects import gateway_address


class Networks:
    """Our Gateways of class istio-remote with a network and an HBONE listener, and those of *remotes*."""

    def __init__(self, held, remotes=()):
        self._ways = defaultdict(list)
        for network, way in (pair for cluster in remotes for pair in cluster.ways_of_ztunnels()):
            self._ways[network].append(way)
        for _, gateway in sorted(held.gateways.items()):
            network = gateway.metadata.labels.get("topology.istio.io/network", "")
            if gateway.spec.gateway_class_name != "istio-remote" or not network:
                continue
            port = next((each.port for each in gateway.spec.listeners if each.protocol == "HBONE"), 0)
            meta = gateway.metadata
            account = meta.annotations.get("gateway.istio.io/service-account") or f"{meta.name}-istio-remote"
            for address in gateway.status.addresses:
                if port and address.type in {"IPAddress", "Hostname"}:
                    way = gateway_address(gateway.metadata.namespace, network, address.value, port)
                    self._ways[network].append((way, meta.namespace, account, address.value))

    def way(self, network):
        """Return the first gateway of a network. istiod uses only that one (wire-contract §3.6)."""
        ways = self._ways.get(network)
        return ways[0][0] if ways else None

    def workloads(self):
        for network, ways in self._ways.items():
            for way, namespace, account, value in ways:
                uid = f"NetworkGateway/{network}/{value}/{way.hbone_mtls_port}"
                ip = parse_ip(value)
                yield Workload(
                    uid=uid,
                    name=uid,
                    namespace=namespace,
                    addresses=() if ip is None else (ip,),
                    hostname=value if ip is None else "",
                    network=network,
                    service_account=account,
                )
