"""The uneven mesh of `bench.features`, its edits, and a process with its fake peers.

Two peers run each block of Services, so Services, Pods, links and imports all grow by the same factor.
"""

import logging
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from random import Random

from bench import _kube_cluster as cluster
from bench._peers import PORT, address
from bench._processes import Command, serve
from bench._waypoint_peers import Peers
from peerd.model.federation import FederatedService
from peerd.operate.trees import Tree
from tests.support.builders import attached, kube_objects
from tests.support.builders.kube_objects import GLOBAL, kube_object
from tests.support.builders.network_policies import IN_CLUSTER, network_policy, to_ranges
from tests.support.rigs.addon import BY_RULE, IN_MESH
from tests.support.rigs.bare_istiod.objects import endpoint_slice, waypoint

OURS, LARGEST = 99, "team-0"  # the number of our cluster, and its largest namespace
# The edited Services are in the largest namespace, and have the same shape with each seed and size.
PLAIN, ROUTED, SINGLE, NEW = range(4)
_MOST_PODS = 16  # of a Service, with its worker and its Job


@dataclass(frozen=True)
class App:
    """A Service with its Pods. The others are what it may have."""

    number: int
    namespace: str = LARGEST
    replicas: int = 3
    shared: bool = True
    global_name: bool = False
    waypoint: bool = False
    worker: bool = False
    job: bool = False
    policy: bool = False
    network_policy: bool = False
    strict: bool = False
    subsets: bool = False

    @property
    def name(self) -> str:
        return f"app-{self.number}"

    @property
    def host(self) -> str:
        return f"{self.name}.{self.namespace}.svc.cluster.local"

    def service(self, annotations: dict[str, str] | None = None) -> Tree:
        labels = (BY_RULE | (GLOBAL if self.global_name else {})) if self.shared else {}
        labels = labels | ({"istio.io/use-waypoint": "waypoint"} if self.waypoint else {})
        tree: Tree = kube_objects.service(
            self.name,
            labels,
            annotations=annotations,
            ports=({"name": "http", "port": 80, "targetPort": "http"},),
            namespace=self.namespace,
            clusterIP="10.97.{}.{}".format(*divmod(self.number + 1, 256)),
        )
        return tree

    def pod(self, number: int, *, ready: bool = True, serves: bool = True) -> Tree:
        """Return a Pod of the Service. A worker's or a Job's Pod has its labels, and *serves* no port."""
        (tree,) = cluster.make_pods(range(first := self.number * _MOST_PODS + number, first + 1), 1)
        tree["metadata"] |= {"namespace": self.namespace, "labels": {"app": self.name, "version": "v1"}}
        tree["spec"] |= {"serviceAccountName": self.name, "nodeName": f"node-{self.number // 10}"}
        tree["status"]["conditions"] = [{"type": "Ready", "status": str(ready)}]
        if not serves:
            del tree["spec"]["containers"][0]["ports"]
            tree["metadata"]["labels"]["role"] = f"task-{number}"
        return tree

    def pods(self) -> list[Tree]:
        return [self.pod(number) for number in range(self.replicas)]

    def slice(self, *pods: Tree) -> Tree:
        return endpoint_slice(self.service() | {"spec": {"ports": [kube_objects.HTTP]}}, *pods)

    def authorization(self) -> Tree:
        source = {"from": [{"source": {"namespaces": [self.namespace]}}]}
        whom: Tree = {"selector": {"matchLabels": {"app": self.name}}}
        if self.waypoint:
            whom = {"targetRefs": [attached.TO_SERVICE | {"name": self.name}]}
        return self._attached("AuthorizationPolicy", rules=[source], **whom)

    def authentication(self) -> Tree:
        selector = {"matchLabels": {"app": self.name}}
        return self._attached("PeerAuthentication", selector=selector, mtls={"mode": "STRICT"})

    def ingress_rule(self) -> Tree:
        tree: Tree = network_policy(self.name, self.namespace, ingress=[{"ports": [{"port": 15008}]}])
        return tree

    def route(self) -> Tree:
        rule = attached.to(**{self.name: 1}) | {"timeouts": {"request": "5s"}}
        return self._attached(
            "HTTPRoute", parentRefs=[attached.TO_SERVICE | {"name": self.name}], rules=[rule]
        )

    def destination_rule(self) -> Tree:
        subsets = [{"name": "v1", "labels": {"version": "v1"}}]
        return self._attached("DestinationRule", host=self.host, subsets=subsets)

    def _attached(self, kind: str, **spec: object) -> Tree:
        tree: Tree = attached.attached(kind, self.name, self.namespace, **spec)
        return tree

    def objects(self) -> Iterator[Tree]:
        yield from (self.service(), *self.pods(), self.slice(*self.pods()))
        for number, wanted in enumerate((self.worker, self.job), _MOST_PODS - 2):
            yield from [self.pod(number, serves=False)] * wanted
        yield from [self.authorization()] * self.policy + [self.ingress_rule()] * self.network_policy
        yield from [self.authentication()] * self.strict
        yield from [self.route(), self.destination_rule()] * self.subsets


