"""Lets ztunnels keep resources that may belong to a peer, until that peer has synced (decision D13)."""

from collections.abc import Callable, Collection, Iterable

import structlog

from peerd.derive.combined.given_names import GivenNames
from peerd.model.keys import ALLOW_TAKEOVER
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import ADDRESS
from peerd.xds.core.rules import Withheld

log = structlog.get_logger("peerd.withholding")


class Withholding(Withheld):
    """The `withheld` rules for the resources of ztunnels (peerd/xds/core/rules.py).

    After a restart a peer may not have synced yet. Until it syncs or expires, ztunnels keep the resources
    that this peer may own: services of a global domain, and workloads of other clusters. If peerd has no
    stored imports from that peer, ztunnels also keep the names that the peer may have taken over. In that
    case peerd also withholds updates that remove endpoints or identities from a service. It sends such an
    update only if the service's definition in this cluster changes.

    Args:
        cluster: the id of this cluster. No workload of a peer has this cluster id.
        domain: the domain of this cluster. A peer can serve a name that ends in `svc.<domain>` only through a
            takeover.
        global_domains: returns the domains that this cluster and its peers use for global services.
        unsynced: returns the Gateways of peers that have neither synced nor expired.
        unknown: returns the unsynced Gateways without stored imports.
        present: says whether the store has a resource with a given name.
        given: the state of derivation, with the objects of this cluster.
    """

    def __init__(
        self,
        cluster: str,
        domain: str,
        *,
        global_domains: Callable[[], Collection[str]],
        unsynced: Callable[[], Collection[ObjectKey]],
        unknown: Callable[[], Collection[ObjectKey]],
        present: Callable[[str], bool],
        given: GivenNames,
    ) -> None:
        self._own = f"{cluster}/"
        self._local = f".svc.{domain}"
        self._global_domains = global_domains
        self._unsynced = unsynced
        self._unknown = unknown
        self._present = present
        self._given = given

    def active(self) -> bool:
        return bool(self._unsynced())

    def __call__(self, type_url: str, name: str) -> bool:
        """Return whether changes of *name* are now withheld from a client that has another version."""
        if type_url != ADDRESS or not self._unsynced():
            return False
        if name.count("/") != 1:  # a workload; a service is called `<namespace>/<hostname>`
            return not name.startswith(self._own) and not self._present(name)
        if self._may_be_global(name):
            return bool(self._unknown()) if self._present(name) else True
        if not name.endswith(self._local) or not self._unknown():
            return False
        return not self._present(name) or self._shared(name)

    def definition(self, _type_url: str, name: str) -> object:
        """Return the definition of a service, based only on this cluster's objects and not on peers."""
        services = self._given.global_services
        known = services.names.values.get(name)  # a per-Pod name is more than the first part of its host
        return services.scoped.values.get(_key(name) if known is None else f"{known.namespace}/{known.name}")

    def lingers(self, type_url: str, name: str) -> bool:
        """Return whether a removed service may still exist at a silent peer.

        A remote workload never lingers: it is removed only when its own peer removes it, or when that peer's
        Gateway is deleted.
        """
        return name.count("/") == 1 and self(type_url, name)

    def _may_be_global(self, name: str) -> bool:
        """Without stored imports, we do not know a peer's domain. Then any non-local domain may be global."""
        if name.endswith(tuple(f".{domain}" for domain in self._global_domains())):
            return True
        namespace, _, host = name.partition("/")
        # `<name>.<namespace>.<some domain>`, where the name of a Pod has three parts.
        of_its_namespace = namespace in host.split(".")[1:4]
        return of_its_namespace and not name.endswith(self._local) and bool(self._unknown())

    def _shared(self, name: str) -> bool:
        """Return whether a peer without stored imports may also serve an ordinary name (decision D23)."""
        if name not in self._given.hostnames.table.values:
            return True  # no local object has this name, so the name must come from a takeover
        scoped = self._given.global_services.scoped.values.get(_key(name))
        if scoped is not None and (scoped.reach.takeover or scoped.reach.opted_out):
            return scoped.reach.takeover
        gateways = self._given.gateways.remote.values
        return any(
            gateway is not None and ALLOW_TAKEOVER.read(gateway.metadata)
            for gateway in (gateways.get(str(key)) for key in self._unknown())
        )


class AwaitedPeers:
    """Tracks which peers must sync before peerd stops withholding names. The log and metrics show them."""

    def __init__(self) -> None:
        self.peers: tuple[str, ...] = ()

    def update(self, names: int, gateways: Iterable[ObjectKey]) -> None:
        """*names* is the number of withheld names. *gateways* are the Gateways of the silent peers."""
        previous, self.peers = self.peers, tuple(sorted(map(str, gateways))) if names else ()
        if self.peers == previous:
            return
        if self.peers:
            log.warning("names_withheld", names=names, peers=self.peers)
        else:
            log.info("names_withheld_no_more", waited_for=previous)


def _key(name: str) -> str:
    """Convert a Service's `<namespace>/<hostname>` to its `<namespace>/<name>`."""
    namespace, _, host = name.partition("/")
    return f"{namespace}/{host.partition('.')[0]}"
