"""A Gateway, and the installation that runs it."""

import msgspec

from peerd.model.kube.gateway import Gateway


def gateway(name="istio-eastwest", infrastructure=None, **meta):
    """Return a Gateway as the chart makes it."""
    tree = {
        "metadata": {
            "name": name,
            "namespace": "istio-system",
            "uid": "6a0e5c1c-0000-4000-8000-000000000001",
            "labels": {"istio.io/expose-istiod": "15012", "topology.istio.io/network": "east-net"},
            **meta,
        },
        "spec": {
            "gatewayClassName": "istio-eastwest",
            "listeners": [{"name": "cross-network", "port": 15008, "protocol": "HBONE"}],
            **({"infrastructure": infrastructure} if infrastructure else {}),
        },
    }
    return msgspec.convert(tree, Gateway)


def only(manifests, resource):
    (tree,) = [tree for ref, tree in manifests.items() if ref.resource is resource]
    return tree
