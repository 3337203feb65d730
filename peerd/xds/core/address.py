"""Encodes Workload and Service records as `istio.workload.Address`, and decodes them.

The bytes are the same as istiod's, so that the resource versions are also the same (decision D11).
GatewayAddress needs special handling. Go writes the members of a oneof after the other fields, but Python
writes all fields in the order of their numbers. So the GatewayAddress fields of a message are encoded
separately from the fields before and after them. Protobuf allows such pieces to be concatenated into one
message.
"""

from functools import lru_cache

from google.protobuf.message import DecodeError as ProtobufDecodeError
from google.protobuf.wrappers_pb2 import UInt32Value

from peerd.api.istio import workload_pb2 as pb
from peerd.limits import GATEWAY_FIELDS, WORKLOAD_FIELDS
from peerd.model.address import (
    ApplicationTunnel,
    ApplicationTunnelProtocol,
    AppProtocol,
    GatewayAddress,
    HealthPolicy,
    IPFamilies,
    LoadBalancing,
    Locality,
    Mode,
    NamespacedHostname,
    NetworkAddress,
    NetworkMode,
    Port,
    Scope,
    Service,
    ServicePorts,
    TunnelProtocol,
    Visibility,
    WeightedWaypoint,
    Workload,
    WorkloadStatus,
    WorkloadType,
)
from peerd.model.pod_groups import may_share
from peerd.model.record import shared
from peerd.model.resource import ADDRESS, DecodeError, EncodeError, Resource
from peerd.model.ztunnel_features import CANONICAL, PASSTHROUGH, VISIBILITY, Feature
from peerd.xds.core.protobuf import any_header, enum_number, field, frame, varint, version_of

_HEADER = any_header(ADDRESS)
_LABEL = "peerd.io/label:"

# Tags of length-delimited fields that are encoded here.
_ADDRESS_WORKLOAD = b"\x0a"  # Address.workload = 1
_ADDRESS_SERVICE = b"\x12"  # Address.service = 2
_WORKLOAD_NAME = b"\x0a"  # Workload.name = 1
_WORKLOAD_NAMESPACE = b"\x12"  # Workload.namespace = 2
_WORKLOAD_ADDRESSES = b"\x1a"  # Workload.addresses = 3
_WORKLOAD_WAYPOINT = b"\x42"  # Workload.waypoint = 8
_WORKLOAD_NODE = b"\x4a"  # Workload.node = 9
_WORKLOAD_NETWORK_GATEWAY = b"\x9a\x01"  # Workload.network_gateway = 19
_WORKLOAD_UID = b"\xa2\x01"  # Workload.uid = 20
_SERVICE_WAYPOINT = b"\x3a"  # Service.waypoint = 7
_SERVICE_WEIGHTED_WAYPOINTS = b"\x6a"  # Service.weighted_waypoints = 13
_WEIGHTED_DESTINATION = b"\x0a"  # WeightedWaypoint.destination = 1
_WEIGHTED_WEIGHT = b"\x10"  # WeightedWaypoint.weight = 2, varint


_shared_by_workloads = lru_cache(maxsize=WORKLOAD_FIELDS.value)


def encode_address(record: Workload | Service, name: str = "") -> Resource:
    """Encode a record as a resource.

    A workload is named by its `uid`, and a service is named `<namespace>/<hostname>` (wire-contract §2.2).
    A caller that already has the name can pass it as *name*, so that the string is not stored twice. Each
    address gives the resource an alias, `<network>/<ip>[/<length>]`. Workloads on the host network have no
    aliases, because ztunnel never looks them up by IP (§3.2). Groups are `node/<node>` and
    `service/<namespace>/<hostname>`.

    Raises:
        EncodeError: a value does not fit its field (a port of more than 32 bits, a surrogate in a string).
    """
    try:
        if isinstance(record, Workload):
            return _encode_workload(record)
        return _encode_service(record, name or record.resource_name)
    except (ValueError, TypeError) as error:
        name = record.uid if isinstance(record, Workload) else record.resource_name
        raise EncodeError(f"{name!r} cannot be encoded as istio.workload.Address: {error}") from error


def address_payload(record: Workload | Service) -> bytes:
    """Encode a record as `istio.workload.Address`, without the frame of a resource."""
    if isinstance(record, Workload):
        return field(_ADDRESS_WORKLOAD, _workload_bytes(record))
    return field(_ADDRESS_SERVICE, _service_bytes(record))


