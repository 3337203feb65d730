"""Read the card of a running cluster."""

from contextlib import suppress

from peerd.kube.base import ApiError
from peerd.kube.resources import GATEWAY
from peerd.model import keys
from peerd.model.identity import parse_spiffe_id
from peerd.model.kube.gateway import entrance_classes
from peerd.operate import manifests
from peerd.operate.card import Address, Card, CertificatesCard, ControlPlane, GatewayCard
from peerd.operate.clusters import Cluster
from peerd.operate.errors import NotDoneError
from peerd.operate.overview import Overview
from peerd.operate.trees import NAMESPACE

_MOST_ADDRESSES = 8
"""A NodePort gateway may have many addresses. A card needs only a few: the peer announces the rest."""


async def describe(cluster: Cluster, overview: Overview) -> Card:
    """Return the card of a cluster; raises NotDoneError if other clusters cannot reach it."""
    if overview.ca_address and not overview.certificates.chain:
        raise NotDoneError(
            f'cluster "{overview.cluster}": peerd has no certificate from the CA at {overview.ca_address};'
            " `peerd check --precheck` says why"
        )
    entrance = overview.gateway
    # The namespace is empty if there is no gateway.
    gateways = await cluster.client.list(GATEWAY, entrance.namespace) if entrance.namespace else []
    own = (tree for tree in gateways if tree["spec"]["gatewayClassName"] in entrance_classes(overview.mode))
    gateway = next(own, None)
    fix = f"run `peerd multicluster expose {cluster.option}`"
    if gateway is None:
        raise NotDoneError(f'cluster "{overview.cluster}" has no east-west gateway; {fix}')
    metadata = gateway["metadata"]
    key = f"Gateway {metadata['namespace']}/{metadata['name']}"
    if not entrance.addresses:
        raise NotDoneError(
            f'cluster "{overview.cluster}": {key} has no address yet; {fix}, which waits for the address'
        )
    first = entrance.addresses[0]
    if not first.control_port:
        raise NotDoneError(f'cluster "{overview.cluster}": {key} has no port for control planes; {fix}')
    ports = first.port, first.control_port
    addresses = [each for each in entrance.addresses if (each.port, each.control_port) == ports]
    marks = metadata.get("labels") or {}
    identity = parse_spiffe_id(overview.identity)
    home = None
    with suppress(ApiError):  # a link does not need this right
        home = await cluster.client.get(NAMESPACE, "", overview.system_namespace)
    return Card(
        uid=home["metadata"]["uid"] if home else "",
        cluster=overview.cluster,
        network=overview.network,
        trust_domain=overview.trust_domain,
        region=marks.get(keys.REGION, ""),
        zone=marks.get(keys.ZONE, ""),
        control_plane=ControlPlane(identity.namespace, identity.service_account),
        gateway=GatewayCard(
            namespace=entrance.namespace,
            service_account=entrance.service_account,
            service_type=manifests.service_type(gateway) or "loadbalancer",
            addresses=tuple(Address(each.type, each.value) for each in addresses[:_MOST_ADDRESSES]),
            data_port=first.port,
            control_port=first.control_port,
        ),
        certificates=CertificatesCard(
            issuer=overview.certificates.chain[0].key_sha256 if overview.certificates.chain else "",
            roots=overview.roots_of(overview.trust_domain),
            roots_pem=overview.certificates.roots_pem,
            root=overview.certificates.root,
        ),
    )
