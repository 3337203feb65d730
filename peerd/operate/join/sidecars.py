"""What `join` checks and says in a cluster that has only sidecars."""

from peerd.kube.resources import DAEMON_SET
from peerd.operate.join.site import Plan, Site
from peerd.operate.namespaces import component_namespaces
from peerd.operate.trees import key_of, label


async def check(plan: Plan, site: Site) -> None:
    """Refuse a cluster that only seems to have no ztunnel, and tell a new one what its calls need."""
    if site.istio.ztunnels:
        return
    for namespace in sorted(await component_namespaces(site.cluster, ())):
        for tree in await site.cluster.client.list(DAEMON_SET, namespace):
            if label(tree["spec"]["template"], "app") == "ztunnel":
                plan.refuse(
                    site,
                    f"it has no ztunnel that istiod trusts; name the account of DaemonSet {key_of(tree)} in"
                    " istiod's values trustedZtunnelNamespace and trustedZtunnelName",
                )
                return
    if not site.peerd:
        plan.notes.append(
            f"{site}: it has only sidecars. They reach the sidecars of other clusters; calls to and from"
            " ambient Pods need a bridge (docs/optional/sidecars.md)"
        )
