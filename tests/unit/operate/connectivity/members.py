"""Clusters as `peerd multicluster test` sees them."""

from itertools import count
from types import SimpleNamespace

from peerd.model.mode import RunMode
from peerd.operate.connectivity.plan import Member
from peerd.operate.links import Link, Side

_numbers = count(1)


def member(
    name,
    *linked,
    network="",
    trust_domain="cluster.local",
    domain="mesh.internal",
    global_names=True,
    mode=RunMode.STANDALONE,
):
    overview = SimpleNamespace(cluster=name, network=network or f"{name}-net", trust_domain=trust_domain)
    overview.global_names, overview.cluster_domain = global_names, "cluster.local"
    overview.mode = mode
    links = tuple(Link({"metadata": {"namespace": "istio-system", "name": "peer"}}, each) for each in linked)
    replica = {"spec": {"nodeName": "node", "containers": [{"name": "peerd", "image": "peerd:1"}]}}
    return Member(
        Side(SimpleNamespace(option=f"--context {name}"), overview, links), next(_numbers), domain, (replica,)
    )
