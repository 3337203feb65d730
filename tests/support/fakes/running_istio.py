"""Clusters with a recorded installation of Istio, for `peerd join` and `peerd leave`.

Rollouts end at once, and roots spread as in Istio: istiod reads them when it starts, and so does a ztunnel.
Stand-ins replace helm, and the pages and mirrors of running peerds. As in Istio, the first Secret with a
cluster id keeps it, and istiod looks at another Secret only when that changes.
"""

import base64
import json
import re
import time
from contextlib import asynccontextmanager
from copy import deepcopy
from functools import cache
from pathlib import Path
from uuid import uuid4

import yaml
from click.testing import CliRunner

from peerd.cli.main import main
from peerd.identity import pem
from peerd.identity.ca_create import make_cluster_ca, make_root
from peerd.kube.base import ApiUnreachableError, Response
from peerd.kube.client import KubeClient
from peerd.model.balancers import default_annotations, is_private_by_default
from peerd.model.keys import PRIVATE_BY_DEFAULT, SERVICE_TYPE
from peerd.model.mirror_secret import MIRRORS_LABEL, SECOND_IDS, MirrorsView, MirrorView, mirror_secret
from peerd.model.mode import RunMode
from peerd.operate.clusters import Cluster
from peerd.operate.errors import NotDoneError
from peerd.operate.install.releases import with_defaults
from peerd.operate.install.running_istio import read_ca
from peerd.operate.overview import Certificate, Certificates, GatewayPart, ShownAddress
from peerd.operate.trees import annotation, label
from peerd.transport.tls import public_key_sha256
from tests.support.builders import cards
from tests.support.fakes.fake_apiserver import kinds
from tests.support.fakes.fake_apiserver.storage import Definition

SYSTEM = "istio-system"
REMOTE = {"istio/multiCluster": "true"}
_RECORDINGS = Path(__file__).parents[2] / "conformance/golden/installs"
_ANYTHING = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
PROXY_CONFIGS = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "proxyconfigs.networking.istio.io"},
    "spec": {
        "group": "networking.istio.io",
        "names": {"kind": "ProxyConfig", "plural": "proxyconfigs"},
        "scope": "Namespaced",
        "versions": [{"name": "v1beta1", "served": True, "storage": True, "schema": _ANYTHING}],
    },
}
_KINDS = (
    Definition("apps", "v1", "daemonsets", "DaemonSet"),
    Definition("networking.istio.io", "v1beta1", "proxyconfigs", "ProxyConfig"),
    Definition(
        "rbac.authorization.k8s.io", "v1", "clusterrolebindings", "ClusterRoleBinding", namespaced=False
    ),
)


@cache
def root(_name):
    return make_root("cluster.local", time.time())


def root_pem(*names):
    return pem.write_certificates(*(root(name).certificate for name in names))


def self_signed(name):
    return secret(
        "istio-ca-secret", {"ca-cert.pem": root_pem(name), "ca-key.pem": pem.write_key(root(name).key)}
    )


@cache
def ca_files(name):
    return make_cluster_ca(root(name), "any", time.time())


def secret(name, files, **metadata):
    data = {key: base64.b64encode(value).decode() for key, value in files.items()}
    return tree_of("v1", "Secret", name, **metadata) | {"data": data}


def tree_of(api_version, kind, name, namespace=SYSTEM, **metadata):
    return {
        "apiVersion": api_version,
        "kind": kind,
        "metadata": {"name": name, "namespace": namespace, **metadata},
    }


def recorded(name, replacements=()):
    text = (_RECORDINGS / f"{name}.json").read_text()
    for old, new in dict(replacements).items():
        text = text.replace(old, new)
    return json.loads(text)


