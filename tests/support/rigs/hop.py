"""A local hop for a derived cluster, and what its routes say."""

from peerd.gateway.manifests import service_of_hop
from peerd.model.changes import TrustChange
from peerd.model.federation import Trust
from tests.support.builders import kube_objects
from tests.support.rigs.clusters import put
from tests.support.rigs.routing import HOST, notes

ISSUER = "a" * 64
SERVICE_IP = "10.96.7.7"
REPLICA_IPS = "10.0.9.1", "10.0.9.2"
HOP_IPS = SERVICE_IP, *REPLICA_IPS


def gateway(value="true", port=15008, name="own"):
    spec = {
        "gatewayClassName": "istio-eastwest",
        "listeners": [{"name": "a", "port": port, "protocol": "HBONE"}],
    }
    tree = kube_objects.kube_object(
        "Gateway", name, "istio-system", annotations=notes(local_hop=value), spec=spec
    )
    return put("Gateway", tree)


def replica(number, **options):
    return put("Pod", _pod(number, **options))


def _pod(number, **options):
    options = {"namespace": "istio-system", "ambient": False, "ports": {"hop": 15007}} | options
    tree = kube_objects.pod(f"own-{number}", "own", f"10.0.9.{number}", **options)
    tree["metadata"]["labels"]["gateway.networking.k8s.io/gateway-name"] = "own"
    return tree


def hop(value="true"):
    return [gateway(value), replica(1), replica(2), TrustChange(Trust(signs=True), ISSUER)]


def hop_of_addon(value="true"):
    """Add the Service that peerd would write."""
    return [*hop(value), put("Service", seen_by_istiod()[0])]


def seen_by_istiod():
    """Return the hop's Service and its Pods."""
    (tree,) = service_of_hop(gateway().object, [15008]).values()
    tree["spec"]["clusterIP"] = SERVICE_IP
    return [{"apiVersion": "v1", "kind": "Service", **tree}, _pod(1), _pod(2)]


def choices(cluster, host, *, port=80, envoy=False):
    """Return the weight of each sequence of attempts, such as "west north west"."""
    route = cluster.hop_routes[f"{host}:{port}"]
    chosen = route.of_envoys if envoy and route.of_envoys is not None else route.choices
    return {_text(choice.attempts): choice.weight for choice in chosen}


def attempts(mesh, host=HOST):
    return set(map(_text, mesh.east.hop_routes[f"{host}:80"].attempts))


def _text(targets):
    return " ".join(key.partition("/")[2].removeprefix("istio-remote-peer-") or "east" for key in targets)


def codes(mesh):
    return {
        (each.object.rpartition("/")[2], each.code)
        for each in mesh.east.diagnostics.values()
        if each.code.startswith("Hop")
    }
