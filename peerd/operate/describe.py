"""Read the card of a running cluster."""

from contextlib import suppress

import msgspec

from peerd.derive.gateways.gateway_config import exposed_port
from peerd.derive.imports.gateway_addresses import hbone_port, status_addresses
from peerd.kube.base import ApiError
from peerd.kube.resources import GATEWAY
from peerd.model import keys
from peerd.model.identity import parse_spiffe_id
from peerd.model.kube.gateway import Gateway, east_west_classes
from peerd.operate import manifests
from peerd.operate.card import Address, Card, CertificatesCard, ControlPlane, GatewayCard
from peerd.operate.clusters import Cluster
from peerd.operate.errors import NotDoneError
from peerd.operate.overview import GatewayPart, Overview, ShownAddress
from peerd.operate.trees import NAMESPACE, Tree, key_of

_MOST_ADDRESSES = 8
"""A NodePort gateway may have many addresses. A card needs only a few: the peer announces the rest."""


async def describe(cluster: Cluster, overview: Overview, namespace: str = "") -> Card:
    """Return the card of a cluster; raises NotDoneError if other clusters cannot reach it.

    The card names the cluster's gateway in *namespace* if there is one, and otherwise the announced one.
    """
    if overview.ca_address and not overview.certificates.chain:
        raise NotDoneError(
            f'cluster "{overview.cluster}": peerd has no certificate from the CA at {overview.ca_address};'
            " `peerd check --precheck` says why"
        )
    own_gateway, option = overview.gateway, cluster.option
    if namespace != own_gateway.namespace and (gateway := await _gateway_in(cluster, overview, namespace)):
        own_gateway, option = _unannounced(overview, gateway), f"{option} --namespace {namespace}"
    else:
        gateway = await _gateway_in(cluster, overview, own_gateway.namespace)
    fix = f"run `peerd multicluster expose {option}`"
    if gateway is None:
        raise NotDoneError(f'cluster "{overview.cluster}" has no east-west gateway; {fix}')
    metadata = gateway["metadata"]
    key = f"Gateway {metadata['namespace']}/{metadata['name']}"
    if not own_gateway.addresses:
        raise NotDoneError(
            f'cluster "{overview.cluster}": {key} has no address yet; {fix}, which waits for the address'
        )
    first = own_gateway.addresses[0]
    if not first.control_port:
        raise NotDoneError(f'cluster "{overview.cluster}": {key} has no port for control planes; {fix}')
    ports = first.port, first.control_port
    addresses = [each for each in own_gateway.addresses if (each.port, each.control_port) == ports]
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
            namespace=own_gateway.namespace,
            service_account=own_gateway.service_account,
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


async def _gateway_in(cluster: Cluster, overview: Overview, namespace: str) -> Tree | None:
    """Return the cluster's own gateway in *namespace*. One in a tenant's namespace does not count."""
    if not namespace or namespace not in {overview.gateway.namespace, *overview.gateway_namespaces.east_west}:
        return None
    trees, classes = await cluster.client.list(GATEWAY, namespace), east_west_classes(overview.mode)
    return next((tree for tree in trees if tree["spec"]["gatewayClassName"] in classes), None)


def _unannounced(overview: Overview, tree: Tree) -> GatewayPart:
    """Return the addresses of a gateway that peerd does not announce, because another one is older."""
    if manifests.service_type(tree) == "nodeport":
        raise NotDoneError(
            f'cluster "{overview.cluster}": peers learn only the node ports of its gateway in'
            f" {overview.gateway.namespace}, not those of Gateway {key_of(tree)}; delete one of the two"
        )
    gateway = msgspec.convert(tree, Gateway)
    addresses = tuple(
        ShownAddress(each.type, each.value, each.port, exposed_port(gateway) or 0)
        for each in status_addresses(gateway, hbone_port(gateway))
    )
    return GatewayPart(gateway.metadata.namespace, gateway.service_account, addresses)