class IstioCluster(Cluster):
    """It is also its client's transport, so that it sees each write."""

    def __init__(self, meshes, context, trees):
        self.context, self.system_namespaces, self.client = context, (), KubeClient(self)
        self.api, self._meshes = kinds.cluster(), meshes
        self.releases, self.restarts, self._templates = {}, [], {}
        self.address = self.public_address = "203.0.113.1"  # of peerd's gateway
        self.internal_annotation, self._annotations = "networking.gke.io/load-balancer-type", {}
        self.problems, self.reads_mirrors = [], True
        self.registered, self._versions = {}, {}  # istiod's cluster ids, and the Secrets that it has seen
        self.dropped = set()  # the peers that istiod has lost at some time
        self.namespace = next(each["metadata"]["namespace"] for each in trees if each["kind"] == "Deployment")
        for each in _KINDS:
            self.api.define(each)
        self.api.delete("Namespace", "", SYSTEM)  # it has the same UID in every fake server
        for tree in trees:
            self.api.put(tree | {"metadata": {"uid": str(uuid4())} | tree["metadata"]})
        self._roll_out()
        self.restarts.clear()

    def get(self, kind, name):
        tree = self.api.objects(kind).get((self.namespace, name))
        return tree and deepcopy(tree)

    async def request(self, method, path, **options):
        if method == "GET":
            return await self.api.transport().request(method, path, **options)
        if "dryRun" in options.get("query", ()) or b'"dryRun"' in options["body"]:
            return Response(200, options["body"])
        self._meshes.before_write()
        answer = await self.api.transport().request(method, path.removesuffix("/scale"), **options)
        self._roll_out()
        return answer

    def _read_secrets(self):
        before = self.reached()
        secrets = {
            name: tree
            for (namespace, name), tree in self.api.objects("Secret").items()
            if namespace == self.namespace and label(tree, *REMOTE)
        }
        self.registered = {
            key: name for key, name in self.registered.items() if key in secrets.get(name, {}).get("data", ())
        }
        for name, tree in secrets.items():
            is_read = self.reads_mirrors or not label(tree, MIRRORS_LABEL)
            if is_read and self._versions.get(name) != tree["metadata"]["resourceVersion"]:
                self._versions[name] = tree["metadata"]["resourceVersion"]
                self.registered = dict.fromkeys(tree.get("data", ()), name) | self.registered
        self.dropped |= before - self.reached()

    def reached(self):
        return {key.partition("-peerd-")[0] for key in self.registered}

    def mirrors(self):
        """Let peerd keep its Secret, and return `/debug/mirrors`."""
        self._read_secrets()
        if not (deployment := self.get("Deployment", "peerd")) or not deployment["spec"]["replicas"]:
            return None
        name = mirror_secret(label(deployment, "istio.io/rev"))
        tree = self.get("Secret", name) or secret(name, {})
        asked, notes = annotation(tree, SECOND_IDS), tree["metadata"].get("annotations", {})
        wanted = {
            peer: f"{peer}-peerd-1" if peer in asked.split(",") else peer
            for (namespace, peer), link in self.api.objects("Gateway").items()
            if namespace == self.namespace and link["spec"]["gatewayClassName"] == "istio-remote"
        }

        def write(ids):
            marks = {"labels": REMOTE | {MIRRORS_LABEL: "true"}, "annotations": notes}
            self.api.put(secret(name, dict.fromkeys(ids, b"our token"), namespace=self.namespace, **marks))
            self._read_secrets()
            return {key for key in ids if self.registered.get(key) == name}

        self._versions.pop(name, None)  # peerd changes its Secret until istiod reads all ids
        read = write({*tree.get("data", ()), *wanted.values()})
        waiting = {peer for peer, key in wanted.items() if key not in read}
        spare = {f"{peer}-peerd-1" for peer in waiting} | waiting.intersection(tree.get("data", ()))
        taken = {key.partition("-peerd-")[0] for key in write({*wanted.values(), *spare})}
        views = (MirrorView(peer, taken=peer in taken, settled=peer not in waiting) for peer in wanted)
        return MirrorsView(name, "https://peerd", second_ids=asked, mirrors=tuple(views))

    def install_gateway(self, former):
        """As Helm does with a custom resource, write only the annotations that differ from the *former*."""
        old, new = (
            {
                SERVICE_TYPE.name: own.get("dataplaneServiceTypes", ["loadbalancer"])[0],
                **own.get("annotations", {}),
            }
            if own
            else {}
            for own in (former.get("eastwest"), self.releases["peering"]["eastwest"])
        )
        live = (self.get("Gateway", "peering") or {"metadata": {}})["metadata"].get("annotations", {})
        kept = {key: value for key, value in live.items() if key in new or key not in old}
        annotations = kept | dict(new.items() - old.items())
        tree = tree_of(
            "gateway.networking.k8s.io/v1", "Gateway", "peering", self.namespace, annotations=annotations
        )
        self.api.put(tree | {"spec": {"gatewayClassName": "istio-eastwest"}})
        self._run_gateway()

    def _run_gateway(self):
        """Keep the gateway's Service. A load balancer keeps its address, even if its annotations change."""
        gateway, service = self.get("Gateway", "peering"), self.get("Service", "peering")
        if not gateway or "peering" not in self.releases:
            return
        given = self.releases["peering"]["eastwest"].get("service", {})
        ours = given.get("metadata", {}).get("annotations", {})
        kind = "NodePort" if annotation(gateway, SERVICE_TYPE.name) == "nodeport" else "LoadBalancer"
        if is_private_by_default(service):
            added = default_annotations(ours, given.get("spec", {})) if kind == "LoadBalancer" else {}
            ours = ours | added | {PRIVATE_BY_DEFAULT: "true"}
        if not service or service["spec"]["type"] != kind:
            private = "10.1.0.1" if self.internal_annotation in ours else self.public_address
            self.address = "10.2.0.1" if kind == "NodePort" else private
        service = service or tree_of("v1", "Service", "peering", self.namespace, uid=str(uuid4()))
        foreign = service["metadata"].get("annotations", {}).items() - self._annotations.items()
        service["metadata"]["annotations"], self._annotations = dict(foreign) | ours, ours
        status = {"loadBalancer": {"ingress": [{"ip": self.address}]}}
        spec = {"type": kind, "clusterIPs": [self.address]}
        if balancer_class := given.get("spec", {}).get("loadBalancerClass"):
            spec["loadBalancerClass"] = balancer_class
        self.api.put(service | {"spec": spec, "status": status})
        self.api.put(gateway | {"status": {"addresses": [{"type": "IPAddress", "value": self.address}]}})

    def _roll_out(self):
        self._run_gateway()
        self.mirrors()
        for kind in ("Deployment", "DaemonSet"):
            for key, tree in self.api.objects(kind).items():
                if key[1] != "peerd" and self._templates.get(key) != tree["spec"]["template"]:
                    self._templates[key] = deepcopy(tree["spec"]["template"])
                    self.restarts.append(key[1])
                    status = tree.get("status", {}) | {"observedGeneration": 1000}
                    self.api.put(tree | {"apiVersion": "apps/v1", "kind": kind, "status": status})
                    if key[0] == self.namespace:
                        self._start(key[1])

    def _start(self, name):
        if name.startswith("istiod"):
            data = (self.get("Secret", "cacerts") or self.get("Secret", "istio-ca-secret"))["data"]
            roots = base64.b64decode(data.get("root-cert.pem") or data["ca-cert.pem"]).decode()
            self.issuer = public_key_sha256(pem.read_certificates(base64.b64decode(data["ca-cert.pem"]))[0])
            tree = tree_of("v1", "ConfigMap", "istio-ca-root-cert", self.namespace)
            self.api.put(tree | {"data": {"root-cert.pem": roots}})
        elif name == "ztunnel":
            self.trusted = self.get("ConfigMap", "istio-ca-root-cert")["data"]["root-cert.pem"].encode()

    def state(self):
        """Return all that the commands may change. Of their own Secrets, only the names count."""
        state = {"releases": deepcopy(self.releases), "trusted": self.trusted}
        for kind in ("Namespace", "Secret", "ConfigMap", "Deployment", "DaemonSet", "Gateway", "ProxyConfig"):
            for key, tree in self.api.objects(kind).items():
                spec = tree.get("spec", {})
                data = None if key[1].startswith("peerd-join") else tree.get("data")
                state[kind, *key] = (
                    tree["metadata"].get("labels"),
                    data,
                    spec.get("template", {}).get("spec", spec),
                )
        return deepcopy(state)


