"""Clusters as `peerd multicluster test` sees them."""

from types import SimpleNamespace

from peerd.operate.connectivity.plan import Member
from peerd.operate.links import Link, Side


def member(name, *linked, network="", trust_domain="cluster.local", domain="mesh.internal"):
    overview = SimpleNamespace(cluster=name, network=network or f"{name}-net", trust_domain=trust_domain)
    links = tuple(Link({"metadata": {"namespace": "istio-system", "name": "peer"}}, each) for each in linked)
    replica = {"spec": {"nodeName": "node", "containers": [{"name": "peerd", "image": "peerd:1"}]}}
    return Member(
        Side(SimpleNamespace(option=f"--context {name}"), overview, links), name, domain, (replica,)
    )
