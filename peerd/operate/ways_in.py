"""Says how a cluster can still call after `unlink`, and which step closes each way."""

from collections.abc import Collection, Iterator

import msgspec

from peerd.model.audience import EVERYBODY, KnownCluster
from peerd.model.keys import IMPORTERS, NETWORK, SIDECAR_PORT
from peerd.model.kube.core import Namespace
from peerd.model.printable import some
from peerd.operate import linked_from
from peerd.operate.links import Side
from peerd.operate.pages import PEERS
from peerd.operate.trees import label

_RENEW = "docs/platform/certificates.md#renew-an-intermediate-ca"


async def ways_in(side: Side, cluster: str, deleted: Collection[str]) -> list[str]:
    """Return the ways into *side* that *cluster* keeps. Ask before the links with the keys *deleted* go."""
    namespace = await linked_from.system_namespace(side)
    meta, overview = msgspec.convert(namespace, Namespace).metadata, side.overview
    listed, still = IMPORTERS.read(meta), f'"{cluster}" may still call "{side.name}"'
    annotation = f"the annotation {IMPORTERS} of Namespace {overview.system_namespace}"
    kept = [link for link in side.links_to(cluster) if link.key not in deleted]
    if listed is None and overview.linked_from is None:
        return [f"{still}, because the peerd there admits every cluster. To end that, upgrade it"]
    if listed is not None and listed.names is None:
        return [f"{still}, because {annotation} admits every cluster. To end that, remove it"]
    if listed is not None and cluster in (listed.names or ()):
        if kept or any(pin.cluster == cluster for pin in listed.pins):
            return [f"{still}. To end that, remove it from {annotation}"]
    elif listed is None and kept:
        fix = f"unlink both directions, or list only other clusters, or none, in {annotation}"
        return [f"{still}, because Gateway {kept[0]} leads to it. To end that, {fix}"]
    elif EVERYBODY in (overview.importers or ()) and not deleted and not overview.linked_from:
        fix = f"run `{linked_from.Edit(side, namespace, ()).command}`"
        return [
            f"{still}, because that has never had a link, and so admits every cluster. To end that, {fix}"
        ]
    rows = await PEERS.read(side.cluster)
    known = [KnownCluster(row.cluster or row.gateway, ca) for row in rows for ca in row.admitted_issuers]
    known += [*(overview.linked_from or ()), *(() if listed is None else listed.pins)]
    if listed is not None:
        known = [each for each in known if each.cluster in {cluster, *(listed.names or ())}]
    if overview.certificates.chain:
        known.append(linked_from.as_caller(side))
    lines = list(_shared_ca(still, cluster, known))
    if overview.gateway.sidecar_port and (listed is None or SIDECAR_PORT.read(meta) == "open"):
        fix = "remove the gateway's TLS listener for sidecars"
        lines.append(f"{still} through the port for sidecars, which sees no certificate. To end that, {fix}")
    networks = {label(link.tree, NETWORK) for link in side.links_to(cluster)}
    networks.update(row.peer_network for row in rows if row.cluster == cluster)
    if overview.network and overview.network in networks:
        lines.append(
            f"{still} without a gateway, because both are on network {overview.network}. To end that, drop"
            " its Pods' connections to port 15008 with a firewall or a NetworkPolicy"
        )
    return lines


def _shared_ca(still: str, cluster: str, known: Collection[KnownCluster]) -> Iterator[str]:
    its = {each.issuer for each in known if each.cluster == cluster}
    if twins := sorted({each.cluster for each in known if each.issuer in its} - {cluster}):
        yield (
            f"{still}, because it has the same CA as {some(twins)}. To end that, give {some(twins)} a new CA"
            f" ({_RENEW}); the shared one then counts for 25 more hours"
        )
