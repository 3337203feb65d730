"""The YAML format of scenarios: one file has several clusters, changes to them, and expected answers.

    proves: one sentence
    covers: [names, istio 57395]       # features, faults, decisions and issues of Istio
    clusters:
      west:                            # on network `west`; a list, or a mapping with `objects`
        - Service shop/reviews: {labels: {solo.io/service-scope: global}}
        - Pods shop/reviews in us/us-1: 2
      east: []
    links: [east -> west]              # an istio-remote Gateway in east that leads to west
    ask:
      east calls reviews.shop.mesh.internal: west
    then:
      - step: nobody is left
        change: {west: [Pods shop/reviews in us/us-1: 0]}
        ask: {...}

An object is `<Kind> <namespace>/<name>: {labels, annotations, created, status, ...}`. All other keys go into
its `spec`. There are these shorthands:

  Pods <ns>/<app> [in <region>/<zone>]: a number, or a mapping with these optional keys:
        count, ready, outside, account, node, labels, ports, ips,
        subdomain (each Pod then has its name as its hostname, as in a StatefulSet)
  Waypoint <ns>/<name>: a number of Pods; the Gateway and the Service are made too
  Segment <name>
  Gone <Kind> <ns>/<name>

A step may also have `peers: {east -> west: stale | expired | fresh | cut}`, `link` and `unlink`.
A question is `<cluster> [at <region>/<zone>] [on <node>] [in <namespace>] calls <host>[:<port>]`.
tests/support/oracles/paths.py defines the answers.
"""

import re
from typing import Any

import yaml

from peerd.model.address import Locality
from peerd.model.changes import Change, ObjectChange, PeerChange, TakeoverChange
from peerd.model.federation import Freshness, PeerInfo, PeerView
from peerd.model.kube.meta import ObjectKey
from tests.support.oracles.paths import answers, words
from tests.support.oracles.views import view
from tests.support.oracles.ztunnel_choice import Client
from tests.support.rigs.clusters import Cluster, Exports, exports_to, gone, imports, put, withdrawals

SYSTEM = "istio-system"
_LINK = re.compile(r"(\S+) -> (\S+)(?: as (\S+))?")
QUESTION = re.compile(
    r"(?P<cluster>\S+)(?: at (?P<region>[^/ ]+)/(?P<zone>\S+))?(?: on (?P<node>\S+))?(?: in (?P<ns>\S+))?"
    r" calls (?P<host>[^:\s]+)(?::(?P<port>\d+))?"
)


class Link:
    """An istio-remote Gateway from one cluster to another, and the imports that come through it."""

    def __init__(self, text):
        match = _LINK.fullmatch(text)
        if match is None:
            raise ValueError(f"{text!r} is not a link; write `east -> west`")
        self.home, self.to, name = match.groups()
        self.key = ObjectKey(SYSTEM, name or self.to)
        self.freshness = Freshness.FRESH
        self.cut = False
        self.info: PeerInfo | None = None
        self.exports: Exports = ({}, {})  # what was imported

    def changes(self, peer, home):
        """Return the changes that the importer of *home* would pass to derivation now."""
        before = self.exports
        if not self.cut:
            self.exports, self.info = exports_to(home, peer), peer.info
        peer_view = PeerChange(self.key, PeerView(self.key, self.info, self.freshness))
        return [peer_view, *withdrawals(self.key, before, self.exports), *imports(self.key, self.exports)]