class Meshes:
    def __init__(self, monkeypatch):
        self.clusters = {}
        self.writes, self.fail_at = 0, None
        self.sync_status, self.names = "synced", []
        for name, value in {
            "cli.contexts.open_clusters": self._open,
            "operate.install.preflight.Preflight.look_at": lambda *_: None,  # first: it imports `run`
            "operate.plan.tools.run": self._helm,
            "operate.install.readiness._look": lambda *_: [],
            "operate.join.linking.read_overview": self._overview,
            "operate.join.takeovers.read_overview": self._overview,
            "operate.links.read_overview": self._overview,
            "cli.card.read_overview": self._overview,
            "operate.link.link_name": str,
            "operate.control_plane.read_from_pod": self._clusterz,
            "operate.join.replacement.names_of": self._names,
            "operate.join.mirrors.read_view": self._mirrors,
            "operate.join.replacement.problems_of": self._problems,
            "operate.join.remote_secrets._PUSH_SECONDS": 0,
        }.items():
            monkeypatch.setattr(f"peerd.{name}", value)

    def add(self, context, *trees):
        self.clusters[context] = IstioCluster(self, context, trees)
        return self.clusters[context]

    def run(self, line, answer="y", fail_at=None):
        """Run a command. Its write number *fail_at* does not arrive."""
        self.writes, self.fail_at = 0, fail_at
        return CliRunner().invoke(main, [*line.split(), "--wait=0"], input=answer, catch_exceptions=False)

    def state(self):
        return {context: each.state() for context, each in self.clusters.items()}

    def before_write(self):
        self.writes += 1
        if self.writes == self.fail_at:
            raise ApiUnreachableError("interrupted")

    @asynccontextmanager
    async def _open(self, _kubeconfig, contexts, _namespaces):
        yield tuple(self.clusters[each] for each in contexts)

    def _helm(self, commands, _seconds=None, **_):
        if "--dry-run" in commands or "helm template" in commands:
            return "{}"
        context, verb, name = re.search(
            r"--kube-context (\S+) (upgrade --install|uninstall|get values) (\w+)", commands
        ).groups()
        cluster = self.clusters[context]
        if verb == "get values":
            if name not in cluster.releases:
                raise NotDoneError("Error: release: not found")
            return json.dumps(cluster.releases[name])
        self.before_write()
        if verb == "uninstall":
            cluster.releases.pop(name, None)
            cluster.api.delete("Deployment" if name == "peerd" else "Gateway", cluster.namespace, name)
            cluster.api.delete("Service", cluster.namespace, name)
            return ""
        values = yaml.safe_load(commands.split("END")[1].removeprefix("'"))
        former = cluster.releases.get(name, {})
        cluster.releases[name] = with_defaults(values, former if "reuse-values" in commands else {})
        if name == "peerd":
            tree = peerd(values["mode"], values["clusterId"], cluster.namespace, values["revision"])
            for key, value in values.get("settings", {}).items():
                tree["spec"]["template"]["spec"]["containers"][0]["args"].append(f"--{key}={value}")
            cluster.api.put(tree)
        else:
            cluster.install_gateway(former)
        return ""

    async def _overview(self, cluster):
        if "peerd" not in cluster.releases:
            raise NotDoneError(f"{cluster}: no peerd runs")
        values, text = (
            cluster.releases["peerd"],
            cluster.get("ConfigMap", "istio-ca-root-cert")["data"]["root-cert.pem"],
        )
        roots = (
            Certificate(public_key_sha256(root), "cluster.local")
            for root in pem.read_certificates(text.encode())
        )
        own = public_key_sha256((await read_ca(cluster, cluster.namespace)).bundle.signing_roots[0])
        return cards.overview(
            values["clusterId"],
            network=values["network"],
            mode=RunMode.ADDON,
            ca_address="istiod:15012",
            certificates=Certificates((Certificate(cluster.issuer),), tuple(roots), text, root=own),
            gateway=GatewayPart(
                cluster.namespace,
                "istio-eastwest",
                (ShownAddress("IPAddress", cluster.address, 15008, 15012),),
            ),
        )

    async def _mirrors(self, site):
        return site.cluster.mirrors()

    async def _names(self, _site):
        return self.names

    async def _problems(self, site):
        return site.cluster.problems

    async def _clusterz(self, cluster, *_, **_options):
        rows = [
            {"id": key, "secretName": f"{cluster.namespace}/{name}", "syncStatus": self.sync_status}
            for key, name in cluster.registered.items()
        ]
        return json.dumps(rows).encode()


def peerd(mode, name, namespace=SYSTEM, revision=""):
    labels = {"app.kubernetes.io/name": "peerd", "istio.io/rev": revision}
    pod = {"containers": [{"args": [f"--mode={mode}", f"--cluster-id={name}"]}]}
    spec = {"replicas": 1, "selector": {"matchLabels": labels}, "template": {"metadata": {}, "spec": pod}}
    return tree_of("apps/v1", "Deployment", "peerd", namespace, labels=labels) | {"spec": spec}
