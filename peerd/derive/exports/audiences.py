"""Turns lists of cluster ids into the CAs that sign for those clusters.

A cluster can claim any id, and under a common root its CA can sign any trust domain. So only an operator can
say which CA belongs to an id: by pinning a link, or in an annotation. If that is not known, or does not
tell the cluster from one that is not listed, the cluster is left out.
"""

from collections.abc import Iterable

import msgspec

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY, MeshFacts
from peerd.derive.names.per_pod_names import is_whole_export
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed, some_of
from peerd.model.audience import Audience, ClusterList, KnownCluster
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import RemotePeer
from peerd.model.keys import EXPORT_TO, IMPORTERS, LINKED_FROM, SIDECAR_PORT
from peerd.model.problems.exports import ExportProblem
from peerd.model.problems.keys import KeyProblem
from peerd.model.record import Record


class _Peer(Record, frozen=True):
    """What a link, or an entry of `importers` or `linked-from`, says about a cluster."""

    name: str  # its id; if the link does not say that, the link's key
    issuers: tuple[str, ...]
    is_vouched: bool = True  # False if only other clusters say that the CA belongs to the id
    network: str = ""


class _Peers(Record, frozen=True):
    """All peers, indexed so that checking a list reads only the clusters in that list."""

    vouched: dict[str, set[str]]  # the issuers of each name
    holders: dict[str, set[str]]  # the names of each issuer, vouched for or not
    unpinned: frozenset[str]
    flat: frozenset[str]  # the clusters on our network
    importers: frozenset[str] | None
    own_issuer: str  # as in Audience


class _Choice(Record, frozen=True):
    """The clusters of a list, and its problems. Their `object` and `field` are empty."""

    audience: Audience
    problems: tuple[Diagnostic, ...]


