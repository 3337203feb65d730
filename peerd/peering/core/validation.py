"""Checks the certificate, the PeerInfo and the resources of a peer (decisions D14, D15, D23)."""

import re
from functools import lru_cache
from ipaddress import ip_address

import xxhash

from peerd.limits import (
    MEMBER_BYTES,
    MEMBERS,
    PEER_ALIASES,
    PEER_CAPACITY,
    PEER_NAME_CHARACTERS,
    PEER_UID_CHARACTERS,
    POD_NAMES,
    hit,
)
from peerd.model import forms
from peerd.model.address import ServicePorts, TunnelProtocol, Workload
from peerd.model.federation import FederatedService, PeerInfo, RemotePeer
from peerd.model.identity import PeerRefusedError, SpiffeId, check_peer
from peerd.model.record import Record
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE, MEMBER, SEGMENT, VIEW, DecodeError
from peerd.peering.core.imports import ImportedRecord, ImportedResource
from peerd.peering.core.members import member_error
from peerd.peering.core.resources import (
    PEER_INFO_NAME,
    check_view,
    decode_capacity,
    decode_federated_service,
    decode_member,
    decode_segment,
    has_summary,
    split_summary,
)
from peerd.peering.core.syntax import syntax_error
from peerd.transport.base import PeerCertificate
from peerd.xds.core.address import decode_address

_LABEL = re.compile(forms.NAMESPACE.pattern)


class LocalCluster(Record, frozen=True):
    """Facts about our own cluster. `network` is None until the first derivation."""

    cluster: str
    system_namespace: str
    lineage: str
    domain: str = "cluster.local"
    network: str | None = None


class PeerIsSelfError(Exception):
    """The peer is our own cluster."""


def expected_identity(peer: RemotePeer) -> SpiffeId:
    return SpiffeId(peer.trust_domain, peer.namespace, peer.service_account)


def check_certificate(peer: RemotePeer, certificate: PeerCertificate | None) -> None:
    """Check a peer's certificate.

    Raises PeerRefusedError unless the certificate matches the Gateway's identity and pinned issuer.
    """
    expected = expected_identity(peer)
    if certificate is None:
        raise PeerRefusedError(f"expected {expected}: the peer showed no certificate")
    try:
        check_peer(certificate.uris, certificate.issuer_key_sha256, (expected,), peer.issuers)
    except PeerRefusedError as error:
        raise PeerRefusedError(
            f"expected {expected}: {error}; correct the address, or the Gateway's annotations"
            " gateway.istio.io/trust-domain, peering.peerd.io/system-namespace,"
            " peering.peerd.io/service-account and peering.peerd.io/issuer-sha256"
        ) from None


def check_info(peer: RemotePeer, info: PeerInfo, local: LocalCluster) -> None:
    """Check a peer's PeerInfo against its Gateway and our own cluster.

    Raises:
        PeerIsSelfError: the PeerInfo has our own cluster id and lineage.
        PeerRefusedError: the PeerInfo is malformed, or conflicts with the Gateway, with the trust domain of
            the peer's certificate, with our cluster id, or with our cluster domain.
    """
    if error := syntax_error(info):
        raise PeerRefusedError(f"the peer's {error}; correct that in the peer")
    if info.cluster == local.cluster:
        if info.lineage == local.lineage:
            raise PeerIsSelfError
        raise PeerRefusedError(
            f"the peer's cluster id is {info.cluster!r}, the same as ours; cluster ids must be unique"
        )
    if peer.cluster and info.cluster != peer.cluster:
        raise PeerRefusedError(
            f"the peer is cluster {info.cluster!r}, but the Gateway's label topology.istio.io/cluster says"
            f" {peer.cluster!r}"
        )
    if peer.network and info.network != peer.network:
        raise PeerRefusedError(
            f"the peer is on network {info.network!r}, but the Gateway's label topology.istio.io/network says"
            f" {peer.network!r}"
        )
    if info.trust_domain != peer.trust_domain:
        raise PeerRefusedError(
            f"the peer says its trust domain is {info.trust_domain!r}, but its certificate says"
            f" {peer.trust_domain!r}"
        )
    segment = info.segment_domain
    if not forms.fits(forms.DOMAIN, segment) or f".{segment}".endswith(f".{local.domain}"):
        raise PeerRefusedError(f"the peer's segment domain {segment!r} is not valid for global services")
    if segment not in peer.domains:
        raise PeerRefusedError(
            f"the peer's services use the domain {segment!r}, but this cluster allows only"
            f" {', '.join(sorted(peer.domains))}; create the peer's Segment in this cluster's system"
            " namespace, too, or list the domain in annotation"
            " peering.peerd.io/segment-domains of the Gateway"
        )


def same_cluster(previous: PeerInfo, info: PeerInfo) -> bool:
    """Return whether two PeerInfos describe the same cluster (decision D17)."""
    return (previous.cluster, previous.network, previous.trust_domain, previous.lineage) == (
        info.cluster,
        info.network,
        info.trust_domain,
        info.lineage,
    )