EDITED = App(PLAIN, global_name=True), App(ROUTED, waypoint=True), App(SINGLE, replicas=1), App(NEW)


def _apps(seed: int, services: int) -> Iterator[App]:
    """Draw how common each trait is, and then the Services. The first ones are the same at each size."""
    draw = Random(seed)
    in_largest = draw.uniform(0.2, 0.5)
    traits = ("global_name", "waypoint", "worker", "job", "policy", "network_policy", "strict")
    chances = {trait: draw.uniform(0.05, 0.4) for trait in traits} | {"shared": draw.uniform(0.6, 1)}
    # The cluster's first policy of a kind turns on the tables that judge policies. No edit is that one.
    yield from (*EDITED, App(len(EDITED), policy=True, network_policy=True, strict=True))
    team = 1
    for number in range(len(EDITED) + 1, services):
        team += draw.random() < 0.1
        has = {trait: draw.random() < chance for trait, chance in chances.items()}
        yield App(
            number,
            LARGEST if draw.random() < in_largest else f"team-{team}",
            min(int(2 * draw.paretovariate(2.5)), _MOST_PODS - 3),
            subsets=draw.random() < 0.3 and has["waypoint"],
            **has,
        )


def objects(seed: int, services: int) -> list[list[Tree]]:
    """Return the Namespaces, the Services with their fixed addresses, and the other objects of a cluster."""
    apps = list(_apps(seed, services))
    trees = [*cluster.manifests(services // 10 + 1, 0, 0)[1], *(to for app in apps for to in app.objects())]
    for number, name in enumerate(sorted({app.namespace for app in apps}), 1):
        front, *others, gateway = waypoint(space=name, ip="10.2.{}.{}".format(*divmod(number, 256)))
        front["spec"]["clusterIP"] = "10.98.{}.{}".format(*divmod(number, 256))
        gateway["status"]["addresses"][0]["value"] = front["spec"]["clusterIP"]
        trees += [kube_objects.namespace(name, IN_MESH), front, *others, gateway]
    first = [[tree for tree in trees if tree["kind"] == kind] for kind in ("Namespace", "Service")]
    return [*first, [tree for tree in trees if tree["kind"] not in {"Namespace", "Service"}]]


def link(peer: int, pin: str = "", **annotations: str) -> Tree:
    """Return a link to a fake peer, or without a *pin* to a real one."""
    notes = {"gateway.istio.io/service-account": "peerd" if pin else "eastwest"}
    notes |= {"peering.peerd.io/issuer-sha256": pin} if pin else {}
    tree: Tree = kube_objects.remote_gateway(
        f"peer-{peer}",
        f"net-{peer}",
        address(peer),
        control=PORT,
        labels={"topology.istio.io/cluster": f"c{peer}"},
        annotations=notes | annotations,
    )
    return tree | {"status": {"addresses": tree["spec"]["addresses"]}}


@dataclass(frozen=True)
class Edit:
    """Objects as they are `before` and `after`. `reaches` names the modes in which peerd tells proxies.

    An edit that `warns` gives a problem to more Services in a larger namespace. These are its output.
    """

    before: Sequence[Tree]
    after: Sequence[Tree]
    reaches: str = "standalone addon"
    in_peers: bool = False
    repeats: int = 7
    warns: bool = False


def edits(pins: Sequence[str]) -> dict[str, Edit]:
    """Return the edits by name. The last of the *pins* is that of a peer without a link."""
    plain, routed, single, new = EDITED
    three, fourth = plain.pods(), plain.pod(3)

    def readiness(app: App) -> tuple[list[Tree], list[Tree]]:
        first, *others = app.pods()
        unready = app.pod(0, ready=False)
        return [first, app.slice(first, *others)], [unready, app.slice(unready, *others)]

    def by_new_keys(policy: Tree, field: str = "selector") -> list[Tree]:
        """No other policy selects by a version."""
        policy["spec"][field]["matchLabels"]["version"] = "v1"
        return [policy]

    cut = network_policy(plain.name, LARGEST, egress=[IN_CLUSTER])
    egress = network_policy(plain.name, LARGEST, egress=[IN_CLUSTER, to_ranges("127.20.0.0/16")])
    weights = plain.service({"peering.peerd.io/weights": f"c{OURS}=5,c0=1,c1=1"})
    entry = {"hosts": ["db.example.com"], "ports": [{"name": "tcp", "number": 5432}], "resolution": "DNS"}
    return {
        "pod-readiness": Edit(*readiness(plain), "standalone"),
        "last-pod-readiness": Edit(*readiness(single), "standalone"),
        "new-pod": Edit([plain.slice(*three)], [fourth, plain.slice(*three, fourth)], "standalone"),
        "job-pod": Edit([], [plain.pod(4, serves=False)], "standalone"),
        "new-service": Edit([new.service()], []),
        "global-label": Edit([new.service()], [App(NEW, shared=False).service()]),
        "waypoint-label": Edit([new.service()], [App(NEW, waypoint=True).service()], "standalone"),
        "weights": Edit([plain.service()], [weights]),
        "authorization-policy": Edit([], [plain.authorization()], "standalone"),
        "waypoint-policy": Edit([], [routed.authorization()], ""),
        "peer-authentication": Edit([], [plain.authentication()], "standalone"),
        "ingress-network-policy": Edit([], [plain.ingress_rule()], ""),
        "egress-network-policy": Edit([], [egress], ""),
        "authorization-by-new-keys": Edit([], by_new_keys(plain.authorization()), "standalone"),
        "authentication-by-new-keys": Edit([], by_new_keys(plain.authentication()), "standalone"),
        "network-policy-by-new-keys": Edit([], by_new_keys(plain.ingress_rule(), "podSelector"), ""),
        "route": Edit([], [routed.route()], ""),
        "destination-rule": Edit([], [routed.destination_rule()], ""),
        "service-entry": Edit([], [kube_object("ServiceEntry", "db", LARGEST, spec=entry)], "standalone"),
        "new-namespace": Edit([], [kube_objects.namespace("new", IN_MESH)], ""),
        "new-node": Edit([], [kube_object("Node", "new")], ""),
        "peers-last-pod": Edit(*readiness(single), in_peers=True),
        "peers-global-label": Edit([new.service()], [App(NEW, shared=False).service()], in_peers=True),
        "drained-link": Edit([link(0, pins[0])], [link(0, pins[0], **{"solo.io/draining-weight": "100"})]),
        "new-link": Edit([], [link(len(pins) - 1, pins[-1])], repeats=2),
        # This is the last, because peerd goes on to write the statuses.
        "egress-cut-from-peers": Edit([], [cut], "", repeats=4, warns=True),
    }


class _Peers(Peers):
    importer = f"c{OURS}"

    async def handle(self, command: Command) -> Command:
        if command["op"] != "draw":
            return await super().handle(command)
        seed, services, self._block = command["seed"], command["services"], command["block"]
        self._behind = {app.number for app in _apps(seed, services) if app.waypoint}
        trees = [tree for kind in objects(seed, services) for tree in kind]
        return await super().handle({"op": "change", "put": trees, "gone": []})

    def _has_waypoint(self, service: int) -> bool:
        return service in self._behind

    def _owners(self, export: FederatedService) -> Sequence[int]:
        first = 2 * (int(export.name.removeprefix("app-")) // self._block)
        return (first, first + 1) if first else (0, 1, len(self._peers) - 1)


if __name__ == "__main__":
    logging.disable()
    serve(_Peers().handle)
