"""Gateways that link clusters, as the chart `peering` writes them."""

import re
from collections.abc import Mapping
from hashlib import sha256
from typing import Any

from peerd.derive.imports.gateway_addresses import XDS_LISTENER, XDS_PORT
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.model import keys
from peerd.model.federation import Member
from peerd.model.generated import GENERATED_VALUE, LINK_PREFIX
from peerd.model.identity import SpiffeId
from peerd.model.keys import (
    EXPIRE_AFTER,
    GATEWAY_ACCOUNT,
    GENERATED_LABEL,
    ISSUER,
    LINK_REVISION,
    PEER_ACCOUNT,
    PEER_NAMESPACE,
    TRUST_DOMAIN,
)
from peerd.model.kube.gateway import REMOTE_CLASS

_LABEL_VALUE = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")


def valid_labels(wanted: Mapping[str, str]) -> dict[str, str]:
    """Drop labels whose values Kubernetes refuses, such as a cluster id that is an ARN."""
    return {name: value for name, value in wanted.items() if _LABEL_VALUE.fullmatch(value)}


def gateway(name: str, where: str, metadata: dict[str, Any], spec: dict[str, Any]) -> dict[str, Any]:
    return {
        "apiVersion": "gateway.networking.k8s.io/v1",
        "kind": "Gateway",
        "metadata": {"name": name, "namespace": where, **metadata},
        "spec": spec,
    }


def listeners(data_port: int = HBONE_PORT, control_port: int = XDS_PORT) -> list[dict[str, Any]]:
    return [
        {"name": name, "port": port, "protocol": protocol, "tls": {"mode": "Passthrough"}}
        for name, port, protocol in (
            ("cross-network", data_port, "HBONE"),
            (XDS_LISTENER, control_port, "TLS"),
        )
    ]


def link(
    name: str, where: str, peer: Member, own: SpiffeId, *, marks: Mapping[str, str], notes: Mapping[str, str]
) -> dict[str, Any]:
    """Return the Gateway in namespace *where* that leads to *peer*. *own* is the identity of this peerd.

    *marks* has extra labels, and *notes* has extra annotations. Invalid labels and empty annotations are left
    out.
    """
    first = peer.addresses[0]
    annotations = {
        # This names a service account in the Gateway's namespace. Without this annotation, peerd uses the
        # account and the namespace that the peer announces.
        GATEWAY_ACCOUNT.name: peer.gateway_service_account if where == peer.gateway_namespace else "",
        TRUST_DOMAIN.name: peer.trust_domain,
        PEER_NAMESPACE.name: "" if peer.namespace == own.namespace else peer.namespace,
        PEER_ACCOUNT.name: "" if peer.service_account == own.service_account else peer.service_account,
        ISSUER.name: peer.issuer,
        **notes,
    }
    metadata = {
        "labels": valid_labels({keys.CLUSTER: peer.cluster, keys.NETWORK: peer.network, **marks}),
        "annotations": {key: value for key, value in annotations.items() if value},
    }
    spec = {
        "gatewayClassName": REMOTE_CLASS,
        "addresses": [
            {"type": each.type, "value": each.value}
            for each in peer.addresses
            # A Gateway has the same ports for all its addresses, so skip addresses with other ports.
            if (each.port, each.control_port) == (first.port, first.control_port)
        ],
        "listeners": listeners(first.port, first.control_port or XDS_PORT),
    }
    return gateway(name, where, metadata, spec)


def link_name(cluster: str) -> str:
    """Return the name of the link to *cluster*. The chart `peering` uses the same."""
    return f"{LINK_PREFIX}{object_name(cluster)}"


def object_name(cluster: str) -> str:
    """Return the id of a cluster, or a similar name if the id is not a valid object name."""
    plain = re.sub(r"[^a-z0-9.-]+", "-", cluster.lower()).strip("-.")
    return plain if plain == cluster else f"{plain}-{sha256(cluster.encode()).hexdigest()[:8]}"


def automatic_link(
    member: Member, where: str, own: SpiffeId, revision: str, expire_after: str, *, pending: bool = False
) -> dict[str, Any]:
    """Return the Gateway of an automatic link.

    A *pending* link has no HBONE listener, so that no istiod takes it for the gateway of a network.
    """
    marks = {GENERATED_LABEL: GENERATED_VALUE}
    notes = ({EXPIRE_AFTER.name: expire_after} if expire_after else {}) | {LINK_REVISION: revision}
    tree = link(link_name(member.cluster), where, member, own, marks=marks, notes=notes)
    if pending:
        tree["spec"]["listeners"] = [
            each for each in tree["spec"]["listeners"] if each["protocol"] != "HBONE"
        ]
    return tree
