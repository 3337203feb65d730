"""A cluster that joins or leaves, and the plan for all of them."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from cryptography import x509

from peerd.kube.resources import DEPLOYMENT, SECRET, Resource
from peerd.model.istio_faults import DEAF_AFTER_REMOVAL
from peerd.model.mirror_secret import MIRRORS_LABEL
from peerd.model.record import Record
from peerd.operate.apply import owner_of
from peerd.operate.card import Card
from peerd.operate.clusters import Cluster, access_options
from peerd.operate.control_plane import PEERDS
from peerd.operate.errors import NOT_ASKED
from peerd.operate.install.running_istio import Ca, Istio, read_ca, read_istio
from peerd.operate.join.journal import Journal, Part, Peer, journal_version, read_journal, write_journal
from peerd.operate.plan.executor import carry_out
from peerd.operate.plan.steps import Action, Later, Step, alike
from peerd.operate.plan.tools import Tools
from peerd.operate.trees import Tree, label

PROXY_CONFIG = Resource("networking.istio.io", "v1beta1", "proxyconfigs", "ProxyConfig")
NO_EFFECT = "no effect"
_REMOTE_SECRETS = "istio/multiCluster=true"


class Options(Record, frozen=True):
    """The command line. `names`, `node_ports` and `keep_secrets` name clusters by their contexts."""

    say: Callable[[str], None]
    kubeconfig: str = ""
    patience: float = 600.0
    restart: bool = True
    force: bool = False
    image: str = ""
    image_is_stand_in: bool = False
    """Whether `image` is another program's, which only lets a dry run try the Pods."""
    values: dict[str, Any] | None = None
    names: dict[str, str] = {}
    set_flags: bool | None = None
    """Whether the plan may change istiod's flags. None is a yes that the user has not written."""
    internal: bool | None = None
    local_hop: bool | None = None
    global_names: str | None = None
    node_ports: dict[str, bool] = {}
    keep_secrets: tuple[str, ...] = ()
    approved: frozenset[str] = frozenset()
    """The keys of --approve-root."""
    replace: tuple[str, ...] = ()
    """The clusters that may take over the links to their names."""
    link_joined: bool | None = None
    """Whether to link clusters that have both joined before. None: only if nothing else is to do."""
    downgrade: bool = False
    widen_access: bool = False
    asks: bool = False
    """Whether a person will read the plan and confirm it."""


@dataclass(eq=False)
class Site:
    """A cluster as the command found it. Only the journal and the remote secrets follow the changes."""

    cluster: Cluster
    options: Options
    istio: Istio
    ca: Ca | None
    """None if istiod does not sign."""
    journal_version: str
    """Empty while the cluster has no journal."""
    journal: Journal
    peerd: Tree | None
    proxy_configs: list[Tree]
    """Those for the whole mesh, the oldest first."""
    remote_secrets: list[Tree]
    """Those with credentials of other clusters, so not that of peerd's mirrors."""
    gateway_family: str = ""
    """The IP family of its gateway, if the other clusters need another one than the default."""

    def __str__(self) -> str:
        return self.cluster.context

    @property
    def name(self) -> str:
        """The name by which other peerds know this cluster. Istio may use another one."""
        return self.journal.name

    @property
    def is_new(self) -> bool:
        """Whether nobody has begun to install peerd."""
        return not (self.peerd or self.journal.image)

    @property
    def has_foreign_peerd(self) -> bool:
        return bool(self.peerd and not self.journal.image)

    @property
    def tools(self) -> Tools:
        return Tools(self.options.kubeconfig, self.cluster.context)

    @property
    def access(self) -> tuple[str, ...]:
        """The options with which a suggested command reaches this cluster."""
        return access_options(self.options.kubeconfig, self.cluster)

    @property
    def proxy_config(self) -> Tree | None:
        """Istiod uses only the oldest one."""
        return next(iter(self.proxy_configs), None)

    @property
    def remote_clusters(self) -> set[str]:
        return {name for tree in self.remote_secrets for name in tree.get("data", ())}

    @property
    def revision(self) -> str:
        """That of peerd, which is part of its objects' names. It stays when istiod gets another one."""
        return revision_of(self.peerd) if self.peerd else self.istio.revision

    @property
    def network(self) -> str:
        return self.journal.network

    @property
    def gateway_namespace(self) -> str:
        return self.istio.namespace

    @property
    def restarts_after_removal(self) -> bool:
        """Whether an istiod misses changes once it has lost a remote secret's cluster, or a mirror's id."""
        return DEAF_AFTER_REMOVAL.affects_any(self.istio.versions)

    def peer(self, other: Other) -> Peer:
        return self.journal.peers.setdefault(other.name, Peer())

    def note(self, peer: Peer | None = None, **fields: object) -> Later:
        """Return the action that sets *fields* of the journal, or of a *peer* in it, and stores it."""

        async def work() -> None:
            for name, value in fields.items():
                setattr(peer or self.journal, name, value)
            await self.store()

        return Later(work)

    async def store(self) -> None:
        self.journal_version = await write_journal(
            self.cluster, self.istio.namespace, self.journal, self.journal_version
        )