class Scenario:
    """The clusters of one file, all with *settings* (peerd/model/mesh.py). Run it with `play` or `steps`."""

    def __init__(self, path, **settings):
        self._common = settings
        self.script: dict[str, Any] = yaml.safe_load(path.read_text("utf-8"))
        self.clusters: dict[str, Cluster] = {}
        self.links: dict[str, Link] = {}
        self._settings: dict[str, dict[str, Any]] = {}
        self._objects: dict[str, dict[tuple[str, ObjectKey], Change]] = {}
        self._pods: dict[tuple[str, str], int] = {}
        self._places: dict[str, int] = {}
        for name, tree in self.script["clusters"].items():
            self._start(name, tree)

    def play(self):
        """Yield each step after it has happened."""
        start = {"step": "start", "link": self.script.get("links", []), "ask": self.script.get("ask", {})}
        for step in (start, *self.script.get("then", [])):
            self._do(step)
            yield step

    def steps(self):
        """For each step, yield its name, its wrong answers, and the view of each changed cluster."""
        before = {}
        for step in self.play():
            views = {name: view(cluster) for name, cluster in self.clusters.items()}
            changed = {name: each for name, each in views.items() if before.get(name) != each}
            before = views
            yield step["step"], self.wrong(step.get("ask") or {}, self.clusters), changed

    def objects(self, name):
        return [
            change.object
            for change in self._objects[name].values()
            if isinstance(change, ObjectChange) and change.object is not None
        ]

    def afresh(self):
        """Build the clusters again from their present objects, which are applied in reverse order."""
        fresh = {
            name: Cluster(name, [*reversed(changes.values())], **self._settings[name])
            for name, changes in self._objects.items()
        }
        for link in reversed(self.links.values()):
            peer_view = PeerChange(link.key, PeerView(link.key, link.info, link.freshness))
            imported = reversed(imports(link.key, link.exports))
            fresh[link.home].apply([*self._remembered(link.home), *imported, peer_view])
        return fresh

    def _remembered(self, name):
        """Return the state that survives a restart, except objects and imports."""
        return [TakeoverChange(service, each) for service, each in self.clusters[name].takeovers.items()]

    # -- what happens ------------------------------------------------------------------------------------

    def _start(self, name, tree):
        given = dict(tree) if isinstance(tree, dict) else {"objects": tree or []}
        network, segment = given.get("network", name), given.get("segment")
        self._settings[name] = dict(self._common) | {
            key: given[key.replace("_", "-")]
            for key in ("trust_domain", "domain")
            if key.replace("_", "-") in given
        }
        self.clusters[name] = Cluster(name, **self._settings[name])
        self._objects[name] = {}
        labels = {"topology.istio.io/network": network} if network else {}
        if segment:
            labels["admin.solo.io/segment"] = segment
        self._apply(name, [put("Namespace", {"metadata": {"name": SYSTEM, "labels": labels}})])
        self._apply(name, self._all(name, given.get("objects") or []))

    def _do(self, step):
        for name, entries in (step.get("change") or {}).items():
            self._apply(name, self._all(name, entries))
        for entry in step.get("link") or []:
            text, options = next(iter(entry.items())) if isinstance(entry, dict) else (entry, {})
            link = self.links.setdefault(text, Link(text))
            self._apply(link.home, [self._gateway(link, dict(options))])
        for text in step.get("unlink") or []:
            link = self.links.pop(text)
            self._apply(link.home, [gone("Gateway", *_parts(link.key)), PeerChange(link.key, None)])
            self._apply(link.home, withdrawals(link.key, link.exports))
        for text, word in (step.get("peers") or {}).items():
            link = self.links[text]
            link.cut = word != "fresh"
            link.freshness = Freshness.FRESH if word == "cut" else Freshness(word)
        for link in self.links.values():
            home = self.clusters[link.home]
            home.apply(link.changes(self.clusters[link.to], home))

    def _apply(self, name, changes):
        changes = [*self._new_namespaces(name, changes), *changes]
        for change in changes:
            if isinstance(change, ObjectChange):
                if change.object is None:
                    del self._objects[name][change.kind, change.key]
                else:
                    self._objects[name][change.kind, change.key] = change
        self.clusters[name].apply(changes)

    def _new_namespaces(self, name, changes):
        """Return changes that create any missing namespaces. An API server would require them too."""
        put_here = [each for each in changes if isinstance(each, ObjectChange) and each.object is not None]
        there = {key.name for kind, key in self._objects[name] if kind == "Namespace"}
        there |= {each.key.name for each in put_here if each.kind == "Namespace"}
        wanted = {each.key.namespace for each in put_here if each.key.namespace}
        return [put("Namespace", {"metadata": {"name": each}}) for each in sorted(wanted - there)]

    def wrong(self, ask, clusters):
        """Return the questions with a wrong answer. The answers are computed from *clusters*."""
        mismatches = []
        for question, expected in ask.items():
            answer = self.answer(question, clusters)
            if answer != expected:
                mismatches.append(f"{question}: {answer}, not {expected}")
        return mismatches

    def answer(self, question, clusters):
        parsed = QUESTION.fullmatch(question)
        if parsed is None:
            raise ValueError(f"{question!r} is not a question; write `east calls a.b.mesh.internal:80`")
        name = parsed["cluster"]
        client = Client(
            clusters[name].network,
            parsed["ns"] or "client",
            name,
            parsed["node"] or "",
            Locality(parsed["region"] or "", parsed["zone"] or ""),
        )
        return words(answers(clusters, client, parsed["host"], int(parsed["port"] or 80)))

    # -- shorthands --------------------------------------------------------------------------------------

    def _all(self, cluster, entries):
        changes = []
        for entry in entries:
            text, body = next(iter(entry.items())) if isinstance(entry, dict) else (entry, {})
            changes += self._entry(cluster, text, body)
        return changes

    def _entry(self, cluster, text, body):
        kind, _, place = text.partition(" ")
        match kind:
            case "Pods":
                return self._some_pods(cluster, place, body if isinstance(body, dict) else {"count": body})
            case "Waypoint":
                return self._waypoint(cluster, place, body if isinstance(body, dict) else {"pods": body})
            case "Segment":
                return [put(kind, {"metadata": {"name": place, "namespace": SYSTEM}, "spec": body})]
            case "Gone":
                kind, _, place = place.partition(" ")
                namespace, _, name = place.rpartition("/")
                return [gone(kind, namespace, name)]
        namespace, _, name = place.rpartition("/")
        rest = dict(body or {})
        meta = {
            "name": name,
            "namespace": namespace,
            "creationTimestamp": str(rest.pop("created", "2026-01-01T00:00:00Z")),
            "labels": rest.pop("labels", {}),
            "annotations": rest.pop("annotations", {}),
        }
        tree = {"metadata": meta}
        for part in ("status", "data"):
            if part in rest:
                tree[part] = rest.pop(part)
        if kind == "Service":
            rest = _service_spec(name, namespace, rest)
        if rest:
            tree["spec"] = rest
        return [put(kind, tree)]

    def _some_pods(self, cluster, text, body):
        """Return the changes that scale an app's Pods in one locality. Extra Pods are deleted."""
        owner, _, place = text.partition(" in ")
        namespace, _, app = owner.partition("/")
        suffix = f"-{place.partition('/')[2]}" if place else ""
        count = body.get("count", 1)
        ready = body.get("ready", count)
        before = self._pods.get((cluster, text), 0)
        self._pods[cluster, text] = count
        at = self._places.setdefault(text, len(self._places) + 1)
        index, ips = list(self._settings).index(cluster), body.get("ips")
        node = body.get("node", place.replace("/", "-"))
        puts = []
        if place:
            region, _, zone = place.partition("/")
            labels = {"topology.kubernetes.io/region": region, "topology.kubernetes.io/zone": zone}
            puts.append(put("Node", {"metadata": {"name": node, "labels": labels}}))
        for number in range(count):
            tree = {
                "metadata": {
                    "name": f"{app}{suffix}-{number}",
                    "namespace": namespace,
                    "labels": {"app": app, **body.get("labels", {})},
                    "annotations": {} if body.get("outside") else {"ambient.istio.io/redirection": "enabled"},
                },
                "spec": {
                    "serviceAccountName": body.get("account", app),
                    "nodeName": node,
                    "containers": [{"name": "app", "ports": body.get("ports", [])}],
                },
                "status": {
                    "phase": "Running",
                    "podIP": ips[number] if ips else f"10.{index}.{at}.{number + 1}",
                    "conditions": [{"type": "Ready", "status": str(number < ready)}],
                },
            }
            if "subdomain" in body:
                name = tree["metadata"]["name"]
                tree["spec"] |= {"hostname": name, "subdomain": body["subdomain"]}
                tree["metadata"]["labels"]["statefulset.kubernetes.io/pod-name"] = name
            puts.append(put("Pod", tree))
        return puts + [gone("Pod", namespace, f"{app}{suffix}-{number}") for number in range(count, before)]

    def _waypoint(self, cluster, place, body):
        namespace, _, name = place.partition("/")
        host = f"{name}.{namespace}.svc.{self._settings[cluster].get('domain', 'cluster.local')}"
        addresses = [{"type": "Hostname", "value": host}]
        listeners = [{"name": "mesh", "port": 15008, "protocol": "HBONE"}]
        gateway = {"gatewayClassName": "istio-waypoint", "listeners": listeners}
        return [
            *self._entry(cluster, f"Gateway {place}", {**gateway, "status": {"addresses": addresses}}),
            *self._entry(cluster, f"Service {place}", {"ports": [15008], **body.get("service", {})}),
            *self._some_pods(cluster, place, {"count": body.get("pods", 1), "ready": body.get("ready", 99)}),
        ]

    def _gateway(self, link, options):
        """The default address is from a range reserved for documentation."""
        number = 10 * (list(self._settings).index(link.to) + 1)
        addresses = [
            {"type": "Hostname" if re.search("[a-z]", value) else "IPAddress", "value": value}
            for value in options.pop("addresses", [f"198.51.100.{number}"])
        ]
        network = options.pop("network", self.clusters[link.to].network)
        tree = {
            "metadata": {
                "name": link.key.name,
                "namespace": SYSTEM,
                "creationTimestamp": str(options.pop("created", "2026-01-01T00:00:00Z")),
                "labels": {
                    **({"topology.istio.io/network": network} if network else {}),
                    **options.pop("labels", {}),
                },
                "annotations": {
                    "gateway.istio.io/service-account": "eastwest",
                    **options.pop("annotations", {}),
                },
            },
            "spec": {
                "gatewayClassName": "istio-remote",
                "addresses": addresses,
                "listeners": [{"name": "mesh", "port": 15008, "protocol": "HBONE"}]
                if options.pop("hbone", True)
                else [{"name": "xds-tls", "port": 15012, "protocol": "TLS"}],
            },
            "status": {"addresses": addresses},
        }
        if options:
            raise ValueError(f"unknown options of a link: {', '.join(options)}")
        return put("Gateway", tree)


def _parts(key):
    return key.namespace, key.name


def _service_spec(name, namespace, spec):
    number = sum(position * ord(letter) for position, letter in enumerate(f"{namespace}/{name}", 1)) % 65_000
    ports = [
        port if isinstance(port, dict) else {"port": port, "name": f"p{port}", "targetPort": port + 8000}
        for port in spec.pop("ports", [80])
    ]
    for port in ports:
        if port["port"] == 15008:
            port["targetPort"] = 15008
        port.setdefault("protocol", "TCP")
    return {
        "clusterIP": f"10.96.{number >> 8}.{number & 255}",
        "selector": {"app": name},
        "ports": ports,
        **spec,
    }
