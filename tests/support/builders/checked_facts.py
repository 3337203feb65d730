"""Facts of healthy clusters for `peerd multicluster check`. Each test changes one fact."""

import msgspec

from peerd.identity import ca_create, pem
from peerd.model.diagnostic import Level
from peerd.operate.check import report
from peerd.operate.check.catalogue import IDS
from peerd.operate.check.facts import ClusterFacts, Mesh, ReplicaFacts
from peerd.transport.tls import public_key_sha256
from tests.support.builders import kube_objects

NOW = 1_766_400_000.0  # 2025-12-22T10:40:00Z
HOURS_AGO = "2025-12-22T06:00:00Z"
SECONDS_AGO = "2025-12-22T10:39:40Z"


ROOT = ca_create.make_root("test", NOW)
ROOT_KEY = public_key_sha256(ROOT.certificate)


def metadata(name, namespace="istio-system", **more):
    return {"name": name, "namespace": namespace, "creationTimestamp": HOURS_AGO, **more}


def from_helm(chart):
    """Return the labels and annotations that Helm gives the objects of one of Istio's charts."""
    return {
        "labels": {"helm.sh/chart": f"{chart}-1.31.6"},
        "annotations": {"meta.helm.sh/release-name": chart},
    }


def condition(kind, status="True", message="", reason=""):
    return kube_objects.condition(kind, status, message=message, reason=reason, since=HOURS_AGO)


def pod(name, *, ready=True, labels=None, **status):
    return {
        "metadata": metadata(name, labels=labels or {}),
        "spec": {"containers": [{"name": "main", "image": "main:1"}]},
        "status": {
            "phase": "Running",
            "startTime": HOURS_AGO,
            "conditions": [condition("Ready", "True" if ready else "False")],
            **status,
        },
    }


def link(name, cluster="", *, address="203.0.113.7", **annotations):
    """Return an istio-remote Gateway."""
    labels = {"topology.istio.io/cluster": cluster, "topology.istio.io/network": f"{cluster}-net"}
    return {
        "metadata": metadata(name, labels=labels if cluster else {}, annotations=annotations),
        "spec": {
            "gatewayClassName": "istio-remote",
            "addresses": [{"type": "IPAddress", "value": address}],
            "listeners": [
                {"name": "cross-network", "port": 15008, "protocol": "HBONE"},
                {"name": "xds-tls", "port": 15012, "protocol": "TLS"},
            ],
        },
        "status": {
            "conditions": [
                condition("Accepted"),
                condition("gloo.solo.io/PeerConnected"),
                condition("gloo.solo.io/PeeringSucceeded"),
                condition("gloo.solo.io/PeerDataPlaneProgrammed", reason="Reached"),
            ]
        },
    }


def roots_config_map(*roots):
    text = pem.write_certificates(*(root.certificate for root in roots)).decode()
    return {"metadata": metadata("istio-ca-root-cert"), "data": {"root-cert.pem": text}}


def east_west(cluster, **annotations):
    return {
        "metadata": metadata(
            "istio-eastwest", labels={"topology.istio.io/network": f"{cluster}-net"}, annotations=annotations
        ),
        "spec": {"gatewayClassName": "istio-eastwest", "listeners": []},
        "status": {
            "addresses": [{"type": "IPAddress", "value": "203.0.113.9"}],
            "conditions": [condition("Accepted"), condition("Programmed")],
        },
    }


def peer_row(gateway, cluster, state="live", **more):
    """Return a row of `/debug/peers`."""
    return {
        "gateway": gateway,
        "cluster": cluster,
        "state": state,
        "since": HOURS_AGO,
        "reason": "",
        "connected": state in {"live", "syncing"},
        "services": 2,
        "lastHeartbeat": SECONDS_AGO,
        "refused": {},
        "drift": "",
        **more,
    }


def dial(address, failed="", reason="", **more):
    return {"address": address, "host": address.rpartition(":")[0], "failed": failed, "reason": reason} | more


def probe(control=None, data=None):
    return {
        "controlPlane": control or [dial("203.0.113.7:15012")],
        "dataPlane": [dial("203.0.113.7:15008")] if data is None else data,
    }


