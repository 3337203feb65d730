"""After peerd restarts, checks the stored imports of a peer again."""

from peerd.model.federation import PeerInfo, RemotePeer
from peerd.model.identity import PeerRefusedError
from peerd.model.resource import PEER_INFO, DecodeError
from peerd.peering.core.imports import ImportedResource, PeerImports
from peerd.peering.core.resources import PEER_INFO_NAME, decode_peer_info
from peerd.peering.core.storage import StoredPeer
from peerd.peering.core.validation import (
    CheckedResource,
    LocalCluster,
    PeerIsSelfError,
    check_info,
    check_resource,
)


def restore_imports(
    stored: StoredPeer, local: LocalCluster, remote: RemotePeer | None = None
) -> tuple[PeerInfo | None, PeerImports]:
    """Return a peer's stored imports that are still valid for its current Gateway, *remote*.

    *remote* is None if the Gateway is not known yet. Unreadable resources are left out. (A newer version of
    peerd may have written them.) Once we connect, the peer sends every missing resource again.
    """
    imports = PeerImports()
    info = _restore_info(stored, local, remote)
    if info is None:
        return None, imports
    for each in stored.resources:
        if each.type_url != PEER_INFO:
            checked = check_resource(each.type_url, each.name, each.payload, info, local)
        elif each.name == PEER_INFO_NAME:
            checked = CheckedResource()
        else:
            continue
        if not checked.error:
            size = len(each.payload) + len(each.version)
            imports.put(
                each.type_url,
                each.name,
                ImportedResource(each.version, size, checked.record, checked.summary),
            )
    return info, imports


def _restore_info(stored: StoredPeer, local: LocalCluster, remote: RemotePeer | None) -> PeerInfo | None:
    for each in stored.resources:
        if each.type_url == PEER_INFO and each.name == PEER_INFO_NAME:
            try:
                info = decode_peer_info(each.payload)
                if remote is not None:
                    check_info(remote, info, local)
            except (DecodeError, PeerRefusedError, PeerIsSelfError):
                return None
            return info
    return None
