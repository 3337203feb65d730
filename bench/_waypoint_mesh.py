"""The objects of each cluster in `bench.addon waypoints`.

A namespace has 20 shared Services and a waypoint. Each Service has three Pods, a third have a route and a
policy, and a tenth have two subsets. One in a hundred has no waypoint, so that ztunnels see the peers too.
"""

from collections.abc import Iterator

from bench import _kube_cluster as cluster
from peerd.operate.trees import Tree
from tests.support.builders import attached, drafts, kube_objects
from tests.support.rigs.addon import BY_RULE, IN_MESH, PROFILE
from tests.support.rigs.bare_istiod.objects import endpoint_slice, waypoint

IN_NAMESPACE, PODS, WITH_SUBSETS = 20, 3, 10
_NODES = 60


def namespace_of(service: int) -> str:
    return f"team-{service // IN_NAMESPACE}"


def host_of(service: int) -> str:
    return f"app-{service}.{namespace_of(service)}.svc.cluster.local"


def has_waypoint(service: int) -> bool:
    return service % 100 != IN_NAMESPACE - 1


def waypoint_ip(service: int) -> str:
    return "10.2.{}.{}".format(*divmod(service // IN_NAMESPACE + 1, 256))


def pods_of(service: int, services: int, release: int = 0) -> list[Tree]:
    """Return the Pods of a Service. Each *release* has new names, addresses and versions."""
    first = service + release * PODS * services
    pods = cluster.make_pods(range(first, first + PODS * services, services), services)
    for number, pod in enumerate(pods):
        is_canary = not number and not service % WITH_SUBSETS
        pod["metadata"]["namespace"] = namespace_of(service)
        pod["metadata"]["labels"]["version"] = f"v{release + is_canary}"
        pod["spec"]["nodeName"] = f"node-{(PODS * service + number) % _NODES}"
    return pods


def subsets_of(service: int, release: int = 0) -> list[Tree]:
    """Return the DestinationRule and the VirtualService of a Service, if it has subsets."""
    if service % WITH_SUBSETS:
        return []
    name, host = (f"app-{service}", namespace_of(service)), host_of(service)
    weights = {f"v{release}": 90, f"v{release + 1}": 10}
    subsets = [{"name": version, "labels": {"version": version}} for version in weights]
    route = [
        {"destination": {"host": host, "subset": to}, "weight": weight} for to, weight in weights.items()
    ]
    return [
        attached.attached("DestinationRule", *name, host=host, subsets=subsets),
        attached.attached("VirtualService", *name, hosts=[host], http=[{"route": route}]),
    ]


def objects(services: int, network: str) -> list[list[Tree]]:
    """Return the Namespaces, the Services with their fixed addresses, and all other objects."""
    every = list(_objects(services, network))
    first = [[tree for tree in every if tree["kind"] == kind] for kind in ("Namespace", "Service")]
    return [*first, [tree for tree in every if tree["kind"] not in {"Namespace", "Service"}]]


def _objects(services: int, network: str) -> Iterator[Tree]:
    _, nodes, owners, _ = cluster.manifests(_NODES, services, 0)
    gateway, _, replica = drafts.running_gateway()
    yield kube_objects.namespace(kube_objects.SYSTEM, {"topology.istio.io/network": network})
    yield kube_objects.kube_object("ConfigMap", "istio", kube_objects.SYSTEM, data={"mesh": PROFILE})
    yield from (*nodes, gateway, replica)
    for number, owner in enumerate(owners):
        name, space, pods = f"app-{number}", namespace_of(number), pods_of(number, services)
        if not number % IN_NAMESPACE:
            yield from _namespace(space, waypoint_ip(number))
        labels = BY_RULE if has_waypoint(number) else BY_RULE | {"istio.io/use-waypoint": "none"}
        owner["metadata"] |= {"namespace": space, "labels": labels}
        yield from (owner, *pods, endpoint_slice(owner, *pods), *subsets_of(number))
        if has_waypoint(number) and not number % 3:
            target = attached.TO_SERVICE | {"name": name}
            yield attached.policy(target, name=name, namespace=space, paths=[f"/admin/{number}"])
            if number % WITH_SUBSETS:
                rule = attached.to(**{name: 1}) | {"timeouts": {"request": "5s"}}
                yield attached.attached("HTTPRoute", name, space, parentRefs=[target], rules=[rule])


def _namespace(name: str, ip: str) -> list[Tree]:
    front, *others, gateway = waypoint(space=name, ip=ip)
    front["spec"]["clusterIP"] = gateway["status"]["addresses"][0]["value"] = ip.replace("10.2.", "10.98.", 1)
    labels = IN_MESH | {"istio.io/use-waypoint": "waypoint"}
    return [kube_objects.namespace(name, labels), front, *others, gateway]