class Audiences:
    """`importers` has a record under `ONLY` while the operator lists the clusters that may import.

    Without a list, only linked clusters may (linked_clusters.py). That changes nothing in derivation.
    """

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._settings = given.settings
        self._mesh = given.mesh
        self._namespaces = given.inputs.namespaces
        self._views = given.inputs.views
        self._own_issuer = given.inputs.own_issuer
        self._renewed = given.inputs.renewed
        self._sidecar_port = given.info.sidecar_port
        self._listed = engine.derive("list of importers", given.mesh.facts, self._list_of_importers)
        links = engine.derive("issuers of links", given.peers.table, self._link, joined=(given.inputs.views,))
        self._links = engine.index("all issuers of links", links, lambda _key, _link: (ONLY,))
        self._peers = engine.memo("issuers of all peers", self._all_peers)
        self._choices = engine.memo("chosen clusters", self._choose)
        self.importers = engine.derive("importers", self._listed, self._importers)
        self.restricted = engine.filter(
            "services for chosen clusters", (given.global_services.scoped,), _is_restricted
        )
        self.diagnostics = (
            engine.derive_many("export-to diagnostics", self.restricted, self._check_service),
            engine.derive_many("importers diagnostics", self._listed, self._check_importers),
        )

    def of(self, ctx: Context, scoped: ScopedService) -> Audience | None:
        """Return who gets a service. Every name of the service has this audience."""
        if scoped.export_to is None or scoped.export_to.names is None:
            return None
        return ctx.ask(self._choices, scoped.export_to.names).audience

    def among(self, ctx: Context, clusters: set[str]) -> Audience:
        """Return those of *clusters* that may call us, and that the gateway can tell from all others."""
        return ctx.ask(self._choices, tuple(sorted(clusters))).audience

    def issuers_of_peers(self, ctx: Context) -> tuple[str, ...] | None:
        """Return the CAs of all peers, or None if a peer's is not known or is ours."""
        peers = ctx.ask(self._peers, ONLY)
        own = ctx.get(self._own_issuer, ONLY)
        return None if peers.unpinned or own in peers.holders else tuple(sorted(peers.holders))

    def allows_sidecar_port(self, ctx: Context, scoped: ScopedService) -> bool:
        """Return whether a service may be offered on the gateway's port for sidecars.

        The gateway sees no certificate on that port, so it cannot keep any cluster out.
        """
        audience = self.of(ctx, scoped) or ctx.get(self.importers, ONLY)
        return audience is None or audience.open_to_sidecars

    def _keeps_sidecar_port_open(self, ctx: Context) -> bool:
        return SIDECAR_PORT.read(ctx.get(self._namespaces, self._settings.system_namespace)) == "open"

    def _list_of_importers(self, ctx: Context, _key: str, _mesh: MeshFacts) -> ClusterList | None:
        return IMPORTERS.read(ctx.get(self._namespaces, self._settings.system_namespace))

    def _importers(self, ctx: Context, _key: str, listed: ClusterList) -> Audience | None:
        if listed.names is None:
            return None
        audience = ctx.ask(self._choices, listed.names).audience
        return msgspec.structs.replace(audience, open_to_sidecars=self._keeps_sidecar_port_open(ctx))

    def _link(self, ctx: Context, key: str, remote: RemotePeer) -> _Peer | None:
        # A peer can say that it is this cluster. Its pin must count all the same.
        if remote.pending or (remote.self_peer and not remote.issuer):
            return None
        view = ctx.same(self._views)
        network = remote.network or ("" if view is None or view.info is None else view.info.network)
        is_vouched = bool(remote.cluster) and not remote.automatic
        return _Peer(remote.cluster or f"the peer of Gateway {key}", remote.issuers, is_vouched, network)

    def _all_peers(self, ctx: Context, _key: str) -> _Peers:
        listed, network = ctx.get(self._listed, ONLY), self._mesh.of(ctx).network
        one_way = LINKED_FROM.read(ctx.get(self._namespaces, self._settings.system_namespace)) or ()
        pins = (*(() if listed is None else listed.pins), *one_way)
        pinned = (_Peer(pin.cluster, ctx.get(self._renewed, pin) or (pin.issuer,)) for pin in pins)
        every = [
            each for each in (*ctx.find(self._links, ONLY), *pinned) if each.name != self._settings.cluster_id
        ]
        vouched: dict[str, set[str]] = {peer.name: set() for peer in every}
        holders: dict[str, set[str]] = {}
        for peer in every:
            for issuer in peer.issuers:
                holders.setdefault(issuer, set()).add(peer.name)
            if peer.is_vouched:
                vouched[peer.name].update(peer.issuers)
        unpinned = frozenset(vouched).difference(*holders.values())
        own = ctx.get(self._own_issuer, ONLY) or ""
        return _Peers(
            vouched=vouched,
            holders=holders,
            unpinned=unpinned,
            flat=frozenset(peer.name for peer in every if network and peer.network == network),
            importers=None if listed is None or listed.names is None else frozenset(listed.names),
            own_issuer="" if unpinned or own in holders else own,
        )

    def _choose(self, ctx: Context, names: tuple[str, ...]) -> _Choice:
        peers = ctx.ask(self._peers, ONLY)
        listed = frozenset(names) - {self._settings.cluster_id}
        wanted = listed if peers.importers is None else listed & peers.importers
        known = [KnownCluster(name, issuer) for name in wanted for issuer in peers.vouched.get(name, ())]
        twins = {each: others for each in known if (others := peers.holders[each.issuer] - wanted)}
        chosen = tuple(sorted(each for each in known if each not in twins))
        concerned = {
            ExportProblem.ClusterNotImporter: listed - wanted,
            ExportProblem.ClusterNotLinked: wanted.difference(peers.vouched),
            ExportProblem.ClusterNotPinned: {name for name in wanted if peers.vouched.get(name) == set()},
            ExportProblem.UnpinnedMayCall: peers.unpinned - wanted if chosen else set(),
            ExportProblem.SameNetworkMayCall: peers.flat.difference(each.cluster for each in chosen),
        }
        problems = [_about(some, kind("", "", some_of(some))) for kind, some in concerned.items() if some]
        if twins:
            pairs = some_of({f"{each.cluster} (like {min(others)})" for each, others in twins.items()})
            problems.append(_about({e.cluster for e in twins}, ExportProblem.ClusterSharesCa("", "", pairs)))
        return _Choice(Audience(chosen, peers.own_issuer), tuple(problems))

    def _check_service(self, ctx: Context, key: str, scoped: ScopedService) -> dict[str, Diagnostic]:
        listed, where = scoped.export_to, f"{scoped.info.source}/{key}"
        if listed is None or listed.names is None:
            return {}
        if listed.mistake is None:
            field, problems = EXPORT_TO.field, ctx.ask(self._choices, listed.names).problems
        elif listed.object == where:
            return {}  # `find_typos` reports it
        else:
            field, problems = (
                listed.mistake.field,
                (KeyProblem.UnreadableRestriction(where, *listed.mistake),),
            )
        return _placed(problems, where, field if listed.object == where else f"{field} of {listed.object}")

    def _check_importers(self, ctx: Context, _key: str, listed: ClusterList) -> dict[str, Diagnostic]:
        if listed.names is None:
            return {}
        problems = ctx.ask(self._choices, listed.names).problems
        if ctx.get(self._sidecar_port, ONLY):
            is_open = self._keeps_sidecar_port_open(ctx)
            problem = ExportProblem.SidecarPortAdmitsAll if is_open else ExportProblem.SidecarPortClosed
            problems = (*problems, problem("", ""))
        return _placed(problems, f"Namespace/{self._settings.system_namespace}", IMPORTERS.field)


def _is_restricted(scoped: ScopedService) -> bool:
    return scoped.export_to is not None and is_whole_export(scoped)


def _placed(problems: Iterable[Diagnostic], where: str, field: str) -> dict[str, Diagnostic]:
    return keyed((msgspec.structs.replace(each, object=where, field=field) for each in problems), "audience")


def _about(clusters: Iterable[str], problem: Diagnostic) -> Diagnostic:
    """Return *problem* with the clusters that it leaves out.

    A warning may concern all peers, so only an error lists the clusters, which it leaves out.
    """
    left_out = sorted(clusters) if problem.severity is Level.ERROR else ()
    return msgspec.structs.replace(problem, clusters=tuple(left_out))
