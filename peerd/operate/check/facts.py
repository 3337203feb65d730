"""Everything that the checks know about clusters: the raw answers of the API server and of peerd."""

import re
import shlex
from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, cast

from msgspec.structs import replace

from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.gateway import east_west_classes
from peerd.model.mode import RunMode
from peerd.model.record import Record
from peerd.operate.apply import owner_of
from peerd.operate.clusters import peerd_command
from peerd.operate.links import Link, find_links
from peerd.operate.namespaces import OPTION
from peerd.operate.overview import BASICS, OVERVIEW, Basics, Overview
from peerd.operate.pages import (
    DIAGNOSTICS,
    PEERS,
    PROBE,
    Dial,
    Dials,
    Names,
    OtherVersionError,
    Page,
    PeerRow,
)
from peerd.operate.trees import Tree, annotation, argument, label

_LEASE = re.compile(r"peerd(-(?!certificate-lifetime).+)?")
"""The name of the writer's Lease, which may end in a revision. peerd has one other Lease."""

AFFECTED_NAMES = Page("affected names", Names)
"""The answer to `/debug/names?affected=true`."""


class UnknownError(Exception):
    """A check needs something that could not be read. The message says what is missing, and why."""


class ReplicaFacts(Record, frozen=True, gc=True, dict=True):
    """One peerd, and its debug pages by name. `problems` has the error of each unreadable page.

    `probes` are the answers of `/debug/probe`, by Gateway. All stay JSON, for the bug report.
    """

    namespace: str
    name: str
    pages: dict[str, Any] = {}
    problems: dict[str, str] = {}
    probes: dict[str, Tree] = {}

    def page[T](self, page: Page[T]) -> T | None:
        """Return the records of *page*, or None if it was not read; raises UnknownError."""
        if page not in self._decoded:
            self._decoded[page] = _decoded(page, self.pages.get(page.name))
        return cast("T | None", self._decoded[page])

    @cached_property
    def _decoded(self) -> dict[Page[Any], Any]:
        return {}  # some checks ask for a page once for each Service

    def probe(self, link: Link) -> Dials | None:
        """Return the test connections over *link*, or None if it was not dialled; raises UnknownError."""
        return _decoded(PROBE, self.probes.get(link.key))

    def dials(self, link: Link, plane: str) -> tuple[Dial, ...]:
        """Return those of them that went to one *plane*."""
        probe = self.probe(link)
        return () if probe is None else probe.to(plane) or ()


def _decoded[T](page: Page[T], content: object) -> T | None:
    try:
        return None if content is None else page.decode(content)
    except OtherVersionError as error:
        raise UnknownError(str(error)) from error


