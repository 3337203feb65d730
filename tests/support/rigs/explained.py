"""Linked clusters without processes, and what `peerd explain` learns about them.

    mesh = Mesh(east=[pod(...)], west=[service(...), pod(...)])
    mesh.explain("reviews.shop.mesh.internal:80").verdict

An operator's facts go through the store and the JSON of `/debug/call`. A developer's facts are the objects of
the namespace shop, with the status that peerd would write.
"""

from collections import defaultdict

import msgspec

from peerd.explain.attached import backends_of
from peerd.explain.derived import derived_view
from peerd.explain.facts import Call, LinkStatus, Objects, Served
from peerd.explain.served import collect
from peerd.explain.trace import explain
from peerd.explain.view import View
from peerd.model.changes import IstiodChange, TrustChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import ListedDomain, Root, Trust
from peerd.model.generated import GeneratedServiceEntry, IstiodFlags
from peerd.model.kube.attached import ATTACHED_KINDS
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.model.mode import RunMode
from peerd.model.resource import ADDRESS, AUTHORIZATION, ResourceChange
from peerd.model.steps import run_to_end
from peerd.publish.generated_manifests import manifest
from peerd.status.service_conditions import list_clusters, service_conditions
from peerd.xds.core.address import encode_address
from peerd.xds.core.authorization import encode_policy
from peerd.xds.core.store import ResourceStore
from tests.support.builders import audiences, kube_objects
from tests.support.builders.kube_objects import pod
from tests.support.rigs.clusters import Cluster, put, remote_gateway, system


def store_of(cluster):
    sends = not cluster.world.mesh.settings.mode.has_istiod
    store = ResourceStore((ADDRESS, AUTHORIZATION), "test", sends_addresses=sends)
    addresses, policies = cluster.addresses.items(), cluster.policies.items()
    if sends:
        store.stage(ResourceChange(ADDRESS, name, encode_address(each)) for name, each in addresses)
    else:
        store.unsent.apply(addresses)
    store.commit(ResourceChange(AUTHORIZATION, name, encode_policy(each)) for name, each in policies)
    store.close_window()
    return store


def page(cluster, call, basis):
    """Return `/debug/call` of a `Cluster`. *basis* has what derivation does not know, such as the links."""
    served = run_to_end(collect(call, basis, store_of(cluster), cluster.world.served_names))
    return msgspec.json.decode(msgspec.json.encode(served), type=Served)


