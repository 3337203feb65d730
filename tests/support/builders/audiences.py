"""Objects for tests of `export-to` and `importers`. The CA of a cluster has the key `key_of(cluster)`."""

from hashlib import sha256

from peerd.model.keys import EXPORT_TO, IMPORTERS
from tests.support.builders.kube_objects import kube_object
from tests.support.rigs import clusters

GLOBAL = {"solo.io/service-scope": "global"}


def key_of(cluster):
    return sha256(cluster.encode()).hexdigest()


def link(cluster, *, ca=None, network="", labelled=True, automatic=False):
    """Return a link, pinned to the CA of cluster *ca*, by default its own. With "" it is not pinned."""
    ca = cluster if ca is None else ca
    labels = {"topology.istio.io/cluster": cluster} if labelled else {}
    return clusters.remote_gateway(
        f"istio-remote-peer-{cluster}",
        network or f"{cluster}-net",
        f"192.0.2.{int(key_of(cluster)[:2], 16) % 250 + 1}",
        labels=labels | ({"peerd.io/generated": "true"} if automatic else {}),
        annotations={"peering.peerd.io/issuer-sha256": key_of(ca)} if ca else {},
    )


def exported(name, export_to=None, labels=None, **options):
    annotations = None if export_to is None else {EXPORT_TO.name: export_to}
    return clusters.service(name, GLOBAL | (labels or {}), annotations=annotations, **options)


def shop(export_to=None):
    annotations = None if export_to is None else {EXPORT_TO.name: export_to}
    return clusters.put("Namespace", kube_object("Namespace", "shop", annotations=annotations))


def system(importers=None, more=None):
    """Return the system Namespace of a cluster on `west-net`."""
    annotations = None if importers is None else {IMPORTERS.name: importers, **(more or {})}
    labels = {"topology.istio.io/network": "west-net"}
    return clusters.put(
        "Namespace", kube_object("Namespace", "istio-system", labels=labels, annotations=annotations)
    )
