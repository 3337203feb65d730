"""Gateways of other networks, and the Workloads that stand for them (§4.6)."""

from collections import defaultdict

from peerd.model.address import GatewayAddress, Workload, parse_ip
from peerd.model.kube.gateway import Gateway
from tests.support.oracles.istiod_model.objects import gateway_address


class Networks:
    """The Gateways of class istio-remote that have a network label and an HBONE listener."""

    def __init__(self, held):
        self._ways: dict[str, list[tuple[GatewayAddress, Gateway, str]]] = defaultdict(list)
        for _, gateway in sorted(held.gateways.items()):
            network = gateway.metadata.labels.get("topology.istio.io/network", "")
            if gateway.spec.gateway_class_name != "istio-remote" or not network:
                continue
            port = next((each.port for each in gateway.spec.listeners if each.protocol == "HBONE"), 0)
            for address in gateway.status.addresses:
                if port and address.type in {"IPAddress", "Hostname"}:
                    way = gateway_address(gateway.metadata.namespace, network, address.value, port)
                    self._ways[network].append((way, gateway, address.value))

    def way(self, network):
        """Return the first gateway of a network. istiod uses only that one (wire-contract §3.6)."""
        ways = self._ways.get(network)
        return ways[0][0] if ways else None

    def workloads(self):
        for network, ways in self._ways.items():
            for way, gateway, value in ways:
                meta = gateway.metadata
                uid = f"NetworkGateway/{network}/{value}/{way.hbone_mtls_port}"
                ip = parse_ip(value)
                yield Workload(
                    uid=uid,
                    name=uid,
                    namespace=meta.namespace,
                    addresses=() if ip is None else (ip,),
                    hostname=value if ip is None else "",
                    network=network,
                    service_account=meta.annotations.get("gateway.istio.io/service-account", "")
                    or f"{meta.name}-istio-remote",
                )
