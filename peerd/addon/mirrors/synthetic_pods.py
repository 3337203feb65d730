"""Builds the synthetic Pods and EndpointSlices that stand for a peer's endpoints behind its gateway.

istiod replaces them with that gateway. It keeps their number as the weight, and accepts their identities. A
Pod costs it several times as much as an address, so Pods give only the identities and localities.
"""

from collections import defaultdict
from collections.abc import Container, Iterator, Mapping, Sequence

from msgspec.structs import replace

from peerd.addon.mirrors.endpoint_groups import Spread
from peerd.addon.mirrors.networks import network_of_envoys, sidecar_network
from peerd.addon.routing.assignment import MirroredAssignment
from peerd.derive.names.generated_names import mirrored_name
from peerd.model import keys
from peerd.model.address import Locality, ip_text
from peerd.model.bridge import Way
from peerd.model.identity import parse_spiffe_id
from peerd.model.istio_faults import INGRESS_MISSES_SIDECARS
from peerd.model.mirror import (
    NO_PORT,
    Mirrored,
    MirrorEndpoint,
    MirrorKey,
    MirrorPod,
    MirrorSlice,
    unused_address_for,
)
from peerd.model.record import shared
from peerd.model.versions import Version
from peerd.routing.traffic_distribution import main_locality


