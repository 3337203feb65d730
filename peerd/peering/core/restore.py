"""After peerd restarts, checks the stored imports of a peer again."""

from peerd.model.federation import PeerInfo, RemotePeer
from peerd.model.identity import PeerRefusedError, check_peer
from peerd.model.resource import PEER_INFO, DecodeError
from peerd.peering.core.imports import ImportedResource, PeerImports
from peerd.peering.core.resources import PEER_INFO_NAME, decode_peer_info
from peerd.peering.core.storage import Origin, StoredPeer
from peerd.peering.core.syntax import syntax_error
from peerd.peering.core.validation import (
    CheckedResource,
    LocalCluster,
    PeerIsSelfError,
    check_info,
    check_resource,
    expected_identity,
)


def restore_imports(
    stored: StoredPeer, local: LocalCluster, remote: RemotePeer | None = None
) -> tuple[PeerInfo | None, PeerImports]:
    """Return a peer's stored imports that are still valid for its current Gateway, *remote*.

    *remote* is None if the Gateway is not known yet. Unreadable resources are left out. (A newer version of
    peerd may have written them.) Once we connect, the peer sends every missing resource again.
    """
    imports = PeerImports()
    info = restore_info(stored, local, remote)
    if info is None:
        return None, imports
    for each in stored.resources:
        size = len(each.payload) + len(each.version)
        if imports.over_quota(each.type_url, each.name, size):
            continue
        if each.type_url != PEER_INFO:
            checked = check_resource(each.type_url, each.name, each.payload, info, local)
        elif each.name == PEER_INFO_NAME:
            checked = CheckedResource()
        else:
            continue
        if not checked.error and not imports.too_many_parts(each.type_url, each.name, checked.record):
            imports.put(
                each.type_url,
                each.name,
                ImportedResource(each.version, size, checked.record, checked.summary),
            )
    return info, imports


def restore_info(stored: StoredPeer, local: LocalCluster, remote: RemotePeer | None) -> PeerInfo | None:
    """Return None if *remote* would refuse a connection with the stored certificate and PeerInfo."""
    for each in stored.resources:
        if each.type_url == PEER_INFO and each.name == PEER_INFO_NAME:
            try:
                info = decode_peer_info(each.payload)
                if remote is not None:
                    check_info(remote, info, local)
                    _check_origin(stored.origin, remote)
            except DecodeError, PeerRefusedError, PeerIsSelfError:
                return None
            return None if syntax_error(info) else info
    return None


def _check_origin(origin: Origin | None, remote: RemotePeer) -> None:
    if origin is not None:
        check_peer((origin.identity,), origin.issuer, (expected_identity(remote),), remote.issuers)


def is_better(offered: StoredPeer, own: StoredPeer | None, local: LocalCluster, remote: RemotePeer) -> bool:
    """Return whether imports from a snapshot should replace *own*, which are from the state directory."""
    if offered.origin is None or restore_info(offered, local, remote) is None:
        return False
    if own is None or not own.complete or restore_info(own, local, remote) is None:
        return True
    return offered.last_heartbeat > own.last_heartbeat
