"""Says whether our own east-west gateway works, for the local hop, subsets and mixed global names.

Each of these reaches the gateway's Pods through a Service and a port of its own, so each has its own path.
"""

from collections.abc import Iterable

from peerd.derive.given import Given
from peerd.derive.imports.health import address_text
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.pod_facts import PodFacts
from peerd.derive.local.services import hostname
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.model.address import GatewayAddress, NetworkAddress, ip_text, parse_ip
from peerd.model.federation import NetworkGateway
from peerd.model.keys import GATEWAY_NAME
from peerd.model.kube.gateway import Gateway
from peerd.model.record import Record
from peerd.model.routing import Health, Probed

ASK_OPERATOR = "let an operator run peerd check"
ProbeTargets = dict[tuple[str, str, str], NetworkGateway]


class GatewayFault(Record, frozen=True):
    """What is wrong with a path through our gateway. `cause` is a clause for the status."""

    cause: str
    is_down: bool = True  # no call passes
    fails_calls: bool = True  # false once it answers again, and is only not stable yet


class OwnGatewayPaths:
    """Finds the addresses of our gateway's Services and Pods, and judges them by their probes."""

    def __init__(self, engine: Engine, given: Given) -> None:
        self._mesh, self._inputs = given.mesh, given.inputs
        self._pods = engine.index("Pods of Gateways", given.inputs.pods, _gateway_of)

    def pods(self, ctx: Context, gateway: Gateway) -> tuple[PodFacts, ...]:
        """Return all Pods with a Gateway's label, also those that are unready or stopping."""
        return ctx.find(self._pods, str(gateway.key))

    def pods_with_port(self, ctx: Context, gateway: Gateway, port: tuple[str, int]) -> list[PodFacts]:
        """Return those of them that have the Gateway's account and this named *port*."""
        own = (pod for pod in self.pods(ctx, gateway) if pod.service_account == gateway.service_account)
        return [pod for pod in own if port in pod.shape.ports]

    def address(self, ctx: Context, gateway: Gateway, ip: bytes, port: int) -> NetworkGateway:
        """Describe an IP address and port of *gateway* as a way into the local network, with its identity."""
        mesh = self._mesh.of(ctx)
        return NetworkGateway(
            network=mesh.network,
            address=GatewayAddress(NetworkAddress(mesh.network, ip), port),
            namespace=gateway.metadata.namespace,
            service_account=gateway.service_account,
            trust_domain=mesh.trust_domain,
            gateway=gateway.key,
            value=ip_text(ip),
        )

    def service(self, ctx: Context, gateway: Gateway, name: str, to: int | str = "") -> NetworkGateway | None:
        """Return the cluster IP of the Service *name*, if it leads port 15008 to the port *to*, or to any."""
        service = ctx.get(self._inputs.services, f"{gateway.metadata.namespace}/{name}")
        if service is None or (ip := parse_ip(service.spec.cluster_ip)) is None:
            return None
        fits = any(port.port == HBONE_PORT and to in {"", port.target_port} for port in service.spec.ports)
        return self.address(ctx, gateway, ip, HBONE_PORT) if fits else None

    def replicas(self, ctx: Context, gateway: Gateway, port: int) -> tuple[NetworkGateway, ...]:
        """Return the address of each ready Pod, with *port*."""
        pods = (to for to in self.pods(ctx, gateway) if to.healthy and not (to.captured or to.terminating))
        return tuple(self.address(ctx, gateway, pod.addresses[0], port) for pod in pods)

    def host_for_ztunnels(self, ctx: Context, cluster_ip: NetworkGateway, service: str) -> str:
        """Return the address by which a mirror leads ztunnels to a *service* of our gateway.

        A ztunnel would dial a *cluster_ip* as it is, and machines have no route to one. With the hostname, it
        chooses a ready Pod itself. But it knows the Pods only if istiod's `discoverySelectors` include them.
        """
        if not ctx.ask(self._mesh.discovered, cluster_ip.namespace):
            return cluster_ip.value
        return hostname(service, cluster_ip.namespace, self._mesh.settings.domain)

    def health(self, ctx: Context, to: NetworkGateway) -> Health:
        """Return the health that probes found for an address. Without a result, it is good."""
        results = (ctx.get(self._inputs.probes, str(to.gateway)) or Probed()).addresses
        return next((each.health for each in results if each.address == address_text(to)), Health.GOOD)

    def fault(self, ctx: Context, service: NetworkGateway, *replicas: NetworkGateway) -> GatewayFault | None:
        """Return what is wrong with the path through a *service* to the ready *replicas*, or None.

        A silent Pod gets its share of the connections until Kubernetes marks it. So the probes of the cluster
        IP then fail by chance, and only those of the Pods say whether any call passes.
        """
        name, path = f"our gateway {service.gateway}", (*replicas, service)
        if not replicas:
            return GatewayFault(f"{name} has no ready Pod")
        if silent := [to for to in path if self.health(ctx, to) is Health.FAILING]:
            is_down = silent == [service] or all(to in silent for to in replicas)
            return GatewayFault(f"{name} does not answer probes at {address_text(silent[0])}", is_down)
        if unstable := [to for to in path if self.health(ctx, to) is not Health.GOOD]:
            cause = f"{name} has just failed probes at {address_text(unstable[0])}"
            return GatewayFault(cause, is_down=False, fails_calls=False)
        return None


def probe_targets(*addresses: NetworkGateway | None) -> ProbeTargets:
    """Return the *addresses* that exist in the form of `Commit.paths`."""
    return {(to.gateway.namespace, to.gateway.name, address_text(to)): to for to in addresses if to}


def _gateway_of(_uid: str, pod: PodFacts) -> Iterable[str]:
    """Return the `<namespace>/<name>` of the Gateway that a Pod's label names, as an index key."""
    return [f"{pod.shape.namespace}/{value}" for key, value in pod.shape.labels if key == GATEWAY_NAME]