@dataclass(eq=False)
class CardPeer:
    """A cluster to which the command has no access."""

    card: Card
    roots: tuple[x509.Certificate, ...]
    """Its own ones, without those that it merely trusts."""
    known_to: set[Site] = field(default_factory=set)
    """The clusters whose journal had the UID of this card before."""

    def __str__(self) -> str:
        return self.name

    @property
    def name(self) -> str:
        return self.card.cluster

    @property
    def network(self) -> str:
        return self.card.network

    @property
    def gateway_namespace(self) -> str:
        return self.card.gateway.namespace

    def may_replace(self, site: Site) -> bool:
        """Whether the card may change what *site* knows of its cluster. A UID alone can be copied."""
        return self.name in site.options.replace or (site.options.asks and site in self.known_to)


Other = Site | CardPeer


async def read_site(cluster: Cluster, options: Options) -> Site:
    istio, client = await read_istio(cluster), cluster.client
    peerds = await client.list(DEPLOYMENT, istio.namespace, labels=PEERDS)
    configs = await client.list(PROXY_CONFIG, istio.root_namespace)
    configs.sort(key=lambda tree: str(tree["metadata"]["creationTimestamp"]))
    secrets = await client.list(SECRET, istio.namespace, labels=_REMOTE_SECRETS)
    return Site(
        cluster=cluster,
        options=options,
        istio=istio,
        ca=None if istio.ca_address else await read_ca(cluster, istio.namespace),
        journal_version=await journal_version(cluster, istio.namespace),  # first, so it is never the newer
        journal=await read_journal(cluster, istio.namespace),
        peerd=next(iter(peerds), None),
        proxy_configs=[tree for tree in configs if not tree.get("spec", {}).get("selector")],
        remote_secrets=[tree for tree in secrets if not label(tree, MIRRORS_LABEL)],
    )


def revision_of(peerd: Tree) -> str:
    return str(peerd["metadata"]["name"]).partition("-")[2]


def manager_of(tree: Tree) -> str:
    """Return the tool or controller that writes an object, or "" if that is done by hand."""
    for each in tree["metadata"].get("ownerReferences") or ():
        return f"{each['kind']} {each['name']}"
    if label(tree, "operator.istio.io/version"):  # its objects also have Helm's label
        return "istioctl"
    return str(owner_of(tree) or "")


def keeps_changes(tree: Tree) -> bool:
    """Return whether a change by hand stays in an object until its next upgrade."""
    return manager_of(tree).partition(" ")[0] in {"", "Helm", "istioctl"}


@dataclass
class Plan:
    """The steps may run only if there are no `problems`."""

    steps: list[Step] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    leftovers: list[str] = field(default_factory=list)
    """What `leave` should remove and cannot. It does the rest, and then fails."""
    chores: list[str] = field(default_factory=list)
    """What the operator must do after the steps."""
    next: list[str] = field(default_factory=list)
    """The last lines of a run that has succeeded."""
    new_roots: set[str] = field(default_factory=set)
    made_at: str = field(default_factory=lambda: datetime.now(UTC).isoformat())
    changed: dict[Site, set[Part]] = field(default_factory=dict)
    """The clusters that have steps, with the parts that must restart after those."""

    def add(
        self, site: Site, title: str, effect: str, *actions: Action, stale: tuple[Part, ...] = ()
    ) -> None:
        """Add a step, after which the parts *stale* must restart. Running it twice must do no harm."""

        async def note() -> list[Action]:
            return [site.note(stale=site.journal.stale.union(stale), changed_at=self.made_at)]

        self.changed.setdefault(site, set()).update(stale)
        self.steps.append(Step(title, (Later(note), *actions) if stale else actions, str(site), effect))

    def refuse(self, site: Site, problem: str) -> None:
        self.problems.append(f"{site.cluster}: {problem}")

    def stale(self, site: Site) -> set[Part]:
        return site.journal.stale.union(self.changed.get(site, ()))

    def changed_at(self, site: Site) -> str:
        """Return the time of the last change that needs a restart."""
        return self.made_at if self.changed.get(site) else site.journal.changed_at

    async def carry_out(self, options: Options) -> None:
        for site in self.changed:
            if site.journal_version:  # an outdated plan fails here, before its first change
                await site.store()
        groups = alike(self.steps)
        for number, group in enumerate(groups, 1):
            for step in group:
                options.say(f"[{number}/{len(groups)}] {step.context}: {step.title.splitlines()[0]}")
                await carry_out(step, options.say, options.patience, refused=NOT_ASKED)
