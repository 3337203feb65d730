"""Kinds of the API group networking.k8s.io."""

import msgspec

from peerd.model.kube.meta import KubeObject, KubeRecord, LabelSelector


class IPBlock(KubeRecord, frozen=True):
    """A range of addresses, without the ranges in `except`."""

    cidr: str = ""
    excepted: tuple[str, ...] = msgspec.field(name="except", default=())


class NetworkPolicyPeer(KubeRecord, frozen=True):
    """An entry of `from` or `to`. An absent selector and an empty one mean different things."""

    pod_selector: LabelSelector | None = None
    namespace_selector: LabelSelector | None = None
    ip_block: IPBlock | None = None


class NetworkPolicyPort(KubeRecord, frozen=True):
    """A port, a range of ports, or all ports of a protocol."""

    protocol: str = "TCP"
    port: int | str = 0  # a number or a name; 0: all ports
    end_port: int = 0


class IngressRule(KubeRecord, frozen=True):
    """Allows connections from `peers` to `ports`. An empty list allows all."""

    peers: tuple[NetworkPolicyPeer, ...] = msgspec.field(name="from", default=())
    ports: tuple[NetworkPolicyPort, ...] = ()


class EgressRule(KubeRecord, frozen=True):
    """Allows connections to `ports` of `peers`. An empty list allows all."""

    peers: tuple[NetworkPolicyPeer, ...] = msgspec.field(name="to", default=())
    ports: tuple[NetworkPolicyPort, ...] = ()


class NetworkPolicySpec(KubeRecord, frozen=True):
    """The spec of a NetworkPolicy."""

    pod_selector: LabelSelector = LabelSelector()
    policy_types: tuple[str, ...] = ()
    ingress: tuple[IngressRule, ...] = ()
    egress: tuple[EgressRule, ...] = ()


class NetworkPolicy(KubeObject, frozen=True):
    """A NetworkPolicy. The cluster's network plugin enforces it, and peerd only reads it."""

    spec: NetworkPolicySpec = NetworkPolicySpec()