def describe(info: PeerInfo) -> str:
    return f"{info.cluster}/{info.network or '(no network)'}/{info.trust_domain} (lineage {info.lineage})"


class CheckedResource(Record, frozen=True):
    """The decoded record of a resource, or why the resource is refused.

    A Segment has no record, because PeerInfo contains the same data.
    """

    record: ImportedRecord | None = None
    error: str = ""
    summary: int = 0


def check_resource(  # noqa: PLR0911 (a return for each type)
    type_url: str,
    name: str,
    payload: bytes,
    info: PeerInfo,
    local: LocalCluster,
    *,
    known: ImportedResource | None = None,
) -> CheckedResource:
    """Decode and check a peer's resource. *info* describes the peer. For PeerInfo, use `check_info`.

    *known* is the previous version of the resource, if that version was accepted from the same peer.
    """
    try:
        if type_url == FEDERATED_SERVICE:
            return _check_service(name, payload, info, local, known)
        if type_url == ADDRESS:
            workload = decode_address(payload)
            if not isinstance(workload, Workload):
                return CheckedResource(error="an Address from a peer must be a Workload, never a Service")
            return CheckedResource(workload, workload_error(name, workload, info, local))
        if type_url == MEMBER:
            return _check_member(name, payload)
        if type_url == VIEW:
            error = "" if name == PEER_INFO_NAME else f"a View has one resource, {PEER_INFO_NAME!r}"
            check_view(payload)
            return CheckedResource(payload, error)
        if type_url == SEGMENT:
            return CheckedResource(error=_segment_error(name, payload, info))
    except DecodeError as error:
        return CheckedResource(error=str(error))
    return CheckedResource(error=f"resources of type {type_url:.120} are not imported")


def _check_service(
    name: str, payload: bytes, info: PeerInfo, local: LocalCluster, known: ImportedResource | None
) -> CheckedResource:
    """If a service differs from *known* only in its capacity, decode only the capacity."""
    encoded, rest = split_summary(payload)
    checked_against = f"{info.trust_domain} {info.segment_domain}".encode()
    summary = xxhash.xxh64_intdigest(encoded + checked_against) if encoded else 0
    if (
        known is not None
        and summary
        and summary == known.summary
        and isinstance(known.record, FederatedService)
    ):
        service = decode_capacity(known.record, rest)
        if service is not None:
            error = syntax_error(service, "capacity", "sidecars", "port_sets") or _number_error(service)
            return CheckedResource(service, error, summary)
    service = decode_federated_service(payload)
    if summary and has_summary(rest):
        summary = 0  # the summary has a second part, which the digest does not cover
    return CheckedResource(service, service_error(name, service, info, local), summary)


def _check_member(name: str, payload: bytes) -> CheckedResource:
    if len(payload) > MEMBER_BYTES.value:
        hit(MEMBER_BYTES)
        return CheckedResource(error=f"it has {len(payload)} bytes, at most {MEMBER_BYTES.value} are allowed")
    return _read_member(name, payload)


@lru_cache(maxsize=2 * MEMBERS.value)
def _read_member(name: str, payload: bytes) -> CheckedResource:
    """Decode and check a member. This is cached, because all peers send the same data about a cluster."""
    member = decode_member(payload)
    return CheckedResource(member, member_error(name, member))


def service_error(name: str, service: FederatedService, info: PeerInfo, local: LocalCluster) -> str:
    """Return why the service in resource *name* is refused, or the empty string."""
    return (
        syntax_error(service)
        or _service_name_error(name, service, info, local)
        or _identity_error(service, info)
        or _pod_error(service)
        or _number_error(service)
    )


def _service_name_error(name: str, service: FederatedService, info: PeerInfo, local: LocalCluster) -> str:  # noqa: PLR0911 (a return for each rule)
    if len(name) > PEER_NAME_CHARACTERS.value:
        hit(PEER_NAME_CHARACTERS)
        return f"the name is longer than {PEER_NAME_CHARACTERS.value} characters"
    if name != service.resource_name:
        return f"the resource name must be {service.resource_name}, as in its content"
    if service.namespace == local.system_namespace:
        return f"services of the system namespace {local.system_namespace} are never imported"
    own = f"{service.name}.{service.namespace}"
    if service.global_host != f"{own}.{info.segment_domain}":
        return f"global_host is not {own}.{info.segment_domain}"
    if not service.local_host.startswith(f"{own}.svc."):
        return f"local_host is not {own}.svc.<cluster domain>"
    if len(service.aliases) > PEER_ALIASES.value:
        hit(PEER_ALIASES)
        return f"it has {len(service.aliases)} aliases, at most {PEER_ALIASES.value} are allowed"
    for alias in service.aliases:
        if f".{alias}".endswith((f".{local.domain}", f".{info.segment_domain}")):
            return f"alias {alias!r} is in a domain that is reserved for services"
    return ""


def _identity_error(service: FederatedService, info: PeerInfo) -> str:
    for uri in (*service.identities, *service.bridge):
        if not uri.startswith(f"spiffe://{info.trust_domain}/"):
            return f"identity {uri[:120]!r} is outside the peer's trust domain {info.trust_domain}"
    return ""