class SyntheticPods:
    """Builds, in `objects`, the Pods and EndpointSlices of one Service for one peer behind a gateway."""

    def __init__(
        self,
        mirrored: MirroredAssignment,
        own_network: str,
        istiods: Sequence[Version],
        spread: Spread | None,
    ) -> None:
        peer = mirrored.peer
        if peer.hop.balances:  # the local hop applies the weights, so istiod need not follow them
            peer = replace(peer, pods=(), weight=1).with_envoy(weight=1)
        self._peer = peer
        self._spread = spread
        self._target = mirrored.target
        self._numbers: dict[str, int] = defaultdict(int)
        self.objects: dict[MirrorKey, Mirrored] = {}
        # Behind our waypoint, ztunnels need no endpoint. With one, istiod 1.30 would forget the label
        # istio.io/ingress-use-waypoint, and ingress gateways would skip the waypoint's policies.
        self._for_ztunnels = bool(peer.ztunnel_weight) and not self._target.has_waypoint
        if peer.facts.imported.origin.flat:
            self._for_ztunnels = False  # they would dial these Pods, so they get entries (gateway_entries.py)
        envoy_weight = peer.envoy.weight if peer.envoy.is_eligible and not self._target.is_synthetic else 0
        if peer.weight or envoy_weight or peer.envoy.sidecar_weight:
            self._add_ambient(envoy_weight)
        if peer.envoy.sidecar_weight:
            self._add_sidecars(own_network, istiods)

    def _add_ambient(self, envoy_weight: int) -> None:
        """Add the synthetic Pods and EndpointSlices that lead proxies to the peer's gateway over HBONE.

        Each identity gets a Pod. Further addresses bring Envoys to *envoy_weight*, and ztunnels to their
        weight.
        """
        peer, imported = self._peer, self._peer.facts.imported
        bridged = imported.bridge_of_envoys(behind_our_waypoint=self._target.has_waypoint)
        labels = self._labels(network_of_envoys(peer), for_sidecars=bridged is Way.FROM_SIDECARS)
        weights = dict(sorted(peer.locality_weights.items(), key=lambda item: item[0].path))
        first = next(iter(weights), Locality())
        # istiod lists the gateway once for each locality, and Envoy keeps only the first. So that one needs
        # the whole weight. The others would only take from it where a rule distributes requests by region.
        listed = (weights if peer.status.splitting_rule else {}) | {first: envoy_weight}
        ports = self._target.slice_ports(peer.envoy_ports) if envoy_weight else ()
        kinds = list(_identities_and_localities(peer.identities, weights, listed))
        spread = self._spread
        has_fallback = (
            spread and spread.has_fallback and not (spread.only_reconnects or peer.status.splitting_rule)
        )
        account = self._take_account(kinds) if has_fallback and ports else ""
        pods = {kind: self._add_pod(*kind, labels) for kind in kinds}
        by_locality = {locality: pod for (_, locality), pod in reversed(pods.items())}
        called = {by_locality[locality]: weight for locality, weight in listed.items()}
        # Beside a fallback, the subzone of the spreading Pods already changes with the way of the requests.
        if peer.envoy.passes_peer_routes if has_fallback else peer.envoy.may_pass_peer_routes:
            # This Pod exists in advance. If it came with the slice, Envoys could be left without an endpoint.
            kind = peer.identities[0], locality_via_waypoint(first)
            pods[kind] = self._add_pod(*kind, labels)
            if peer.envoy.passes_peer_routes and not has_fallback:
                called = {pods[kind]: envoy_weight}
        if spread and ports:
            parts = [{pod: weight} for pod, weight in called.items()] if spread.only_reconnects else [called]
            added = (self._add_spreading_pods(part, spread, account) for part in parts)
            called = dict(item for part in added for item in part.items())
        endpoints = [
            to for pod, weight in called.items() for to in repeat_endpoint(pod, weight if ports else 1)
        ]
        others = [pod for pod in pods.values() if pod not in called]
        self._add_slice("accounts", NO_PORT, others, for_ztunnels=self._for_ztunnels)
        self._add_slice("pods", ports or NO_PORT, endpoints, for_ztunnels=self._for_ztunnels)
        if self._for_ztunnels and peer.weight > len(pods):
            # Envoys would give a bare address no identity or locality. They ignore a slice without ports.
            self.objects[self._slice_key("weight")] = MirrorSlice(
                self._target.name, (), (), bare=peer.weight - len(pods)
            )

    def _take_account(self, kinds: list[tuple[str, Locality]]) -> str:
        """Remove an identity from *kinds* that the spreading Pods can give, and return its account, or "".

        That saves a Pod. ztunnels do not get the spreading Pods, which are in the first identity's namespace.
        """
        identities = [parse_spiffe_id(identity) for identity, _ in kinds]
        for position in () if self._for_ztunnels else range(1, len(kinds)):
            if identities[position].namespace == identities[0].namespace:
                del kinds[position]
                return shared(identities[position].service_account)
        return ""

    def _add_spreading_pods(
        self, called: Mapping[MirrorEndpoint, int], spread: Spread, account: str
    ) -> dict[MirrorEndpoint, int]:
        """Add a Pod for each group of the gateway's endpoints. Return the new weight of each Pod.

        The *called* Pods keep their names, so istiod always has some Pod. It notices their new locality when
        it computes the slice again for an added one. The added Pods have the *account*, if there is one.
        """
        peer, (plain, weight) = self._peer, next(iter(called.items()))
        key = peer.cluster, "pods", plain.namespace, plain.pod
        usual, locality = self.objects[key], main_locality(peer.locality_weights.items())
        assert isinstance(usual, MirrorPod)  # noqa: S101 (`_add_pod` has put it there)
        if spread.only_reconnects:
            locality = usual.locality
        if peer.status.splitting_rule and not spread.only_reconnects:
            locality = Locality(usual.locality.region)  # the plain endpoints keep their zones for the rule
        elif spread.has_fallback:
            self.objects[key] = replace(usual, locality=shared(spread.fallback_locality(locality)))
        else:
            called = {}
        weights = dict(called)
        for group in spread.groups(peer.cluster, network_of_envoys(peer), locality, weight):
            labels = shared(tuple((dict(usual.labels) | {keys.NETWORK: group.network}).items()))
            name = mirrored_name(self._target.name, repr((plain.pod, group.locality, labels)) + account)
            added = MirrorEndpoint(unused_address_for(name), plain.namespace, name, only_for_envoys=True)
            self.objects[peer.cluster, "pods", plain.namespace, name] = replace(
                usual,
                addresses=(added.address,),
                account=account or usual.account,
                locality=shared(group.locality),
                labels=labels,
                service="",
            )
            weights[added] = group.weight
        return weights

    def _add_sidecars(self, own_network: str, istiods: Sequence[Version]) -> None:
        """Add the Pods and the EndpointSlice through which local sidecars call the peer's Pods with sidecars.

        They use the gateway's port for sidecars. Before Istio 1.32, ingress gateways would speak HBONE to
        that, and our own network has no gateway. In both cases, its address becomes a Pod of our network.
        Sidecars get this Pod too, but Envoy keeps the first of two equal addresses. Its subzone sorts last.
        """
        peer, first = self._peer, self._peer.envoy.sidecar_pods[0]
        spiffe_id, locality = peer.identities[0], Locality((first.locality or Locality()).region)
        behind_gateway = self._labels(sidecar_network(peer.cluster), for_sidecars=True)
        on_our_network = self._labels(own_network, for_sidecars=True)
        endpoints = repeat_endpoint(
            self._add_pod(spiffe_id, locality, behind_gateway, ambient=False), peer.envoy.sidecar_weight
        )
        if peer.facts.imported.origin.flat or INGRESS_MISSES_SIDECARS.affects_any(istiods):
            last = replace(locality, subzone="gateway")
            for address in sorted({ip_text(workload.addresses[0]) for workload in peer.envoy.sidecar_pods}):
                endpoints.append(self._add_pod(spiffe_id, last, on_our_network, address, ambient=False))
        peer_ports = {port.service_port: port.target_port for entry in first.services for port in entry.ports}
        is_open = peer_ports.keys() - peer.facts.imported.closed_ports
        ports = tuple(
            (to.name, peer_ports[to.number]) for to in self._target.service.ports if to.number in is_open
        )
        self._add_slice("sidecars", ports, endpoints, for_ztunnels=False)

    @staticmethod
    def _labels(network: str, *, for_sidecars: bool) -> tuple[tuple[str, str], ...]:
        """Return a synthetic Pod's labels: its Istio network and, for sidecars, `tlsMode: istio`."""
        tls = ((keys.TLS_MODE, "istio"),) if for_sidecars else ()
        return shared(((keys.NETWORK, network), *tls))

    def _add_pod(
        self,
        identity: str,
        locality: Locality,
        labels: tuple[tuple[str, str], ...],
        address: str = "",
        *,
        ambient: bool = True,
    ) -> MirrorEndpoint:
        """Add a synthetic Pod with this SPIFFE identity, and return an endpoint that refers to it.

        Without *address*, it gets an unused one. Its name depends on all its fields, because Envoys would not
        notice a change.
        """
        kind = repr((self._target.namespace, identity, locality, labels, address))
        self._numbers[kind] += 1
        name = mirrored_name(self._target.name, f"{kind} {self._numbers[kind]}")
        spiffe_id, address = parse_spiffe_id(identity), address or unused_address_for(name)
        if keys.TLS_MODE not in dict(labels):
            # Unless istiod knows that all Pods take HBONE, Envoys also send metadata headers to local ones.
            labels = shared((*labels, (keys.TUNNEL, "http")))
        pod = MirrorPod(
            (address,), shared(spiffe_id.service_account), shared(locality), labels, ambient=ambient
        )
        if ambient and self._for_ztunnels and spiffe_id.namespace == self._target.namespace:
            pod = replace(pod, service=self._target.name)
        self.objects[self._peer.cluster, "pods", spiffe_id.namespace, name] = pod
        return MirrorEndpoint(address, spiffe_id.namespace, name)

    def _add_slice(
        self,
        role: str,
        ports: tuple[tuple[str, int], ...],
        endpoints: list[MirrorEndpoint],
        *,
        for_ztunnels: bool,
    ) -> None:
        """Add the EndpointSlice `<service>.<role>` with these ports and endpoints, if it has any."""
        if endpoints:
            self.objects[self._slice_key(role)] = MirrorSlice(
                self._target.name, ports, tuple(endpoints), for_ztunnels
            )

    def _slice_key(self, role: str) -> MirrorKey:
        """Return the key of the EndpointSlice `<service>.<role>` in the peer's mirror."""
        return self._peer.cluster, "endpointslices", self._target.namespace, f"{self._target.name}.{role}"


