"""Edits what a derived peer announces, for summaries that would need many objects or another release."""

from msgspec.structs import replace

from tests.support.rigs.routing import Mesh

_SERVICE = "shop/reviews"


def announce(mesh: Mesh, name: str, **fields: object) -> None:
    """Let a peer announce `reviews` with these *fields*."""
    peer = mesh.peers[name]
    peer.exports[_SERVICE] = replace(peer.exports[_SERVICE], **fields)
    mesh.east.pull(name, peer)


def protect(mesh: Mesh, name: str, **fields: object) -> None:
    """The same for fields of its `Protection`."""
    announce(mesh, name, protection=replace(mesh.peers[name].exports[_SERVICE].protection, **fields))


def announce_pod(mesh: Mesh, name: str, uid: str, **fields: object) -> None:
    """The same for one endpoint of a peer on our network."""
    peer = mesh.peers[name]
    for exports in (peer.flat_exports, peer.segment_flat_exports):
        exports[uid] = replace(exports[uid], **fields)
    mesh.east.pull(name, peer)
