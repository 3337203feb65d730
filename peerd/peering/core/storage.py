"""The interface for storing imports so that they survive restarts. peering/persistence.py implements it."""

from peerd.model.federation import GatewayHistory
from peerd.model.kube.meta import ObjectKey
from peerd.model.record import Record


class StoredResource(Record, frozen=True):
    """A resource as the peer sent it. `peer` is the key of the peer's Gateway."""

    peer: ObjectKey
    type_url: str
    name: str
    version: str
    payload: bytes


class Origin(Record, frozen=True):
    """The certificate of the control plane that sent a peer's imports: its SPIFFE id and its issuer's key."""

    identity: str
    issuer: str


class StoredPeer(Record, frozen=True):
    """All stored data of one peer. `complete` is true once a full sync has been stored to its end."""

    peer: ObjectKey
    last_heartbeat: float
    resources: tuple[StoredResource, ...] = ()
    complete: bool = False
    history: GatewayHistory = GatewayHistory()
    origin: Origin | None = None  # stored imports may have none


class ImportStorage:
    """This base class stores nothing; subclasses fill its empty methods. `peer` is the key of a Gateway."""

    def put(self, resource: StoredResource, *, replaces: bool) -> None:
        """Store a resource; *replaces* says whether an older version is stored."""

    def delete(self, peer: ObjectKey, type_url: str, name: str) -> None:
        """Delete a stored resource."""

    def set_heartbeat(self, peer: ObjectKey, at: float) -> None:
        """Store the time of the last heartbeat, in wall-clock seconds."""

    def set_complete(self, peer: ObjectKey, *, complete: bool) -> None:
        """Record whether the stored copy of the peer's exports is complete. It need not be up to date."""

    def set_history(self, peer: ObjectKey, history: GatewayHistory) -> None:
        """Store the address history of the peer's gateway."""

    def set_origin(self, peer: ObjectKey, origin: Origin) -> None:
        """Store who sent the imports."""

    def forget(self, peer: ObjectKey, resources: int) -> None:
        """Delete a peer and all its resources. *resources* is their number."""

    def put_all(self, stored: StoredPeer) -> None:
        """Store a peer of which nothing is stored yet."""
        if stored.origin is not None:
            self.set_origin(stored.peer, stored.origin)
        for resource in stored.resources:
            self.put(resource, replaces=False)
        self.set_history(stored.peer, stored.history)
        self.set_heartbeat(stored.peer, stored.last_heartbeat)
        self.set_complete(stored.peer, complete=stored.complete)