def overview(cluster, **more):
    ca = {
        "subject": f"O={cluster}",
        "keySha256": f"{cluster}-ca",
        "notBefore": "2025-01-01T00:00:00Z",
        "notAfter": "2027-01-01T00:00:00Z",
    }
    root = {**ca, "subject": "O=root", "keySha256": ROOT_KEY, "notAfter": "2035-01-01T00:00:00Z"}
    return {
        "cluster": cluster,
        "lineage": f"{cluster}-uid",
        "network": f"{cluster}-net",
        "trustDomain": "cluster.local",
        "version": "0.13.0",
        "mode": "standalone",
        "systemNamespace": "istio-system",
        "identity": "spiffe://cluster.local/ns/istio-system/sa/peerd",
        "gateway": {"addresses": []},
        "gatewayNamespaces": dict.fromkeys(("eastWest", "remote"), ("istio-system", "istio-eastwest")),
        "certificates": {
            "chain": [ca],
            "root": ROOT_KEY,
            "roots": [{**root, "trustDomain": "cluster.local"}],
        },
        "writer": {"holder": "peerd-0_1", "here": True, "pending": 0, "leftoverSecrets": []},
        **more,
    }


def replica(cluster, *others, name="peerd-0", **pages):
    """Return the facts of a peerd that is connected to *others*."""
    return ReplicaFacts(
        "istio-system",
        name,
        pages={
            "overview": overview(cluster),
            "peers": [peer_row(f"istio-system/{other}", other) for other in others],
            "diagnostics": [],
            "mirrors": {},
            "affected names": {"names": []},
            "differences": {"compared": 1, "services": [], "more": 0, "notCompared": []},
            **pages,
        },
        probes={f"istio-system/{other}": probe() for other in others},
    )


def cluster(name, *others, replicas=(), **objects):
    """Return a healthy cluster with links to *others*. In keyword names, `_` stands for a space or `-`."""
    defaults = {
        "gateways": (east_west(name), *(link(other, other) for other in others)),
        "peerd pods": (pod("peerd-0"),),
        "istiod pods": (),
        "ztunnel pods": (pod("ztunnel-a"), pod("ztunnel-b")),
        "istio-cni pods": (),
        "gateway pods": (pod("gw-0", labels={"gateway.networking.k8s.io/gateway-name": "istio-eastwest"}),),
        "services": (),
        "policies": (),
        "leases": (),
        "daemon sets": (),
        "generated workload entries": (),
        "peerd deployments": (),
        "istiod deployments": (),
        "namespaces": (
            {"metadata": {"name": "istio-system", "labels": {"topology.istio.io/network": f"{name}-net"}}},
        ),
        "roots": (roots_config_map(ROOT),),
        "istio-cni configuration": (
            {"metadata": metadata("istio-cni-config"), "data": {"AMBIENT_DNS_CAPTURE": "true"}},
        ),
    }
    given = {key.replace("istio_cni", "istio-cni").replace("_", " "): each for key, each in objects.items()}
    return ClusterFacts(name, NOW, defaults | given, replicas=replicas or (replica(name, *others),))


def mesh(*clusters, precheck=False):
    return Mesh(clusters, precheck)


def problems(lines):
    return [each for line in lines for each in line.findings if each.severity > Level.OK]


def one(lines):
    """Return the only problem, together with the report line that contains it."""
    problems = [(line, each) for line in lines for each in line.findings if each.severity > Level.OK]
    assert len(problems) == 1, problems
    return problems[0]


def checked(check, *diagnostics, **more):
    """Return the lines of a check of a healthy cluster whose second replica reports *diagnostics*."""
    second = replica("east", "west", name="peerd-1", diagnostics=msgspec.to_builtins(diagnostics))
    here = cluster("east", "west", replicas=(replica("east", "west"), second, second), **more)
    sections = report.run(mesh(here, cluster("west", "east")), [check] if check else IDS).sections
    return [result.line for each in sections if each.name != "west" for result in each.results]
