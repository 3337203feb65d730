"""A cluster that joins or leaves, and the steps of a plan."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from peerd.kube.resources import DEPLOYMENT, SECRET, Resource
from peerd.model.mirror_secret import MIRRORS_LABEL
from peerd.model.record import Record
from peerd.operate.apply import owner_of
from peerd.operate.clusters import Cluster
from peerd.operate.errors import NotDoneError
from peerd.operate.install.running_istio import Ca, Istio, read_ca, read_istio
from peerd.operate.install.tools import Tools
from peerd.operate.join.journal import Journal, Part, Peer, journal_version, read_journal, write_journal
from peerd.operate.trees import Tree, label

PROXY_CONFIG = Resource("networking.istio.io", "v1beta1", "proxyconfigs", "ProxyConfig")
NO_EFFECT = "no effect"
PEERDS = "app.kubernetes.io/name=peerd"
_REMOTE_SECRETS = "istio/multiCluster=true"
_LOOK_SECONDS = 1.0


class Options(Record, frozen=True):
    """The command line. `names` and `keep_secrets` name clusters by their contexts."""

    say: Callable[[str], None]
    kubeconfig: str = ""
    patience: float = 600.0
    restart: bool = True
    force: bool = False
    image: str = ""
    values: dict[str, Any] | None = None
    names: dict[str, str] = {}
    set_flags: bool = False
    keep_secrets: tuple[str, ...] = ()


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

    def __str__(self) -> str:
        return self.cluster.context

    @property
    def name(self) -> str:
        """The name by which other peerds know this cluster. Istio may use another one."""
        return self.journal.name

    @property
    def tools(self) -> Tools:
        return Tools(self.options.kubeconfig, self.cluster.context)

    @property
    def proxy_config(self) -> Tree | None:
        """Istiod uses only the oldest one."""
        return next(iter(self.proxy_configs), None)

    @property
    def remote_clusters(self) -> set[str]:
        return {name for tree in self.remote_secrets for name in tree.get("data", ())}

    def peer(self, other: "Site") -> Peer:
        return self.journal.peers.setdefault(other.name, Peer())

    async def note(self, *stale: Part) -> None:
        """Store the journal. The next change needs a restart of the parts *stale*."""
        if stale:
            self.journal.stale.update(stale)
            self.journal.changed_at = datetime.now(UTC).isoformat()
        self.journal_version = await write_journal(
            self.cluster, self.istio.namespace, self.journal, self.journal_version
        )

    async def until(self, obstacle: Callable[[], Awaitable[str]]) -> None:
        """Wait until *obstacle* returns "". Raises NotDoneError with its last text."""
        end = asyncio.get_running_loop().time() + self.options.patience
        while text := await obstacle():
            if asyncio.get_running_loop().time() >= end:
                raise NotDoneError(f"{self.cluster}: {text}")
            await asyncio.sleep(_LOOK_SECONDS)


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


def manager_of(tree: Tree) -> str:
    """Return the tool or controller that writes an object, or "" if that is done by hand."""
    for each in tree["metadata"].get("ownerReferences") or ():
        return f"{each['kind']} {each['name']}"
    if label(tree, "operator.istio.io/version"):  # its objects also have Helm's label
        return "istioctl"
    return str(owner_of(tree) or "")


class Step(Record, frozen=True):
    """One change, and its `effect` on running calls. Running it twice does no harm.

    Further lines of the `title` are details for the plan.
    """

    site: Site
    title: str
    effect: str
    run: Callable[[], Awaitable[None]]
    stale: tuple[Part, ...] = ()
    """The parts that must restart afterwards."""


@dataclass
class Plan:
    """The steps may run only if there are no `problems`."""

    steps: list[Step] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    new_roots: set[str] = field(default_factory=set)

    def add(
        self, site: Site, title: str, effect: str, run: Callable[[], Awaitable[None]], *stale: Part
    ) -> None:
        self.steps.append(Step(site, title, effect, run, stale))

    def refuse(self, site: Site, problem: str) -> None:
        self.problems.append(f"{site.cluster}: {problem}")

    def stale(self, site: Site) -> set[Part]:
        return site.journal.stale.union(*(step.stale for step in self.steps if step.site is site))

    async def carry_out(self) -> None:
        for site in dict.fromkeys(step.site for step in self.steps):
            if site.journal_version:  # an outdated plan fails here, before its first change
                await site.note()
        for number, step in enumerate(self.steps, 1):
            step.site.options.say(f"[{number}/{len(self.steps)}] {step.site}: {step.title.splitlines()[0]}")
            if step.stale:
                await step.site.note(*step.stale)
            await step.run()
