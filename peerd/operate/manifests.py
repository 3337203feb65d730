"""The Gateways that link clusters, as the chart `peering` writes them."""

from collections.abc import Mapping
from typing import Any

from peerd.derive.imports.gateway_addresses import XDS_PORT
from peerd.model import forms, keys
from peerd.model.federation import DataPlaneAddress, Member
from peerd.model.identity import parse_spiffe_id
from peerd.model.keys import (
    GATEWAY_ACCOUNT,
    PEER_ACCOUNT,
    PEER_NAMESPACE,
    PREFERRED_SERVICE_TYPE,
    SERVICE_TYPE,
    TRUST_DOMAIN,
)
from peerd.model.kube.gateway import EAST_WEST_CLASS
from peerd.operate.card import Card
from peerd.operate.errors import NotDoneError
from peerd.operate.overview import Overview
from peerd.operate.trees import Tree, annotation
from peerd.publish.link_manifests import gateway, link, listeners, valid_labels


def namespace(name: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def east_west_gateway(
    name: str, where: str, *, cluster: str, network: str, region: str, zone: str, service_type: str
) -> dict[str, Any]:
    """*service_type* is `loadbalancer`, `nodeport` or `clusterip`."""
    marks = valid_labels(
        {
            keys.EXPOSE_ISTIOD: str(XDS_PORT),
            keys.CLUSTER: cluster,
            keys.NETWORK: network,
            keys.REGION: region,
            keys.ZONE: zone,
        }
    )
    metadata = {"labels": marks, "annotations": {SERVICE_TYPE.name: service_type}}
    return gateway(name, where, metadata, {"gatewayClassName": EAST_WEST_CLASS, "listeners": listeners()})


def service_type(tree: Tree) -> str:
    return annotation(tree, SERVICE_TYPE.name).lower()


def remote_gateway(name: str, where: str, card: Card, here: Overview, *, pin: bool) -> dict[str, Any]:
    """Return the link from cluster *here* to the cluster of *card*.

    If *pin* is true, the link works only while the peer keeps its current CA. Raises NotDoneError if the
    card does not name that CA.

    Values that are the same in both clusters, or that peerd learns from the peer, are left out.
    """
    if pin and not forms.fits(forms.SHA256, card.certificates.issuer):
        raise NotDoneError(
            f'the link to cluster "{card.cluster}" cannot be pinned: certificates.issuer in its card'
            " is not the SHA-256 of a CA; make the file again when that cluster's peerd has its certificate"
        )
    own_gateway = card.gateway
    peer = Member(
        cluster=card.cluster,
        network=card.network,
        trust_domain=card.trust_domain if card.trust_domain != here.trust_domain else "",
        namespace=card.control_plane.namespace,
        service_account=card.control_plane.service_account,
        issuer=card.certificates.issuer if pin else "",
        addresses=tuple(
            DataPlaneAddress(each.type, each.value, own_gateway.data_port, own_gateway.control_port)
            for each in own_gateway.addresses
        ),
        gateway_namespace=own_gateway.namespace,
        gateway_service_account=own_gateway.service_account,
    )
    marks = {keys.REGION: card.region, keys.ZONE: card.zone}
    notes = {PREFERRED_SERVICE_TYPE.name: "nodeport" if own_gateway.service_type == "nodeport" else ""}
    return link(name, where, peer, parse_spiffe_id(here.identity), marks=marks, notes=notes)


def link_annotations(card: Card) -> dict[str, str]:
    """Return the right values of the annotations that `remote_gateway` may leave out."""
    return {
        TRUST_DOMAIN.name: card.trust_domain,
        PEER_NAMESPACE.name: card.control_plane.namespace,
        PEER_ACCOUNT.name: card.control_plane.service_account,
        GATEWAY_ACCOUNT.name: "",
        PREFERRED_SERVICE_TYPE.name: "loadbalancer",
    }


def correct(manifest: Tree, present: Tree, right: Mapping[str, str]) -> None:
    """Let *manifest* overwrite what others wrote into *present*: an apply keeps all that it does not name."""
    for name, value in right.items():
        if written := annotation(present, name):
            is_same = name == PREFERRED_SERVICE_TYPE.name and written.lower() != "nodeport"
            manifest["metadata"]["annotations"].setdefault(name, written if is_same else value)
    # Under another name, our listener would be a second one, and only the first counts.
    names = [each["name"] for each in present["spec"].get("listeners") or () if each["protocol"] == "HBONE"]
    if names:
        manifest["spec"]["listeners"][0]["name"] = names[0]