def _encode_workload(record: Workload) -> Resource:
    payload = address_payload(record)
    version = version_of(payload)
    aliases: tuple[NetworkAddress, ...] = ()
    if record.network_mode is NetworkMode.STANDARD:
        aliases = tuple([NetworkAddress(record.network, address) for address in record.addresses])
    return Resource(
        record.uid,
        version,
        frame(record.uid, version, _HEADER, payload),
        aliases,
        _groups(record.services, record.node),
    )


@_shared_by_workloads
def _groups(services: tuple[ServicePorts, ...], node: str) -> tuple[str, ...]:
    groups = [shared(f"service/{entry.service}") for entry in services]
    return (*groups, shared(f"node/{node}")) if node else tuple(groups)


def _encode_service(record: Service, name: str) -> Resource:
    payload = address_payload(record)
    version = version_of(payload)
    balancing = record.load_balancing
    # If a service accepts only healthy endpoints, ztunnel drops the unhealthy ones (wire-contract §3.2). If
    # the service later accepts all endpoints, the dropped endpoints must be sent again.
    accepts_all = balancing is not None and balancing.health_policy is HealthPolicy.ALLOW_ALL
    resend_group = f"service/{name}" if accepts_all else ""
    needs: tuple[Feature, ...] = () if record.canonical else (CANONICAL,)
    if record.visibility is not Visibility.PUBLIC:
        needs += (VISIBILITY,)
    # An older ztunnel does not get such a service, and drops its endpoints (peerd/xds/core/older.py).
    dropped_group = f"service/{name}" if needs else ""
    if balancing is not None and balancing.mode is Mode.PASSTHROUGH:
        needs += (PASSTHROUGH,)
    return Resource(
        name,
        version,
        frame(name, version, _HEADER, payload),
        record.addresses,
        resend_group=resend_group,
        dropped_group=dropped_group,
        needs=needs,
    )


def _workload_bytes(record: Workload) -> bytes:
    """Encode a workload.

    The Pods of a Deployment differ only in name, addresses, node and uid, so other fields are cached.
    """
    return b"".join(
        (
            _text(_WORKLOAD_NAME, record.name),
            _shared_text(_WORKLOAD_NAMESPACE, record.namespace),
            *[field(_WORKLOAD_ADDRESSES, address) for address in record.addresses],
            _fields_4_to_8(
                record.network,
                record.tunnel_protocol,
                record.trust_domain,
                record.service_account,
                record.waypoint,
            ),
            _shared_text(_WORKLOAD_NODE, record.node),
            _fields_10_to_19(
                record.canonical_name,
                record.canonical_revision,
                record.workload_type,
                record.workload_name,
                record.native_tunnel,
                record.authorization_policies,
                record.status,
                record.cluster_id,
                record.network_gateway,
            ),
            _text(_WORKLOAD_UID, record.uid),
            _fields_21_to_23(record.hostname, record.services, record.application_tunnel),
            _fields_24_to_27(record.locality, record.network_mode, record.capacity),
            _label_fields(record.labels) if record.labels else b"",
        )
    )


def _text(tag: bytes, value: str) -> bytes:
    return field(tag, value.encode()) if value else b""


_shared_text = _shared_by_workloads(_text)


@_shared_by_workloads
def _fields_4_to_8(
    network: str,
    tunnel_protocol: TunnelProtocol,
    trust_domain: str,
    service_account: str,
    waypoint: GatewayAddress | None,
) -> bytes:
    fields = pb.Workload(
        network=network,
        tunnel_protocol=enum_number(tunnel_protocol),
        trust_domain=trust_domain,
        service_account=service_account,
    )
    return fields.SerializeToString() + _gateway_field(_WORKLOAD_WAYPOINT, waypoint)


@_shared_by_workloads
def _fields_10_to_19(  # noqa: PLR0917 (a group of fields)
    canonical_name: str,
    canonical_revision: str,
    workload_type: WorkloadType,
    workload_name: str,
    native_tunnel: bool,  # noqa: FBT001 (as in the record)
    policies: tuple[str, ...],
    status: WorkloadStatus,
    cluster_id: str,
    gateway: GatewayAddress | None,
) -> bytes:
    fields = pb.Workload(
        canonical_name=canonical_name,
        canonical_revision=canonical_revision,
        workload_type=enum_number(workload_type),
        workload_name=workload_name,
        native_tunnel=native_tunnel,
        authorization_policies=policies,
        status=enum_number(status),
        cluster_id=cluster_id,
    )
    return fields.SerializeToString() + _gateway_field(_WORKLOAD_NETWORK_GATEWAY, gateway)


