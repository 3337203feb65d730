"""NetworkPolicies, and common egress rules."""

IN_NAMESPACE, IN_CLUSTER = {"to": [{"podSelector": {}}]}, {"to": [{"namespaceSelector": {}}]}


def to_namespace(name, **labels):
    """Return a rule for the Pods with these *labels* in one namespace."""
    namespaces = {"matchLabels": {"kubernetes.io/metadata.name": name}}
    return {"to": [{"namespaceSelector": namespaces, "podSelector": {"matchLabels": labels}}]}


def to_ranges(*ranges):
    return {"to": [{"ipBlock": {"cidr": each}} for each in ranges]}


def network_policy(app="", namespace="shop", **rules):
    """Return a policy with *rules* for `ingress` or `egress`. Without an *app*, it selects all Pods."""
    selector = {"matchLabels": {"app": app}} if app else {}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "-".join([app or "all", *rules]), "namespace": namespace},
        "spec": {"podSelector": selector, "policyTypes": [key.title() for key in rules], **rules},
    }
