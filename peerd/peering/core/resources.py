"""Encodes and decodes the resources that peers exchange (api/peering/v1)."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any

import msgspec
from google.protobuf.internal.containers import RepeatedCompositeFieldContainer
from google.protobuf.message import DecodeError as ProtobufDecodeError
from google.protobuf.message import Message
from msgspec.structs import asdict

from peerd.api.peering.v1 import peering_pb2 as pb
from peerd.limits import (
    ADMITTED_CLUSTERS,
    PEER_ALIASES,
    PEER_METADATA_CHARACTERS,
    PORT_SETS,
    REFUSED_WAYPOINTS,
    ROUTE_PARENTS,
    TOLD_ROOTS,
    TRUSTED_DOMAINS,
    VIEW_CHARACTERS,
    VIEW_NEIGHBOURS,
    hit,
)
from peerd.model import forms
from peerd.model.address import AppProtocol, IPFamilies, Locality
from peerd.model.federation import (
    RECONNECT_PARTS,
    Capacity,
    DataPlaneAddress,
    FederatedPort,
    FederatedService,
    FederationScope,
    ListedDomain,
    Member,
    NamedPod,
    Neighbour,
    PeerInfo,
    PortSet,
    Root,
    Segment,
    SharedView,
    Trust,
)
from peerd.model.protection import UNPROTECTED, Enforcement, Protection
from peerd.model.record import Record, shared
from peerd.model.resource import FEDERATED_SERVICE, MEMBER, PEER_INFO, SEGMENT, VIEW, DecodeError, Resource
from peerd.model.steering import parse_steering
from peerd.peering.core.digests import decode_digests, decode_rule_sets, encode_digests
from peerd.peering.core.outlines import decode_outline
from peerd.peering.core.pod_groups import decode_groups, decode_subset_ways, encode_groups
from peerd.xds.core.protobuf import any_header, frame, version_of

PEER_INFO_NAME = "self"

_SCOPES = {FederationScope.GLOBAL: pb.GLOBAL, FederationScope.SEGMENT: pb.SEGMENT}
_SCOPES_BY_VALUE = {wire: scope for scope, wire in _SCOPES.items()}
_FAMILIES = {IPFamilies.IPV4_ONLY: "IPv4", IPFamilies.IPV6_ONLY: "IPv6"}
_FAMILIES_BY_VALUE = {wire: family for family, wire in _FAMILIES.items()}
_APP_PROTOCOLS = frozenset(AppProtocol)
_SUMMARY_TAG = pb.FederatedService.SUMMARY_FIELD_NUMBER << 3 | 2
_LATEST = 1 << 53
_SHARED_BYTES = 512
"""Larger payloads are rare. They do not use the cache of `shared`, because they would fill the memory."""


def encode_federated_service(service: FederatedService) -> Resource:
    """Equal records get equal bytes and equal versions."""
    return _resource(service.resource_name, FEDERATED_SERVICE, service_payload(service))


def service_payload(service: FederatedService) -> bytes:
    message = pb.FederatedService(
        summary=pb.Summary(
            name=service.name,
            namespace=service.namespace,
            global_host=service.global_host,
            local_host=service.local_host,
            scope=_SCOPES[service.scope],
            takeover=service.takeover,
            aliases=service.aliases,
            ports=map(asdict, service.ports),
            identities=service.identities,
            bridge=service.bridge,
            distribution=service.distribution,
            waypoint=service.waypoint,
            created=service.created,
            headless=service.headless,
            affinity_seconds=service.affinity_seconds,
            ip_family=_FAMILIES.get(service.ip_family, ""),
            cluster_name=service.cluster_name,
            no_global_names=service.no_global_names,
            names_unasked=service.names_unasked,
            suspect=service.suspect,
            no_spreading=service.no_spreading,
            pods_unready=service.pods_unready,
            pods=map(asdict, service.pods),
            policies=None if service.policies is None else encode_digests(service.policies),
            protection=None if service.protection == UNPROTECTED else msgspec.to_builtins(service.protection),
        ),
        sidecars=[_encode_capacity(c) for c in service.sidecars if c.healthy],
        renewed_parts=service.renewed_parts,
        groups=encode_groups(service.groups),
        port_sets=[
            pb.PortSet(ports=sorted(each.ports), capacity=map(_encode_capacity, each.capacity))
            for each in service.port_sets
        ],
        new_ports=service.new_ports,
    )
    capacity = _capacity_field(message, is_routed=bool(service.protection.routed_hosts))
    capacity.extend(_encode_capacity(c) for c in service.capacity if c.healthy)
    if service.steering is not None:
        summary = message.summary
        summary.failover, summary.weights, summary.min_ready = service.steering.texts
    return message.SerializeToString(deterministic=True)


def _capacity_field(
    message: pb.FederatedService, *, is_routed: bool
) -> RepeatedCompositeFieldContainer[pb.Capacity]:
    """Return the field for a service's capacity. Peers must not take routed Pods for its own."""
    return message.routed_capacity if is_routed else message.capacity