@_shared_by_workloads
def _fields_21_to_23(
    hostname: str, services: tuple[ServicePorts, ...], tunnel: ApplicationTunnel | None
) -> bytes:
    fields = pb.Workload(hostname=hostname)
    for entry in services:
        ports = fields.services[entry.service].ports
        for port in entry.ports:
            ports.add(
                service_port=port.service_port,
                target_port=port.target_port,
                app_protocol=enum_number(port.app_protocol),
            )
    if tunnel is not None:
        fields.application_tunnel.CopyFrom(
            pb.ApplicationTunnel(protocol=enum_number(tunnel.protocol), port=tunnel.port)
        )
    return fields.SerializeToString(deterministic=True)  # the order of a map would otherwise be arbitrary


@_shared_by_workloads
def _fields_24_to_27(locality: Locality | None, network_mode: NetworkMode, capacity: int | None) -> bytes:
    fields = pb.Workload(network_mode=enum_number(network_mode))
    if locality is not None:
        fields.locality.CopyFrom(
            pb.Locality(region=locality.region, zone=locality.zone, subzone=locality.subzone)
        )
    if capacity is not None:
        fields.capacity.CopyFrom(UInt32Value(value=capacity))
    return fields.SerializeToString()


@_shared_by_workloads
def _label_fields(labels: tuple[tuple[str, str], ...]) -> bytes:
    """Encode each label as the name of an extension, because Istio's message has no field for labels."""
    extensions = [pb.Extension(name=f"{_LABEL}{key}={value}") for key, value in labels]
    return pb.Workload(extensions=extensions).SerializeToString()


def _decode_labels(message: pb.Workload) -> tuple[tuple[str, str], ...]:
    """Return a workload's labels, except those that no peer may set."""
    texts = (each.name.removeprefix(_LABEL) for each in message.extensions if each.name.startswith(_LABEL))
    labels = {
        key: value for key, _, value in (text.partition("=") for text in texts) if may_share(key, value)
    }
    return tuple(map(shared, sorted(labels.items())))


def _service_bytes(record: Service) -> bytes:
    """Encode the service in five pieces.

    They are fields 1 to 6, `waypoint`, fields 8 to 12, `weighted_waypoints`, and field 14.
    """
    before_waypoint = pb.Service(
        name=record.name,
        namespace=record.namespace,
        hostname=record.hostname,
        addresses=[
            pb.NetworkAddress(network=address.network, address=address.address, length=address.length)
            for address in record.addresses
        ],
        ports=[
            pb.Port(
                service_port=port.service_port,
                target_port=port.target_port,
                app_protocol=enum_number(port.app_protocol),
            )
            for port in record.ports
        ],
        subject_alt_names=record.subject_alt_names,
    )
    return b"".join(
        (
            before_waypoint.SerializeToString(),
            _gateway_field(_SERVICE_WAYPOINT, record.waypoint),
            _service_fields_8_to_12(
                record.load_balancing,
                record.ip_families,
                canonical=record.canonical,
                ingress_use_waypoint=record.ingress_use_waypoint,
            ),
            *(field(_SERVICE_WEIGHTED_WAYPOINTS, _weighted(entry)) for entry in record.weighted_waypoints),
            pb.Service(visibility=enum_number(record.visibility)).SerializeToString(),
        )
    )


@lru_cache
def _service_fields_8_to_12(
    balancing: LoadBalancing | None, families: IPFamilies, *, canonical: bool, ingress_use_waypoint: bool
) -> bytes:
    fields = pb.Service(
        ip_families=enum_number(families), canonical=canonical, ingress_use_waypoint=ingress_use_waypoint
    )
    if balancing is not None:
        fields.load_balancing.CopyFrom(
            pb.LoadBalancing(
                routing_preference=map(enum_number, balancing.routing_preference),
                mode=enum_number(balancing.mode),
                health_policy=enum_number(balancing.health_policy),
            )
        )
    return fields.SerializeToString()


def _weighted(entry: WeightedWaypoint) -> bytes:
    weight = _WEIGHTED_WEIGHT + varint(entry.weight) if entry.weight else b""
    return _gateway_field(_WEIGHTED_DESTINATION, entry.destination) + weight


# This is cached because thousands of workloads share a few waypoints and gateways.
@lru_cache(maxsize=GATEWAY_FIELDS.value)
def _gateway_field(tag: bytes, gateway: GatewayAddress | None) -> bytes:
    if gateway is None:
        return b""
    match gateway.destination:
        case NamespacedHostname(namespace, hostname):
            destination = pb.GatewayAddress(
                hostname=pb.NamespacedHostname(namespace=namespace, hostname=hostname)
            )
        case NetworkAddress(network, address, length):
            destination = pb.GatewayAddress(
                address=pb.NetworkAddress(network=network, address=address, length=length)
            )
    port = pb.GatewayAddress(hbone_mtls_port=gateway.hbone_mtls_port)
    return field(tag, port.SerializeToString() + destination.SerializeToString())


