"""Builds `Card` and `Overview` objects with default values. Tests can override single fields."""

import msgspec

from peerd.model.federation import GatewayNamespaces
from peerd.model.mode import RunMode
from peerd.operate.card import Address, Card, CertificatesCard, ControlPlane, GatewayCard
from peerd.operate.overview import Certificate, Certificates, GatewayPart, Overview

ROOT, ISSUER = "a" * 64, "b" * 64


def card(cluster="west", **changed):
    default = Card(
        cluster=cluster,
        network=f"{cluster}-net",
        trust_domain="cluster.local",
        control_plane=ControlPlane("istio-system", "peerd"),
        gateway=GatewayCard(
            "istio-system",
            "istio-eastwest",
            "loadbalancer",
            (Address("IPAddress", "203.0.113.7"),),
            15008,
            15012,
        ),
        certificates=CertificatesCard(ISSUER, (ROOT,)),
    )
    return msgspec.structs.replace(default, **changed)


def gateway(**changed):
    return msgspec.structs.replace(card().gateway, **changed)


def overview(cluster="east", **changed):
    default = Overview(
        cluster=cluster,
        network=f"{cluster}-net",
        trust_domain="cluster.local",
        version="1",
        mode=RunMode.STANDALONE,
        system_namespace="istio-system",
        identity="spiffe://cluster.local/ns/istio-system/sa/peerd",
        certificates=Certificates((Certificate(ISSUER),), (Certificate(ROOT, "cluster.local"),)),
        gateway=GatewayPart(),
        gateway_namespaces=GatewayNamespaces(
            ("istio-system",), ("istio-system", "istio-eastwest"), ("istio-system", "istio-eastwest")
        ),
    )
    return msgspec.structs.replace(default, **changed)