class ClusterFacts(Record, frozen=True, gc=True, dict=True):
    """One cluster at the moment `now` (Unix seconds).

    `objects` has the result of each query in `gather.QUERIES` that succeeded.
    `ignored` has the objects that were left out of `objects`, because a tenant may have written them.
    `unknown` has the error of each query that failed.
    `problem` says why the cluster could not be reached; then nothing else is known.
    """

    context: str
    now: float
    objects: dict[str, tuple[Tree, ...]] = {}
    unknown: dict[str, str] = {}
    replicas: tuple[ReplicaFacts, ...] = ()
    problem: str = ""
    ignored: dict[str, tuple[Tree, ...]] = {}
    remote_secrets: tuple[str, ...] = ()  # `<namespace>/<name>` of those that an istiod says it reads
    gateway_owners: dict[str, str] = {}  # the checked clusters, by the addresses of their gateways

    def items(self, name: str) -> tuple[Tree, ...]:
        """Return the objects of the query *name*; raises UnknownError if they were not read."""
        if name in self.objects:
            return self.objects[name]
        raise UnknownError(self.unknown.get(name, f"{name} were not read"))

    def elsewhere(self, name: str) -> str:
        """If objects of the query *name* were ignored, return a hint to append to a message."""
        namespaces = sorted({tree["metadata"]["namespace"] for tree in self.ignored.get(name, ())})
        if not namespaces:
            return ""
        return f"; if the one in {' or '.join(namespaces[:3])} is yours, add its namespace to {OPTION}"

    def pages[T](self, page: Page[T]) -> list[T]:
        """Return *page* of each replica that has it; raises UnknownError."""
        return [content for replica in self.replicas if (content := replica.page(page)) is not None]

    def page[T](self, page: Page[T]) -> T:
        """Return *page* of the first replica that has it; raises UnknownError."""
        for replica in self.replicas:
            if (content := replica.page(page)) is not None:
                return content
        if self.replicas:
            raise UnknownError(f"peerd's page {page.name} could not be read")
        raise UnknownError(self.unknown.get("peerd", "no peerd could be reached"))

    @property
    def basics(self) -> Basics:
        """What peerd says about itself in any mode; raises UnknownError."""
        return self.page(BASICS)

    @property
    def overview(self) -> Overview:
        """All that peerd says about itself; raises UnknownError."""
        return self.page(OVERVIEW)

    @cached_property
    def diagnostics(self) -> list[Diagnostic]:
        """The problems that any replica reports."""
        return sorted({problem for page in self.pages(DIAGNOSTICS) for problem in page})

    def trusts(self, other: ClusterFacts) -> bool | None:
        """Whether this cluster accepts the root of *other* for its trust domain; None if that is unknown."""
        try:
            root = other.overview.certificates.root
            return root in self.overview.trusted_roots(other.basics.trust_domain) if root else None
        except UnknownError:
            return None

    @property
    def name(self) -> str:
        try:
            return self.basics.cluster
        except UnknownError:
            return self.option("--cluster-id") or self.context

    @property
    def mode(self) -> RunMode:
        """The mode that peerd says, or else the one in its arguments, or else the default mode."""
        try:
            return self.overview.mode
        except UnknownError:
            return next((mode for mode in RunMode if mode == self.option("--mode")), RunMode.STANDALONE)

    @property
    def has_global_names(self) -> bool:
        """Whether peerd has global names on. One that does not say has them."""
        try:
            return self.overview.global_names
        except UnknownError:
            return self.option("--global-names") != "off"

    @property
    def has_only_asked_names(self) -> bool:
        """Whether peerd runs with `--global-names asked`."""
        try:
            return self.overview.only_asked_names
        except UnknownError:
            return self.option("--global-names") == "asked"

    def option(self, name: str) -> str:
        """Return the value of an option of `peerd serve`, or "". Reading it needs no port-forward."""
        trees = (*self.objects.get("peerd deployments", ()), *self.objects.get("peerd pods", ()))
        return next(filter(None, (argument(tree, name) for tree in trees)), "")

    @property
    def lease(self) -> Tree | None:
        """The Lease of the replica that writes, or None. Of several revisions, the latest renewal counts."""
        leases = (
            each for each in self.objects.get("leases", ()) if _LEASE.fullmatch(each["metadata"]["name"])
        )
        return max(leases, key=lambda tree: tree["spec"].get("renewTime") or "", default=None)

    @property
    def links(self) -> tuple[Link, ...]:
        """The Gateways that lead to other clusters; raises UnknownError."""
        rows: dict[str, dict[str, PeerRow]] = {}
        for replica in self.replicas:
            for row in replica.page(PEERS) or ():
                rows.setdefault(row.gateway, {})[replica.name] = row
        return find_links(self.items("gateways"), rows, self.gateway_owners)

    @property
    def gateways(self) -> tuple[Tree, ...]:
        """The cluster's own east-west gateways; raises UnknownError."""
        classes = east_west_classes(self.mode)
        return tuple(tree for tree in self.items("gateways") if tree["spec"]["gatewayClassName"] in classes)

    @property
    def system_namespaces(self) -> tuple[str, ...]:
        """The namespaces in which control planes run. Usually there is only one."""
        names = [replica.namespace for replica in self.replicas]
        for name in ("peerd pods", "peerd deployments"):
            names += [tree["metadata"]["namespace"] for tree in self.objects.get(name, ())]
        return tuple(dict.fromkeys(names)) or ("istio-system",)

    @property
    def awaits_join(self) -> bool:
        """Whether the cluster has an istiod, and no trace of peerd."""
        traces = "peerd pods", "peerd deployments", "generated workload entries"
        return bool(self.objects.get("istiod deployments")) and all(
            self.objects.get(name) == () for name in traces
        )

    def kubectl(self, *words: str) -> str:
        return shlex.join(("kubectl", "--context", self.context, *words))

    def describe(self, tree: Tree, kind: str = "gateway.gateway.networking.k8s.io") -> str:
        metadata = tree["metadata"]
        return self.kubectl("describe", kind, metadata["name"], "--namespace", metadata["namespace"])

    def set_value(self, tree: Tree, chart: str, value: str) -> str:
        """Return the advice to set one *value* of the Istio *chart* that has made the object *tree*.

        The command names the installed version, or Helm would also upgrade Istio to the latest one.
        """
        owner, version = owner_of(tree), label(tree, "helm.sh/chart").removeprefix(f"{chart}-")
        if not (owner and owner.tool == "Helm" and owner.name and version):
            return f"set {value} in the values of the chart {chart}"
        namespace = annotation(tree, "meta.helm.sh/release-namespace") or tree["metadata"]["namespace"]
        release = owner.name, f"istio/{chart}", "--version", version.replace("_", "+")
        where = "--kube-context", self.context, "--namespace", namespace
        return shlex.join(("helm", "upgrade", *release, *where, "--reuse-values", "--set", value))


class Mesh(Record, frozen=True):
    """All clusters that are checked together. `precheck` means that they are not linked yet.

    `joining` is what `peerd join` would say, if that was asked. `closures` has the warnings of
    `upgrade_closures`, each with its context.
    """

    clusters: tuple[ClusterFacts, ...]
    precheck: bool = False
    joining: tuple[Diagnostic, ...] = ()
    closures: tuple[tuple[str, Diagnostic], ...] = ()

    @property
    def contexts(self) -> list[str]:
        """The contexts for a command that needs two. OTHER stands for a missing one."""
        return [here.context for here in self.clusters] + ["OTHER"] * (len(self.clusters) == 1)

    def join_command(self, *words: str, image: str = "") -> str:
        return peerd_command("join", self.contexts, "--image", image or "IMAGE", *words)

    def find(self, cluster: str) -> ClusterFacts | None:
        """Return the facts of the cluster with this id, or None if no reachable context has that id."""
        known = (each for each in self.clusters if not each.problem and cluster)
        return next((each for each in known if each.name == cluster), None)


def with_gateway_owners(clusters: Sequence[ClusterFacts]) -> tuple[ClusterFacts, ...]:
    """Tell each cluster whose gateway has which address, so that a link without a label finds its cluster."""
    owners: dict[str, set[str]] = {}
    for here in clusters:
        with suppress(UnknownError):
            written = (
                at for tree in here.gateways for at in (tree.get("status") or {}).get("addresses") or ()
            )
            for address in (
                *(at["value"] for at in written),
                *(at.value for at in here.overview.gateway.addresses),
            ):
                owners.setdefault(address, set()).add(here.name)
    single = {address: name for address, (name, *others) in owners.items() if not others}
    return tuple(replace(here, gateway_owners=single) for here in clusters)