def decode_federated_service(payload: bytes) -> FederatedService:
    """Unknown fields are ignored. Raises DecodeError, which names a missing or contradictory field."""
    message = _parse(pb.FederatedService, payload)
    summary = message.summary
    for field in ("name", "namespace", "global_host", "local_host"):
        if not getattr(summary, field):
            raise DecodeError(f"summary.{field} is empty")
    scope = _SCOPES_BY_VALUE.get(summary.scope)
    if scope is None:
        raise DecodeError(f"summary.scope {summary.scope} is unknown")
    share = shared if len(payload) <= _SHARED_BYTES else _unchanged
    return FederatedService(
        name=share(summary.name),
        namespace=share(summary.namespace),
        global_host=share(summary.global_host),
        local_host=share(summary.local_host),
        scope=scope,
        takeover=summary.takeover,
        aliases=tuple(summary.aliases),
        ports=share(tuple(_port(port) for port in summary.ports)),
        identities=share(tuple(summary.identities)),
        bridge=tuple(summary.bridge),
        capacity=_decode_capacity(
            _capacity_field(message, is_routed=bool(summary.protection.routed_hosts)), "capacity", share
        ),
        sidecars=_decode_capacity(message.sidecars, "sidecars", share),
        distribution=share(summary.distribution),
        waypoint=summary.waypoint,
        created=share(summary.created),
        headless=summary.headless,
        affinity_seconds=summary.affinity_seconds,
        ip_family=_FAMILIES_BY_VALUE.get(summary.ip_family, IPFamilies.AUTOMATIC),
        cluster_name=summary.cluster_name,
        no_global_names=summary.no_global_names,
        names_unasked=summary.names_unasked,
        suspect=summary.suspect,
        no_spreading=summary.no_spreading,
        pods_unready=summary.pods_unready,
        renewed_parts=min(message.renewed_parts, RECONNECT_PARTS),
        groups=decode_groups(message),
        port_sets=_decode_port_sets(message, summary.ports),
        new_ports=tuple(message.new_ports[: len(summary.ports)]),
        pods=tuple(NamedPod(pod.hostname, pod.ready, tuple(pod.workloads)) for pod in summary.pods),
        steering=parse_steering(summary.failover, summary.weights, summary.min_ready),
        policies=decode_digests(summary.policies),
        protection=_decode_protection(summary.protection) if summary.HasField("protection") else UNPROTECTED,
    )


