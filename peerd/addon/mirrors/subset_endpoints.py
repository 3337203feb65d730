"""Shows istiod the members of subsets: in the mirrors for an ordinary name, or in a hidden ServiceEntry.

A subset often repeats the labels of a Service's selector. So both forms are such that no selector finds them.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from peerd.addon.mirrors.endpoint_groups import EndpointGroup, Spread
from peerd.addon.mirrors.labelled_pods import with_labelled_copy
from peerd.addon.mirrors.synthetic_pods import repeat_endpoint
from peerd.addon.routing.assignment import PeerAssignment
from peerd.addon.subsets.records import Member, SubsetAssignment, spread_key
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.generated_names import mirrored_name, second_entry_name
from peerd.derive.workloads.endpoints import target_ports
from peerd.model import keys
from peerd.model.address import Locality, ip_text
from peerd.model.generated import GeneratedServiceEntry, SecondServiceEntry
from peerd.model.identity import parse_spiffe_id
from peerd.model.kube.istio import WorkloadEntrySpec
from peerd.model.mirror import Mirrored, MirrorEndpoint, MirrorKey, MirrorPod, MirrorSlice, unused_address_for
from peerd.routing.traffic_distribution import main_locality, pods_by_locality

_HBONE = {keys.TUNNEL: "http"}


class SubsetEndpoints:
    """Derives the `mirrored` objects of ordinary names, and the hidden `entries` for what mirrors cannot say.

    same_network_pods.py mirrors the Pods on our own network.
    """

    def __init__(
        self,
        engine: Engine,
        subsets: Collection[str, SubsetAssignment],
        spreads: Collection[tuple[str, str], Spread],
    ) -> None:
        self._subsets, self._spreads = subsets, spreads
        self.mirrored = engine.derive_many("mirrored groups", subsets, self._mirrored)
        self.heavy = engine.filter(
            "ordinary names with heavy members",
            (subsets,),
            lambda to: to.whole.name.is_ordinary and any(_needs_weight(*each) for each in _called(to)),
        )

    def entries(
        self, engine: Engine, *first_entries: Collection[str, GeneratedServiceEntry]
    ) -> Collection[str, SecondServiceEntry]:
        """Derive the hidden ServiceEntries. Each copies the hostname's entry in *first_entries*."""
        every = engine.union("first entries of all names", *first_entries)
        first = engine.index(
            "entries of names with subsets", every, lambda _k, to: [to.name_key], wanted=self._subsets
        )
        return engine.derive_many(
            "entries for subsets",
            self._subsets,
            lambda ctx, key, to: self._entry(ctx, key, to, next(iter(ctx.find(first, key)), None)),
        )

    def _mirrored(self, ctx: Context, key: str, subsets: SubsetAssignment) -> dict[MirrorKey, Mirrored]:
        """Return synthetic Pods and an EndpointSlice for each group. Only Envoys get them."""
        name, objects = subsets.whole.name, dict[MirrorKey, Mirrored]()
        if (target := name.target) is None or not name.is_ordinary:
            return {}
        for peer, member in _called(subsets):
            if member.address is None:
                continue
            identity, endpoints = parse_spiffe_id(peer.identities[0]), []
            for network, locality, weight in self._behind_address(ctx, key, peer, member):
                pod = mirrored_name(target.name, repr((key, identity, network, locality, member.labels)))
                address, own = unused_address_for(pod), ((keys.NETWORK, network), *_HBONE.items())
                plain = MirrorPod((address,), identity.service_account, locality, own)
                copy, pods = with_labelled_copy(
                    (peer.cluster, "pods", identity.namespace, pod), plain, member.labels
                )
                objects |= pods
                endpoints += repeat_endpoint(MirrorEndpoint(address, identity.namespace, copy), weight)
            ports = target.slice_ports(peer.envoy_ports - member.missing_ports)
            slice_name = f"{target.name}.subset-{member.address.number}"
            objects[peer.cluster, "endpointslices", target.namespace, slice_name] = MirrorSlice(
                target.name, ports, tuple(endpoints), for_ztunnels=False
            )
        return objects

    def _entry(
        self, ctx: Context, key: str, subsets: SubsetAssignment, first: GeneratedServiceEntry | None
    ) -> dict[str, SecondServiceEntry]:
        """Return a ServiceEntry that lists the members of a hostname. istiod adds them only for Envoys."""
        if first is None or not first.ports or first.outside:
            return {}
        endpoints = []
        for peer, member in _called(subsets):
            if subsets.whole.name.is_ordinary and not _needs_weight(peer, member):
                continue
            if not {port.number for port in first.ports} <= peer.envoy_ports - member.missing_ports:
                continue  # an endpoint serves all ports of its ServiceEntry
            own = dict(member.labels) | _HBONE | {keys.TLS_MODE: "disabled"}
            endpoints += [
                WorkloadEntrySpec(
                    address=unused_address_for(f"{network} {locality.path}"),
                    labels=own,
                    network=network,
                    locality=locality.path.rstrip("/"),
                    weight=weight,
                )
                for network, locality, weight in self._behind_address(ctx, key, peer, member)
            ]
            if pod := member.workload:
                targets = target_ports(pod.services[0])
                endpoint = WorkloadEntrySpec(
                    address=ip_text(peer.facts.imported.ip_family.choose(pod.addresses)),
                    ports={port.name: targets[port.number] for port in first.ports},
                    labels=own | ({keys.TLS_MODE: "istio"} if pod.sidecar else {}),
                    locality=(pod.locality or Locality()).path.rstrip("/"),
                    weight=member.weight,
                    service_account=pod.service_account if pod.namespace == first.namespace else "",
                )
                endpoints.append(endpoint)
        entry = replace(
            first.hidden(f"{second_entry_name(first.hosts[0])}.subsets"), endpoints=tuple(endpoints)
        )
        second = SecondServiceEntry(entry, f"ServiceEntry/{first.namespace}/{first.name}")
        return {f"ServiceEntry/{entry.namespace}/{entry.name}": second} if endpoints else {}

    def _behind_address(
        self, ctx: Context, key: str, peer: PeerAssignment, member: Member
    ) -> list[EndpointGroup]:
        """Return the networks, localities and weights that spread requests over the Pods of a group."""
        if member.address is None:
            return []
        network, places = member.address.network(peer.cluster), pods_by_locality(peer.facts.imported)
        locality = main_locality(places) if member.keeps_locality else Locality()
        spread = ctx.get(self._spreads, spread_key(key, peer.cluster, member.address))
        if spread is None:
            return [EndpointGroup(network, locality, member.weight)]
        fallback = [EndpointGroup(network, spread.fallback_locality(locality), member.weight)]
        groups = spread.groups(peer.cluster, network, locality, member.weight)
        return fallback + groups if spread.has_fallback else groups


def _needs_weight(peer: PeerAssignment, member: Member) -> bool:
    """Return whether a mirror makes a member too light. Envoys count an address on our network only once."""
    return member.workload is not None and member.weight > 1 and not peer.status.subset_rule


def _called(subsets: SubsetAssignment) -> Iterator[tuple[PeerAssignment, Member]]:
    return ((to.peer, member) for to in subsets.peers for member in to.members if member.weight)