def _identities_and_localities(
    identities: Sequence[str], weights: Mapping[Locality, int], listed: Container[Locality]
) -> Iterator[tuple[str, Locality]]:
    """Yield an identity and a locality for each synthetic Pod, so that each of both has a Pod.

    Only the *listed* localities need one. The identities take turns by units of weight. Keep this order, so
    that istiod keeps the same Pods through an upgrade.
    """
    start = 0
    for locality, weight in weights.items():
        new = identities[start : start + weight]
        yield from ((spiffe_id, locality) for spiffe_id in new)
        if not new and locality in listed:
            yield identities[start % len(identities)], locality
        start += weight
    yield from ((spiffe_id, Locality()) for spiffe_id in identities[start:])


def locality_via_waypoint(locality: Locality) -> Locality:
    """Return *locality* with the subzone `waypoint`, for requests that must pass the peer's waypoint routes.

    Open tunnels would go on past a new route. But when the locality of an endpoint changes, Envoy opens new
    connections, and closes each old one after its request.
    """
    return replace(locality, subzone="waypoint")


def repeat_endpoint(pod: MirrorEndpoint, weight: int) -> list[MirrorEndpoint]:
    """Return *weight* endpoints for the same Pod, each with its own address, as Envoys count addresses."""
    return [pod, *(replace(pod, address=unused_address_for(f"{pod.pod} {n}")) for n in range(1, weight))]