def _decode_protection(told: pb.Protection) -> Protection:
    if len(told.route_parents) > ROUTE_PARENTS.value + 1:  # the last one stands for all others
        raise DecodeError(f"summary.protection has more than {ROUTE_PARENTS.value + 1} route_parents")
    return Protection(
        closed=tuple(told.closed),
        waypoint_digest=told.waypoint_digest,
        waypoint_meaning=told.waypoint_meaning,
        needs_caller=told.needs_caller,
        needs_single_uri=told.needs_single_uri,
        spreads=told.spreads,
        grants=tuple(told.grants),
        restricted=told.restricted,
        only_by_grant=told.only_by_grant,
        routed_hosts=tuple(told.routed_hosts[: PEER_ALIASES.value + 2]),  # no service has more hosts
        routed_in_part=told.routed_in_part,
        subset_ways=decode_subset_ways(told),
        traffic_digests=tuple(told.traffic_digests),
        enforcement=_decode_enforcement(told.enforcement) if told.HasField("enforcement") else None,
        route_parents=tuple(map(_decode_enforcement, told.route_parents)),
        open_by_grant=tuple(told.open_by_grant),
        counted_equal=tuple(told.counted_equal),
        follows_rollouts=told.follows_rollouts,
        refuses_waypoints=told.refuses_waypoints,
        outline=decode_outline(told.outline) if told.HasField("outline") else None,
        refused_waypoints=tuple(told.refused_waypoints[: REFUSED_WAYPOINTS.value]),
        admitted_clusters=shared(tuple(told.admitted_clusters[: ADMITTED_CLUSTERS.value])),
    )


def _decode_enforcement(told: pb.Enforcement) -> Enforcement:
    if len(told.foreign_waypoints) > 2:  # a waypoint and its canary
        raise DecodeError("summary.protection has a route parent with more than two foreign_waypoints")
    return Enforcement(
        service=told.service,
        policies=told.policies,
        settings=told.settings,
        http_ports=tuple(told.http_ports),
        tcp_ports=tuple(told.tcp_ports),
        closed_ports=tuple(told.closed_ports),
        local_only=told.local_only,
        allows_gaps=told.allows_gaps,
        changes=told.changes,
        reads=told.reads,
        reads_locally=told.reads_locally,
        foreign_waypoints=tuple(told.foreign_waypoints),
        rules=decode_rule_sets(told.rules),
        all_settings=told.all_settings,
    )


def split_summary(payload: bytes) -> tuple[bytes, bytes]:
    """Split the payload of a FederatedService into its encoded summary and the remaining bytes.

    The returned summary is empty if the payload's summary is very long or is not the first field. peerd
    always writes the summary first.
    """
    if len(payload) > 3 and payload[0] == _SUMMARY_TAG and not payload[1] & payload[2] & 0x80:
        size, start = payload[1], 2
        if size & 0x80:
            size, start = size & 0x7F | payload[2] << 7, 3
        if len(payload) >= start + size:
            return payload[start : start + size], payload[start + size :]
    return b"", payload


def has_summary(rest: bytes) -> bool:
    """Return whether *rest* contains another part of the summary. Protobuf allows a field to be split."""
    return _parse(pb.FederatedService, rest).HasField("summary")


def decode_capacity(known: FederatedService, rest: bytes) -> FederatedService | None:
    """Return a copy of *known* with the endpoints that *rest* describes, or None if `has_summary(rest)`.

    *rest* comes from `split_summary`. Raises DecodeError.
    """
    message = _parse(pb.FederatedService, rest)
    if message.HasField("summary"):
        return None
    share = shared if len(rest) <= _SHARED_BYTES else _unchanged
    return msgspec.structs.replace(
        known,
        capacity=_decode_capacity(
            _capacity_field(message, is_routed=bool(known.protection.routed_hosts)), "capacity", share
        ),
        sidecars=_decode_capacity(message.sidecars, "sidecars", share),
        renewed_parts=min(message.renewed_parts, RECONNECT_PARTS),
        groups=decode_groups(message),
        port_sets=_decode_port_sets(message, known.ports),
        new_ports=tuple(message.new_ports[: len(known.ports)]),
    )