class Mesh:
    """Clusters with these objects. The first one calls, and is linked to all others.

    With *trusted*, each cluster has its name as its trust domain, and lists these trust domains.
    *mode* is that of all clusters, or a mapping with that of each.
    """

    def __init__(
        self, networks=None, trusted=None, mode=RunMode.STANDALONE, without_names=(), only_asked=(), **trees
    ):
        self._names = {
            name: {"global_names": name not in without_names, "only_asked_names": name in only_asked}
            for name in trees
        }
        self._modes = mode if isinstance(mode, dict) else dict.fromkeys(trees, mode)
        self.trees = {name: [kube_objects.namespace("shop"), *each] for name, each in trees.items()}
        self.home, *self.others = trees
        self.links = {name: LinkStatus(f"istio-system/{name}", name) for name in self.others}
        self.clusters, self._trusts = {}, {}
        networks = {name: name for name in trees} | (networks or {})
        for name, each in self.trees.items():
            known = {(tree["kind"], *map(tree["metadata"].get, ("namespace", "name"))): tree for tree in each}
            self.trees[name] = list(known.values())
            changes = [
                put(tree["kind"], tree)
                for tree in known.values()
                if tree["kind"] in KINDS_BY_NAME | ATTACHED_KINDS
            ]
            domain = "cluster.local" if trusted is None else name
            listed = tuple(ListedDomain(each) for each in trusted or () if each != name)
            trust = Trust((Root("root", trust_domain=domain),), "root", listed=listed, signs=True)
            changes += [system(networks[name]), TrustChange(trust), IstiodChange(IstiodFlags(safe=True))]
            self.clusters[name] = Cluster(
                name, changes, mode=self._modes[name], trust_domain=domain, **self._names[name]
            )
            self._trusts[name] = trust
            self._announce_trust(name)
        for number, name in enumerate(self.others, 1):
            self.clusters[self.home].apply([remote_gateway(name, networks[name], f"198.51.100.{number}")])
            self.clusters[self.home].pull(name, self.clusters[name])
        self._announce_trust(self.home)

    def _announce_trust(self, name):
        """A running peerd adds this to each description that derivation makes, as after a new link."""
        self.clusters[name].info = msgspec.structs.replace(self.clusters[name].info, trust=self._trusts[name])

    def link_back(self, name, *, ca=None):
        """Let the cluster *name* import from the first one."""
        self.clusters[name].apply([audiences.link(self.home, ca=ca, network=self.home)])
        self._announce_trust(name)
        self.clusters[name].pull(f"istio-remote-peer-{self.home}", self.clusters[self.home])

    def explain(
        self, name, pod="client", *, contexts=True, developer=False, hidden=(), headers=None, **facts
    ):
        """Explain a call of the Pod `shop/<pod>`. The user may not list the *hidden* kinds."""
        host, _, port = name.partition(":")
        call = Call(host, int(port or 0), "shop", pod, tuple((headers or {}).items()))

        def view(cluster, asked):
            objects = Objects(self._lists(cluster, hidden, developer=developer), **facts)
            if developer:
                return derived_view(asked, objects, cluster)
            return View(page(self.clusters[cluster], asked, self._basis(cluster)), objects, cluster)

        home = view(self.home, call)
        service = home.records.service(call)
        there = Call(host if service is None else service.hostname, namespace="shop")
        views = [home, *(view(each, there) for each in self.others if contexts)]
        for backend in () if developer else backends_of(there, views):
            for each in views:
                each.backends[backend] = view(each.cluster, Call(backend, namespace="shop")).served
        return explain(call, home, views[1:])

    def _basis(self, name):
        cluster = self.clusters[name]
        return Served(
            name,
            cluster.network,
            cluster.info.trust_domain,
            **self._names[name],
            mode=self._modes[name],
            placeholders=bool((cluster.info.trust or self._trusts[name]).listed),
            links=tuple(self.links.values()) if name == self.home else (),
            problems=tuple(cluster.diagnostics.values()),
        )

    def _lists(self, name, hidden, *, developer):
        lists = defaultdict(
            tuple, {(kind, "shop"): () for kind in (*KINDS_BY_NAME, *ATTACHED_KINDS, "NetworkPolicy")}
        )
        for tree in self._with_status(name) if developer else self.trees[name]:
            metadata = tree["metadata"]
            lists[tree["kind"], metadata.get("namespace") or metadata["name"]] += (tree,)
        return {
            key: each
            for key, each in lists.items()
            if key[0] not in hidden and (key[1] == "shop" or not developer)
        }

    def _with_status(self, name):
        cluster, services = self.clusters[name], set()
        for tree in self.trees[name]:
            if tree["kind"] != "Service":
                yield tree
                continue
            services.add(key := "{namespace}/{name}".format_map(tree["metadata"]))
            names = [each for each in cluster.federation.values() if each.service == key]
            conditions = map(msgspec.to_builtins, service_conditions(name, names, {}))
            yield tree | {"status": {"conditions": list(conditions)}}
        for entry in cluster.generated.values():
            if isinstance(entry, GeneratedServiceEntry):
                served = next(each for each in cluster.federation.values() if each.service == entry.service)
                tree = manifest(
                    entry,
                    None,
                    "" if entry.service in services else list_clusters(served.clusters, served.others),
                )
                yield tree | {
                    "kind": "ServiceEntry",
                    "status": {
                        "addresses": [
                            {"host": host, "value": f"240.64.0.{len(host)}"} for host in entry.hosts
                        ]
                    },
                }


SCOPE = "solo.io/service-scope"
GLOBAL = {SCOPE: "global"}
NAME = "reviews.shop.mesh.internal"
CLIENT = pod("client", "client", "10.0.0.1")


def server(name="reviews-0", ip="10.1.0.1", **options):
    return pod(name, "reviews", ip, **{"ports": {"http": 8080}} | options)


def changed(tree, part, **fields):
    return tree | {part: tree[part] | fields}


def in_west(*objects, east=()):
    return Mesh(east=[CLIENT, *east], west=objects)


def outcome(explanation):
    assert all(each.code for each in explanation.steps if each.result in {"failed", "suspect"})
    step = explanation.decisive
    return "works" if step is None else f"{step.result} {step.kind} {step.cluster}"


def cause(explanation):
    """Return the problem that decides the call, for a comparison with `Reported`."""
    step = explanation.decisive
    return Diagnostic("", "", step.text, step.fix, code=step.code)


def answered_in(explanation):
    """Return the clusters that answer a call, which must work."""
    assert outcome(explanation) == "works", explanation.verdict
    return {step.cluster for step in explanation.steps if step.kind == "pods"}
