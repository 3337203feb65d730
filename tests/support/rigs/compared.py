"""Derived clusters that serve `shop/reviews`, and exchange their summaries in encoded form."""

import msgspec

from peerd.model.changes import ImportChange, PeerChange
from peerd.model.federation import Freshness, PeerView
from peerd.model.kube.meta import ObjectKey
from peerd.peering.core.resources import decode_federated_service, service_payload
from tests.support.builders import kube_objects
from tests.support.rigs.clusters import Cluster, put, remote_gateway, service, system

NAME = "shop/reviews.shop.mesh.internal"
REVIEWS = {"app": "reviews"}


def reviews(waypoint="", may_differ="", name="reviews", **spec):
    labels = {"solo.io/service-scope": "global"} | ({"istio.io/use-waypoint": waypoint} if waypoint else {})
    return service(name, labels, annotations={"peering.peerd.io/may-differ": may_differ}, **spec)


def labelled_pod(number=1, app="reviews", **labels):
    tree = kube_objects.pod(f"{app}-{number}", app, f"10.1.0.{number}")
    tree["metadata"]["labels"] |= labels
    return put("Pod", tree)


def policy(name, *rules, labels=None, namespace="shop", annotations=None, **spec):
    spec |= {"rules": list(rules)} | ({} if labels is None else {"selector": {"matchLabels": labels}})
    metadata = {"name": name, "namespace": namespace, "annotations": annotations or {}}
    return put("AuthorizationPolicy", {"metadata": metadata, "spec": spec})


def callers(*principals):
    return {"from": [{"source": {"principals": list(principals)}}]}


def mtls(name, mode, labels=None, *, namespace="shop", created="", ports=None):
    spec = {"mtls": {"mode": mode}, "portLevelMtls": {port: {"mode": m} for port, m in (ports or {}).items()}}
    spec |= {"selector": {"matchLabels": labels}} if labels else {}
    metadata = {"name": name, "namespace": namespace, "creationTimestamp": created}
    return put("PeerAuthentication", {"metadata": metadata, "spec": spec})


def cluster(name, *objects, **settings):
    """Return a cluster with a trust domain of its own, and links to the others."""
    links = [
        remote_gateway(each, each, "198.51.100.20") for each in ("east", "west", "north") if each != name
    ]
    settings.setdefault("trust_domain", f"{name}.example")
    return Cluster(name, [system(name), *links, *objects], **settings)


def serving(name, *objects, **settings):
    """The same with the Service and one Pod. *objects* may replace them."""
    return cluster(name, reviews(), labelled_pod(version="v1", tier="back"), *objects, **settings)


def hear(home, *peers, freshness=Freshness.FRESH):
    """Import the services of *peers*. Return the comparison of `reviews` as *home* sees it."""
    for peer in peers:
        key = ObjectKey("istio-system", peer.info.cluster)
        view = PeerView(key, msgspec.structs.replace(peer.info, lineage="1"), freshness)
        received = {name: decode_federated_service(service_payload(s)) for name, s in peer.exports.items()}
        home.apply([PeerChange(key, view), *(ImportChange(key, *each) for each in received.items())])
    return home.world.served_names.differences.of(NAME)