def _pod_error(service: FederatedService) -> str:
    count = sum(len(pod.names) for pod in service.pods)
    if count > POD_NAMES.value:
        hit(POD_NAMES)
        return f"it has {count} named Pods, at most {POD_NAMES.value} are allowed"
    return ""


def _number_error(service: FederatedService) -> str:
    if len({(p.number, p.protocol) for p in service.ports}) != len(service.ports):
        return "a port is named twice"
    by_ports = (capacity for each in service.port_sets for capacity in each.capacity)
    counts = (capacity.healthy for capacity in (*service.capacity, *service.sidecars, *by_ports))
    return next(filter(None, map(_capacity_error, counts)), "")


def _capacity_error(capacity: int) -> str:
    if capacity <= PEER_CAPACITY.value:
        return ""
    hit(PEER_CAPACITY)
    return f"a capacity of {capacity} is over the limit of {PEER_CAPACITY.value}"


def workload_error(name: str, workload: Workload, info: PeerInfo, local: LocalCluster) -> str:
    """Return why the workload in resource *name* is refused, or the empty string (decision D31).

    The workload must be an endpoint in the peer's own cluster, on the network that we share with the peer. It
    must be directly reachable by HBONE at its own address. Its identity must be in the peer's trust domain.
    """
    return (
        _workload_name_error(name, workload, info, local)
        or syntax_error(workload)
        or _network_error(workload, info, local)
        or _address_error(workload)
        or next(filter(None, (_membership_error(entry, info, local) for entry in workload.services)), "")
    )


def _workload_name_error(name: str, workload: Workload, info: PeerInfo, local: LocalCluster) -> str:
    if len(name) > PEER_UID_CHARACTERS.value:
        hit(PEER_UID_CHARACTERS)
        return f"the name is longer than {PEER_UID_CHARACTERS.value} characters"
    if name != workload.uid:
        return "the resource name must be the uid of the workload"
    if not name.startswith(f"{info.cluster}/") or workload.cluster_id != info.cluster:
        return f"it does not belong to the peer's cluster {info.cluster}"
    if workload.namespace == local.system_namespace:
        return f"workloads of the system namespace {local.system_namespace} are never imported"
    if (workload.trust_domain or "cluster.local") != info.trust_domain:
        return f"its trust domain differs from the peer's trust domain {info.trust_domain}"
    return ""


def _network_error(workload: Workload, info: PeerInfo, local: LocalCluster) -> str:
    if workload.network != info.network:
        return f"its network differs from the peer's network {info.network}"
    if local.network is not None and local.network != info.network:
        return f"it is on network {info.network}, not on ours: it is reached through a gateway"
    if workload.network_gateway or workload.waypoint or workload.application_tunnel:
        return "it has a gateway, waypoint or tunnel, but workloads on our own network are reached directly"
    return ""


def _address_error(workload: Workload) -> str:
    if workload.tunnel_protocol is not TunnelProtocol.HBONE:
        return "it does not speak HBONE, so it cannot prove its identity"
    if workload.hostname or not workload.addresses:
        return "it has no address of its own"
    if len(workload.addresses) > 2:
        return "it has more than two addresses"
    for address in workload.addresses:
        if not _is_pod_address(address):
            return f"its address {address.hex()} cannot belong to a Pod"
    if workload.authorization_policies:
        return "it has authorization policies, which only its own cluster applies"
    return "" if workload.capacity is None else _capacity_error(workload.capacity)


def _is_pod_address(packed: bytes) -> bool:
    """Return whether a peer's Pod may have this address.

    An IPv4 address in the form of IPv6 would not be recognised as one of ours.
    """
    if len(packed) not in {4, 16} or packed.startswith(bytes(10) + b"\xff\xff"):
        return False
    address = ip_address(packed)
    return not (
        address.is_unspecified or address.is_loopback or address.is_multicast or address.is_link_local
    )


def _membership_error(entry: ServicePorts, info: PeerInfo, local: LocalCluster) -> str:
    namespace, _, host = entry.service.partition("/")
    name = host.removesuffix(f".{namespace}.{info.segment_domain}")
    if name == host or not _LABEL.fullmatch(name) or not _LABEL.fullmatch(namespace):
        return f"{entry.service!r:.400} is not a global service of the peer (domain {info.segment_domain})"
    if namespace == local.system_namespace:
        return f"services of the system namespace {local.system_namespace} are never imported"
    for port in entry.ports:
        if not 0 < port.service_port < 65_536 or not 0 <= port.target_port < 65_536:
            return f"{entry.service}: port {port.service_port} or {port.target_port} is out of range"
    return ""


def _segment_error(name: str, payload: bytes, info: PeerInfo) -> str:
    segment = decode_segment(payload)
    if name != segment.name:
        return f"the resource name must be {segment.name!r:.80}, as in its content"
    if (segment.name, segment.domain) != (info.segment or "default", info.segment_domain):
        return (
            f"segment {segment.name!r:.80} with domain {segment.domain!r:.260} is not the one PeerInfo names"
        )
    return ""
