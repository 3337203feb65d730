"""Objects for a bare API server, where no controller makes EndpointSlices or the Pods of a Gateway."""

from peerd.derive.istiod_flags import installed_flags
from peerd.operate.trees import Tree
from tests.support.apiserver import ApiServer
from tests.support.builders.kube_objects import SYSTEM, deployment, kube_object, namespace, pod, service

WAYPOINT_IP = "10.244.250.1"
WAYPOINT_LABELS = {"gateway.istio.io/managed": "istio.io-mesh-controller"}


def create(api: ApiServer, *manifests: Tree) -> None:
    """Create or change the objects, with their status. A slice gets the uids of its Pods."""
    for manifest in manifests:
        for endpoint in manifest.get("endpoints", ()):
            if target := endpoint.get("targetRef"):
                stored = api.admin.get(kube_object("Pod", target["name"], target["namespace"]))
                target["uid"] = stored["metadata"]["uid"]
        api.admin.apply(manifest)
        if manifest.get("status"):
            api.admin.set_status(manifest, manifest["status"])


def system(network: str) -> list[Tree]:
    """Return the system namespace, and the Deployment in which peerd reads istiod's flags."""
    flags = [{"name": name, "value": value} for name, value in installed_flags().items()]
    return [
        namespace(SYSTEM, {"topology.istio.io/network": network}),
        deployment("istiod", {"name": "discovery", "image": "pilot", "env": flags}),
    ]


def endpoint_slice(owner: Tree, *pods: Tree) -> Tree:
    """Return the EndpointSlice of the Service *owner*, whose target ports are numbers."""
    name, space = owner["metadata"]["name"], owner["metadata"]["namespace"]
    return kube_object(
        "EndpointSlice",
        name,
        space,
        labels={"kubernetes.io/service-name": name},
        addressType="IPv4",
        ports=[
            {"name": port.get("name", ""), "port": port.get("targetPort", port["port"])}
            for port in owner["spec"]["ports"]
        ],
        endpoints=[
            {
                "addresses": [member["status"]["podIP"]],
                "conditions": {"ready": all(c["status"] == "True" for c in member["status"]["conditions"])},
                "nodeName": member["spec"]["nodeName"],
                "targetRef": {"kind": "Pod", "namespace": space, "name": member["metadata"]["name"]},
            }
            for member in pods
        ],
    )


def with_slice(owner: Tree, *pods: Tree) -> list[Tree]:
    return [owner, *pods, endpoint_slice(owner, *pods)]


def waypoint(name: str = "waypoint", space: str = "shop", ip: str = WAYPOINT_IP) -> list[Tree]:
    """Return a running waypoint."""
    labels = WAYPOINT_LABELS | {"gateway.networking.k8s.io/gateway-name": name}
    proxy = pod(name, name, ip, namespace=space, ambient=False)
    proxy["metadata"]["labels"] |= labels
    port = {"name": "mesh", "port": 15008}
    front = service(name, labels, ports=(port,), namespace=space)
    addresses = {"IPAddress": front["spec"]["clusterIP"], "Hostname": f"{name}.{space}.svc.cluster.local"}
    spec = {"gatewayClassName": "istio-waypoint", "listeners": [port | {"protocol": "HBONE"}]}
    status = {"addresses": [{"type": kind, "value": value} for kind, value in addresses.items()]}
    return [*with_slice(front, proxy), kube_object("Gateway", name, space, spec=spec, status=status)]


def remote_secret(cluster: str, api: ApiServer) -> Tree:
    """Return the Secret with which an istiod reads *api* as the cluster of that name."""
    return kube_object(
        "Secret",
        f"istio-remote-secret-{cluster}",
        SYSTEM,
        labels={"istio/multiCluster": "true"},
        stringData={cluster: api.kubeconfig().read_text()},
    )