def _decode_port_sets(
    message: pb.FederatedService, ports: Iterable[pb.Port | FederatedPort]
) -> tuple[PortSet, ...]:
    """Return the sets of a service with these *ports*. Raises DecodeError if they contradict each other."""
    if not message.port_sets:
        return ()
    if len(message.port_sets) > PORT_SETS.value:
        hit(PORT_SETS)
        return ()
    declared = frozenset(port.number for port in ports)
    sets = tuple(
        PortSet(declared.intersection(each.ports), _decode_capacity(each.capacity, "port_sets", _unchanged))
        for each in message.port_sets
    )
    if len({each.ports for each in sets if each.ports and each.capacity}) < len(sets):
        raise DecodeError("port_sets has a set without a port or an endpoint, or the same ports twice")
    return sets


def encode_peer_info(info: PeerInfo) -> Resource:
    return _resource(PEER_INFO_NAME, PEER_INFO, peer_info_payload(info))


def peer_info_payload(info: PeerInfo) -> bytes:
    return _payload(pb.PeerInfo, info)


def decode_peer_info(payload: bytes) -> PeerInfo:
    """Decode what a peer says about itself. Raises DecodeError."""
    message = _parse(pb.PeerInfo, payload, "cluster", "trust_domain", "lineage")
    return PeerInfo(
        cluster=message.cluster,
        network=message.network,
        trust_domain=message.trust_domain,
        lineage=message.lineage,
        segment=message.segment,
        segment_domain=message.segment_domain or "mesh.internal",
        addresses=_decode_addresses(message.addresses),
        gateway_service_account=message.gateway_service_account,
        gateway_namespace=message.gateway_namespace,
        capabilities=tuple(message.capabilities),
        version=message.version,
        draining=min(100, message.draining),
        sidecar_port=message.sidecar_port if message.sidecar_port < 65_536 else 0,
        links=message.links,
        trust=_decode_trust(message.trust) if message.HasField("trust") else None,
        internal_addresses=_decode_addresses(message.internal_addresses),
        unknown_ca=message.unknown_ca if forms.fits(forms.SHA256, message.unknown_ca) else "",
    )


def _decode_trust(message: pb.Trust) -> Trust:
    """Long texts are truncated: they are only displayed, or compared with shorter ones."""
    characters = PEER_METADATA_CHARACTERS.value
    return Trust(
        tuple(
            Root(
                each.key_sha256[:64],
                each.name[:characters],
                _time(each.not_after),
                each.trust_domain[:characters],
                _time(each.since),
            )
            for each in message.roots[: TOLD_ROOTS.value]
        ),
        message.issuer[:64],
        _time(message.issuer_since),
        float(message.lifetime),
        message.behind,
        tuple(
            ListedDomain(each.name[:characters], each.root[:64], _time(each.renewed_at), each.gateways_behind)
            for each in message.listed[: TRUSTED_DOMAINS.value]
        ),
        message.signs,
        message.standalone,
        message.needs_one_uri,
    )


def _time(seconds: int) -> float:
    """Return a peer's time, within a limit.

    The largest numbers would be rounded up to 2**64, which a snapshot cannot encode again.
    """
    return float(min(seconds, _LATEST))


def encode_segment(segment: Segment) -> Resource:
    return _resource(segment.name, SEGMENT, _payload(pb.Segment, segment))


def decode_segment(payload: bytes) -> Segment:
    """Decode a peer's segment. Raises DecodeError."""
    message = _parse(pb.Segment, payload, "name", "domain")
    return Segment(message.name, message.domain)


def member_payload(member: Member) -> bytes:
    return _payload(pb.Member, member)


def encode_member(member: Member) -> Resource:
    return _resource(member.cluster, MEMBER, member_payload(member))


def decode_member(payload: bytes) -> Member:
    """Decode a member of the mesh. Raises DecodeError. `member_error` (members.py) checks the content."""
    message = _parse(pb.Member, payload)
    return Member(
        cluster=message.cluster,
        network=message.network,
        trust_domain=message.trust_domain,
        namespace=message.namespace,
        service_account=message.service_account,
        issuer=message.issuer,
        addresses=_decode_addresses(message.addresses),
        gateway_namespace=message.gateway_namespace,
        gateway_service_account=message.gateway_service_account,
    )


