"""Everything that the checks know about clusters: the raw answers of the API server and of peerd."""

import shlex
from collections.abc import Iterator
from typing import Any

import msgspec

from peerd.model.diagnostic import UNLISTED, Diagnostic
from peerd.model.kube.gateway import entrance_classes
from peerd.model.mode import RunMode
from peerd.model.older_versions import with_code
from peerd.model.record import Record
from peerd.operate.links import Link, find_links
from peerd.operate.namespaces import OPTION
from peerd.operate.trees import Tree


class UnknownError(Exception):
    """A check needs something that could not be read. The message says what is missing, and why."""


class ReplicaFacts(Record, frozen=True):
    """One peerd, and its debug pages by name. `problems` has the error of each unreadable page.

    `probes` are the answers of `/debug/probe`, by Gateway.
    """

    namespace: str
    name: str
    revision: str = ""
    pages: dict[str, Any] = {}
    problems: dict[str, str] = {}
    probes: dict[str, Tree] = {}


class ClusterFacts(Record, frozen=True):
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

    def page(self, name: str) -> Any:
        """Return the debug page *name* from the first replica that has it; raises UnknownError."""
        for replica in self.replicas:
            if name in replica.pages:
                return replica.pages[name]
        if self.replicas:
            raise UnknownError(f"peerd's page {name} could not be read")
        raise UnknownError(self.unknown.get("peerd", "no peerd could be reached"))

    def overview(self, name: str) -> Any:
        """Return a field of the page `overview`; raises UnknownError."""
        page = self.page("overview")
        if name in page:
            return page[name]
        raise UnknownError(f"this cluster's peerd is too old to report its {name}; upgrade it")

    @property
    def diagnostics(self) -> list[Diagnostic]:
        """The problems that any replica reports. An older peerd's status says more about Services."""
        pages = [replica.pages.get("diagnostics", []) for replica in self.replicas]
        every = {each for page in msgspec.convert(pages, list[list[Diagnostic]]) for each in page}
        kept = (each for each in every if each.code != UNLISTED or not each.object.startswith("Service/"))
        return sorted(map(with_code, kept))

    @property
    def listed(self) -> list[Tree]:
        """The trust domains that the operator has listed; raises UnknownError."""
        return list(self.page("overview").get("trustedDomains", ()))

    def trusts(self, other: "ClusterFacts") -> bool | None:
        """Whether this cluster accepts the root of *other* for its trust domain; None if that is unknown."""
        try:
            root, domain = other.overview("certificates").get("root"), other.overview("trustDomain")
            listed = {each["root"] for each in self.listed if each["name"] == domain}
            as_own = "" in listed and self.has_root(root, self.overview("trustDomain"))
            return (self.has_root(root, domain) or root in listed or as_own) if root else None
        except UnknownError:
            return None

    def has_root(self, key: str, domain: str) -> bool:
        roots = self.overview("certificates")["roots"]
        return any((each["keySha256"], each["trustDomain"]) == (key, domain) for each in roots)

    @property
    def name(self) -> str:
        try:
            return str(self.page("overview")["cluster"])
        except UnknownError:
            return self.context

    @property
    def mode(self) -> RunMode:
        """The mode of peerd, or the default mode if it does not say."""
        try:
            return RunMode(self.overview("mode"))
        except (UnknownError, ValueError):
            return RunMode.STANDALONE

    @property
    def has_global_names(self) -> bool:
        """Whether peerd has global names on. One that does not say has them."""
        try:
            return bool(self.page("overview").get("globalNames", True))
        except UnknownError:
            return True

    @property
    def links(self) -> tuple[Link, ...]:
        """The Gateways that lead to other clusters; raises UnknownError."""
        rows: dict[str, dict[str, Tree]] = {}
        for replica in self.replicas:
            for row in replica.pages.get("peers") or ():
                rows.setdefault(row["gateway"], {})[replica.name] = row
        return find_links(self.items("gateways"), rows)

    @property
    def gateways(self) -> tuple[Tree, ...]:
        """The cluster's own east-west gateways; raises UnknownError."""
        classes = entrance_classes(self.mode)
        return tuple(tree for tree in self.items("gateways") if tree["spec"]["gatewayClassName"] in classes)

    @property
    def system_namespaces(self) -> tuple[str, ...]:
        """The namespaces in which control planes run. Usually there is only one."""
        names = [replica.namespace for replica in self.replicas]
        for name in ("peerd pods", "peerd deployments"):
            names += [tree["metadata"]["namespace"] for tree in self.objects.get(name, ())]
        return tuple(dict.fromkeys(names)) or ("istio-system",)

    def kubectl(self, *words: str) -> str:
        return shlex.join(("kubectl", "--context", self.context, *words))

    def describe(self, tree: Tree, kind: str = "gateway.gateway.networking.k8s.io") -> str:
        metadata = tree["metadata"]
        return self.kubectl("describe", kind, metadata["name"], "--namespace", metadata["namespace"])

    def helm(self, release: str, chart: str, namespace: str, value: str) -> str:
        where = "--kube-context", self.context, "--namespace", namespace
        return shlex.join(("helm", "upgrade", release, chart, *where, "--reuse-values", "--set", value))


class Mesh(Record, frozen=True):
    """All clusters that are checked together. `precheck` means that they are not linked yet."""

    clusters: tuple[ClusterFacts, ...]
    precheck: bool = False

    def find(self, cluster: str) -> ClusterFacts | None:
        """Return the facts of the cluster with this id, or None if no reachable context has that id."""
        known = (each for each in self.clusters if not each.problem and cluster)
        return next((each for each in known if each.name == cluster), None)


def containers(tree: Tree) -> Iterator[Tree]:
    spec = tree["spec"]
    yield from (spec["template"]["spec"] if "template" in spec else spec).get("containers") or ()


def variable(tree: Tree, name: str) -> str | None:
    for container in containers(tree):
        for each in container.get("env") or ():
            if each["name"] == name and "valueFrom" not in each:
                return str(each.get("value", ""))
    return None
