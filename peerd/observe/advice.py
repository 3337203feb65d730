"""The first steps to fix each problem on the dashboard. docs/reference/checks.md has the details."""

from typing import NamedTuple

PAGE = "docs/reference/checks.md"


class Advice(NamedTuple):
    """A suggested fix. Backticks mark a command, a name or a field. `section` is a section of PAGE."""

    text: str
    section: str = ""

    def __str__(self) -> str:
        return f"{self.text} More: `{PAGE}#{self.section}`." if self.section else self.text


ADVICE: dict[str, Advice] = {
    "ready": Advice(
        "Wait a minute. Then look at the problems on this page: a permission may be missing, or a file may"
        " not be readable.",
        "rights",
    ),
    "writer": Advice("Give peerd's account the same permissions that the Helm chart grants.", "writer"),
    "withheld": Advice(
        "Wait until these peers have connected. If a cluster no longer exists, delete its Gateway."
    ),
    "certs": Advice("Make a new CA: `peerd certs rotate`.", "certs"),
    "roots": Advice("Add a new root to every cluster, then change the CAs: `peerd certs rotate`.", "roots"),
    "rotation": Advice(
        "Fix the reported cause. `peerd certs rotate --contexts` checks that a step is safe.", "roots"
    ),
    "data": Advice("Look at the gateway's Service, its load balancer and the firewalls.", "data"),
    "pods-silent": Advice(
        "Look at the routes and firewalls between the clusters, and at NetworkPolicies for port 15008.",
        "data",
    ),
    "traffic": Advice(
        "Look at the cluster's row under Peers. The callers' ztunnels log each failed connection.",
        "data",
    ),
    "prometheus": Advice(
        "Correct `--prometheus-url`, `--prometheus-token-file` or `--prometheus-ca-file`,"
        " or configure Prometheus to read the metrics of ztunnels."
    ),
    "ztunnel-metrics": Advice(
        "If this lasts, let peerd reach port 15020 of the ztunnels, or set `--prometheus-url`."
        " `--count-traffic=off` ends the counting."
    ),
    "drift": Advice("Correct the addresses of the Gateway: `peerd multicluster link`.", "drift"),
    "trust": Advice(
        "The status of the link's Gateway says what is missing, or when calls will work.", "trust"
    ),
    "imports": Advice("Correct the refused resources in the peer's cluster. `/debug/peers` lists them all."),
    "services": Advice(
        "In each cluster, read the condition Reachable: `kubectl get service NAME -o yaml`.", "services"
    ),
    "services-unreachable": Advice("The cluster's row under Peers says what does not answer.", "calls"),
    "services-stale": Advice("The cluster's row under Peers says why the cluster does not answer.", "peers"),
    "conflict": Advice(
        "Make the Services equal in all clusters. Until then the oldest Service wins.", "services"
    ),
    "differences": Advice(
        "Run `peerd multicluster check --only differences` with the contexts of these clusters to see how."
        " If it is meant, annotate the Service with `peering.peerd.io/may-differ`.",
        "differences",
    ),
    "ztunnel-missing": Advice("Look at the DaemonSet ztunnel: its Pods, their logs, and the node's taints."),
    "ztunnel-silent": Advice("If this lasts, look at the ztunnel's log. It says why it cannot connect."),
    "clients": Advice("Correct the object that the reason names, or update the client."),
    "clients-stale": Advice("If the client stays stale, look at its log and restart the client."),
}