def encode_view(view: SharedView) -> Resource:
    return _resource(PEER_INFO_NAME, VIEW, _payload(pb.View, view))


def check_view(payload: bytes) -> None:
    """Raise DecodeError if `decode_view` would. This check is 20 times as fast as decoding."""
    _parse(pb.View, payload)


def decode_view(payload: bytes) -> SharedView:
    """Values that are too long are shortened. Raises DecodeError."""
    message = _parse(pb.View, payload)
    neighbours = message.neighbours[: VIEW_NEIGHBOURS.value]
    return SharedView(
        names=message.names,
        problems=message.problems,
        neighbours=tuple(
            Neighbour(
                each.cluster[: PEER_METADATA_CHARACTERS.value],
                each.state[:20],
                float(each.since),
                each.reason[: VIEW_CHARACTERS.value],
            )
            for each in neighbours
        ),
        more=message.more + len(message.neighbours) - len(neighbours),
    )


def _decode_addresses(addresses: Iterable[pb.DataPlaneAddress]) -> tuple[DataPlaneAddress, ...]:
    return tuple(DataPlaneAddress(each.type, each.value, each.port, each.control_port) for each in addresses)


def _encode_capacity(capacity: Capacity) -> pb.Capacity:
    place = capacity.locality
    return pb.Capacity(
        network=capacity.network,
        locality=pb.Locality(region=place.region, zone=place.zone, subzone=place.subzone),
        healthy=capacity.healthy,
    )


def _decode_capacity(
    messages: Sequence[pb.Capacity], field: str, share: Callable[[Any], Any]
) -> tuple[Capacity, ...]:
    if not messages:
        return ()
    capacities = tuple(
        Capacity(
            share(c.network),
            share(Locality(c.locality.region, c.locality.zone, c.locality.subzone)),
            c.undrained or c.healthy,
        )
        for c in messages
    )
    if len({(c.network, c.locality) for c in capacities}) != len(capacities):
        raise DecodeError(f"{field} names the same network and locality twice")
    kept: tuple[Capacity, ...] = share(tuple(c for c in capacities if c.healthy))
    return kept


def _unchanged(value: Any) -> Any:
    return value


def _port(port: pb.Port) -> FederatedPort:
    if not 0 < port.number < 65_536:
        raise DecodeError(f"summary.ports: {port.number} is not a port number")
    known = port.app_protocol in _APP_PROTOCOLS
    return FederatedPort(
        number=port.number,
        name=port.name,
        protocol=port.protocol or "TCP",
        app_protocol=AppProtocol(port.app_protocol) if known else AppProtocol.UNKNOWN,
        # The target port is optional, so an invalid value is treated as missing.
        target=port.target if port.target < 65_536 else 0,
    )


def _payload(kind: type[Message], record: Record) -> bytes:
    """Encode a record whose fields have the same names as those of its message."""
    return kind(**_plain(record)).SerializeToString(deterministic=True)


def _plain(value: object) -> Any:
    """Convert a value for a message's constructor. Times are sent as whole seconds."""
    if isinstance(value, Record):
        return {name: _plain(each) for name, each in asdict(value).items()}
    if isinstance(value, tuple):
        return list(map(_plain, value))
    return int(value) if isinstance(value, float) else value


def _parse[M: Message](kind: type[M], payload: bytes, *required: str) -> M:
    """Raise DecodeError if *payload* is no such message, or if one of the *required* fields is empty."""
    try:
        message = kind.FromString(payload)
    except ProtobufDecodeError as error:
        raise DecodeError(f"the payload is not a {kind.__name__}: {error}") from None
    for field in required:
        if not getattr(message, field):
            raise DecodeError(f"{field} is empty")
    return message


def _resource(name: str, type_url: str, payload: bytes) -> Resource:
    version = version_of(payload)
    return Resource(name, version, frame(name, version, any_header(type_url), payload))