def decode_address(payload: bytes) -> Workload | Service:
    """Decode an `istio.workload.Address`. The `services` of a workload are sorted in the result.

    Raises:
        DecodeError: the bytes are not a valid Address. As in ztunnel, an Address is also invalid if it is
            neither a workload nor a service, if a gateway address has no destination, or if an enum value is
            unknown.
    """
    try:
        address = pb.Address.FromString(payload)
    except ProtobufDecodeError as error:
        raise DecodeError(f"not an istio.workload.Address: {error}") from error
    try:
        match address.WhichOneof("type"):
            case "workload":
                return _workload_record(address.workload)
            case "service":
                return _service_record(address.service)
    except ValueError as error:
        raise DecodeError(f"istio.workload.Address: {error}") from error
    raise DecodeError("istio.workload.Address: neither a workload nor a service")


def _workload_record(message: pb.Workload) -> Workload:
    return Workload(
        uid=message.uid,
        name=message.name,
        namespace=message.namespace,
        addresses=tuple(message.addresses),
        network=message.network,
        tunnel_protocol=TunnelProtocol(message.tunnel_protocol),
        trust_domain=message.trust_domain,
        service_account=message.service_account,
        waypoint=_gateway_record(message.waypoint) if message.HasField("waypoint") else None,
        node=message.node,
        canonical_name=message.canonical_name,
        canonical_revision=message.canonical_revision,
        workload_type=WorkloadType(message.workload_type),
        workload_name=message.workload_name,
        native_tunnel=message.native_tunnel,
        authorization_policies=tuple(message.authorization_policies),
        status=WorkloadStatus(message.status),
        cluster_id=message.cluster_id,
        network_gateway=(
            _gateway_record(message.network_gateway) if message.HasField("network_gateway") else None
        ),
        hostname=message.hostname,
        services=tuple(
            ServicePorts(name, tuple(_port_record(port) for port in entry.ports))
            for name, entry in sorted(message.services.items())
        ),
        application_tunnel=(
            ApplicationTunnel(
                ApplicationTunnelProtocol(message.application_tunnel.protocol),
                message.application_tunnel.port,
            )
            if message.HasField("application_tunnel")
            else None
        ),
        locality=(
            Locality(message.locality.region, message.locality.zone, message.locality.subzone)
            if message.HasField("locality")
            else None
        ),
        network_mode=NetworkMode(message.network_mode),
        capacity=message.capacity.value if message.HasField("capacity") else None,
        labels=_decode_labels(message) if message.extensions else (),
    )


def _service_record(message: pb.Service) -> Service:
    balancing = message.load_balancing
    return Service(
        name=message.name,
        namespace=message.namespace,
        hostname=message.hostname,
        addresses=tuple(_network_address_record(address) for address in message.addresses),
        ports=tuple(_port_record(port) for port in message.ports),
        subject_alt_names=tuple(message.subject_alt_names),
        waypoint=_gateway_record(message.waypoint) if message.HasField("waypoint") else None,
        load_balancing=(
            LoadBalancing(
                tuple(Scope(scope) for scope in balancing.routing_preference),
                Mode(balancing.mode),
                HealthPolicy(balancing.health_policy),
            )
            if message.HasField("load_balancing")
            else None
        ),
        ip_families=IPFamilies(message.ip_families),
        canonical=message.canonical,
        ingress_use_waypoint=message.ingress_use_waypoint,
        weighted_waypoints=tuple(
            WeightedWaypoint(_gateway_record(entry.destination), entry.weight)
            for entry in message.weighted_waypoints
        ),
        visibility=Visibility(message.visibility),
    )


def _gateway_record(message: pb.GatewayAddress) -> GatewayAddress:
    match message.WhichOneof("destination"):
        case "hostname":
            name = NamespacedHostname(message.hostname.namespace, message.hostname.hostname)
            return GatewayAddress(name, message.hbone_mtls_port)
        case "address":
            return GatewayAddress(_network_address_record(message.address), message.hbone_mtls_port)
        case _:
            raise DecodeError("a gateway address without a destination")


def _network_address_record(message: pb.NetworkAddress) -> NetworkAddress:
    length = message.length if message.HasField("length") else None
    return NetworkAddress(message.network, message.address, length)


def _port_record(message: pb.Port) -> Port:
    return Port(message.service_port, message.target_port, AppProtocol(message.app_protocol))
