"""All facts about one cluster."""

from collections.abc import Mapping
from fractions import Fraction

import msgspec

from peerd.derive import labels
from peerd.derive.local.entry_facts import runs_sidecar
from peerd.explain.facts import Call, Objects, Served, Tree, dig
from peerd.explain.hostnames import GLOBAL_DOMAINS, object_of
from peerd.explain.records import Records
from peerd.explain.steps import Result, Step, StepKind, failure, step_of
from peerd.model.address import Service, Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.istio import WorkloadEntry
from peerd.model.kube.networking import NetworkPolicy
from peerd.model.problems.catalogue import without_istiod
from peerd.xds.core.address import decode_address
from peerd.xds.core.authorization import decode_policy


class View:
    """One cluster. Raises DecodeError if *served* has a broken message.

    If *from_objects*, peerd could not be asked, and *served* is derived from *objects* (derived.py). It then
    says nothing about other clusters. `backends` has what peerd serves for the hosts to which routes lead.
    """

    def __init__(
        self, served: Served, objects: Objects | None = None, context: str = "", *, from_objects: bool = False
    ) -> None:
        self.served = served
        self.cluster = served.cluster
        self.objects = objects or Objects()
        self.context = context
        self.from_objects = from_objects
        self.is_page = False  # the reader cannot add options
        self.backends: dict[str, Served] = {}
        self.records = Records(
            map(decode_address, served.addresses), map(decode_policy, served.policies), served
        )
        self._network_policies: dict[str, list[NetworkPolicy]] = {}
        self._pods: Mapping[tuple[str, str], Tree] = {
            (namespace, tree["metadata"]["name"]): tree
            for (kind, namespace), trees in self.objects.lists.items()
            if kind == "Pod"
            for tree in trees
        }

    def of_backend(self, host: str) -> View:
        """Return the view of the same cluster for a route's backend, or this one if peerd was not asked."""
        if host not in self.backends:
            return self
        view = View(self.backends[host], self.objects, self.context)
        view.backends = self.backends
        return view

    @property
    def root_namespace(self) -> str:
        return self.served.root_namespace or self.objects.system_namespace

    def pod(self, workload: Workload) -> Tree | None:
        return self._pods.get((workload.namespace, workload.name)) if "//Pod/" in workload.uid else None

    def network_policies(self, namespace: str) -> list[NetworkPolicy]:
        if namespace not in self._network_policies:
            trees = self.objects.of("NetworkPolicy", namespace)
            self._network_policies[namespace] = msgspec.convert(trees, list[NetworkPolicy])
        return self._network_policies[namespace]

    def has_sidecar(self, workload: Workload) -> bool:
        """Only its object tells: the record of a sidecar without HBONE is like one outside the mesh."""
        if "/WorkloadEntry/" in workload.uid:
            tree = self.objects.get("WorkloadEntry", workload.namespace, workload.name)
            has_istiod = self.served.mode.has_istiod
            return bool(tree) and runs_sidecar(msgspec.convert(tree, WorkloadEntry), has_istiod=has_istiod)
        return labels.has_sidecar(dig(self.pod(workload), "metadata", "labels") or {})

    def is_global(self, host: str) -> bool:
        """Whether *host* has the form of a global name."""
        return host.endswith((*GLOBAL_DOMAINS, f".{self.served.global_domain}"))

    def service_object(self, service: Service) -> Tree | None:
        return self.objects.get("Service", *object_of(service))

    def problems(self, service: Service) -> list[Diagnostic]:
        """Return the problems of the Service or ServiceEntry behind a record."""
        namespace, name = object_of(service)
        return self.served.problems_of(f"Service/{namespace}/{name}", f"ServiceEntry/{namespace}/{name}")

    def owns(self, workload: Workload) -> bool:
        return workload.network == self.served.network and workload.cluster_id in {"", self.cluster}

    def same(self, service: Service) -> Service | None:
        """Return this cluster's record of a name that another cluster calls."""
        return self.records.service(Call(service.hostname, namespace=service.namespace))

    def sees(self, namespace: str) -> bool:
        """Whether the services of a namespace and their endpoints are known."""
        return not self.from_objects or self.objects.has_services(namespace)

    def inherited(self, tree: Tree, part: str, key: str) -> str | None:
        """Return a label or an annotation of an object, or else of its Namespace."""
        values = (dig(each, "metadata", part, key) for each in self.objects.with_namespace(tree))
        return next((value for value in values if value is not None), None)

    def lacks_ztunnel(self, node: str) -> bool:
        nodes = self.objects.ztunnel_nodes
        return nodes is not None and bool(node) and node not in nodes

    def step(
        self, kind: StepKind, result: Result, text: str, fix: str = "", share: Fraction = Fraction(1)
    ) -> Step:
        return Step(kind, result, text, fix, self.cluster, share)

    def fails(self, kind: StepKind, problem: Diagnostic, share: Fraction = Fraction(1)) -> Step:
        return step_of(failure(self._fitted(problem)), kind, self.cluster, share)

    def warns(self, kind: StepKind, problem: Diagnostic, share: Fraction = Fraction(1)) -> Step:
        return step_of(self._fitted(problem).as_warning(), kind, self.cluster, share)

    def _fitted(self, problem: Diagnostic) -> Diagnostic:
        """Choose the fix for this cluster's mode, which only peerd can tell."""
        return problem if self.from_objects or self.served.mode.has_istiod else without_istiod(problem)
