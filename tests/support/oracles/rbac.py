"""Compares the rights in manifests/base with the rights that peerd used, according to an audit log."""

import http
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from tests.support.apiserver import ApiServer, Request
from tests.support.builders.kube_objects import kube_object
from tests.support.waiting import eventually

BASE = Path(__file__).parents[3] / "manifests" / "base"
NAMESPACE, ACCOUNT = "istio-system", "peerd"
USER = f"system:serviceaccount:{NAMESPACE}:{ACCOUNT}"
_ROLES = (
    "serviceaccount",
    "clusterrole",
    "clusterrolebinding",
    "role",
    "rolebinding",
    "gateways-role",
    "gateways-rolebinding",
)


@dataclass(frozen=True, order=True)
class Grant:
    """One verb on one resource. An empty `namespace` or `name` means all."""

    group: str
    resource: str
    verb: str
    namespace: str = ""
    name: str = ""

    def __str__(self) -> str:
        kind = f"{self.resource}.{self.group}" if self.group else self.resource
        name = f" {self.name}" if self.name else ""
        return f"{self.verb} {kind}{name} in {self.namespace or 'all namespaces'}"

    def covers(self, request: Request) -> bool:
        """Whether this right allowed a request.

        If a role has `resourceNames`, it allows `list` and `watch` only with one of these names in the field
        selector. The audit log then shows that name. If a server-side apply created the object, the request
        also needed the verb `create`.
        """
        verbs = {request.verb}
        if request.verb == "patch" and request.status == http.HTTPStatus.CREATED:
            verbs.add("create")
        return (
            (self.group, self.resource) == (request.group, request.resource)
            and self.verb in verbs
            and self.namespace in ("", request.namespace)
            and self.name in ("", request.name)
        )


def manifests(directory: Path = BASE) -> list[dict[str, Any]]:
    """Return the shipped account, roles and bindings. Each mode has its own *directory* of manifests."""
    return [
        tree
        for name in _ROLES
        if (directory / f"{name}.yaml").exists()
        for tree in yaml.safe_load_all((directory / f"{name}.yaml").read_text())
        if tree is not None
    ]


def install(server: ApiServer) -> Path:
    """Install the shipped account, roles and bindings. Return peerd's kubeconfig with a real token."""
    system = kube_object("Namespace", NAMESPACE)
    succession = yaml.safe_load((BASE / "succession.yaml").read_text())
    for tree in [system, succession, *manifests()]:
        server.admin.apply(tree)
    # A role takes effect as a whole, so it is enough to check one of its rights.
    roles = [grants_of([tree])[0] for tree in manifests() if tree.get("rules")]
    eventually(lambda: all(_allowed(server, grant) for grant in roles), "the granted rights", pause=0.01)
    return server.kubeconfig(server.token(NAMESPACE, ACCOUNT), name=ACCOUNT)


def allow_listing_secrets(server: ApiServer) -> None:
    """Grant what the chart's value `rights.listSecrets` grants."""
    rules = [{"apiGroups": [""], "resources": ["secrets"], "verbs": ["list"]}]
    subjects = [{"kind": "ServiceAccount", "namespace": NAMESPACE, "name": ACCOUNT}]
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "secrets"}
    head = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "metadata": {"name": "secrets", "namespace": NAMESPACE},
    }
    server.admin.apply({**head, "kind": "Role", "rules": rules})
    server.admin.apply({**head, "kind": "RoleBinding", "roleRef": reference, "subjects": subjects})


def bind(server: ApiServer, role: str, account: str) -> None:
    subject = {"kind": "ServiceAccount", "namespace": NAMESPACE, "name": account}
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role}
    server.admin.create(
        kube_object("ClusterRoleBinding", f"{account}-{role}", roleRef=reference, subjects=[subject])
    )


def _allowed(server: ApiServer, grant: Grant) -> bool:
    """Whether the API server already allows *grant*. New roles take a moment to apply."""
    resource, _, subresource = grant.resource.partition("/")
    attributes = {
        "group": grant.group,
        "resource": resource,
        "subresource": subresource,
        "verb": grant.verb,
        "namespace": grant.namespace,
        "name": grant.name,
    }
    review = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SubjectAccessReview",
        "spec": {"user": USER, "resourceAttributes": attributes},
    }
    path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
    return bool(server.admin.request("POST", path, review)["status"]["allowed"])


def granted(directory: Path = BASE) -> list[Grant]:
    return grants_of(manifests(directory))


def grants_of(trees: Iterable[dict[str, Any]]) -> list[Grant]:
    """Return one Grant for each verb and resource that the roles in *trees* allow.

    Wildcards are not allowed.
    """
    return sorted(
        Grant(group, resource, verb, tree["metadata"].get("namespace", ""), name)
        for tree in trees
        for rule in tree.get("rules", ())
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
        for name in rule.get("resourceNames", ("",))
    )


def unused(grants: Iterable[Grant], requests: Iterable[Request]) -> list[Grant]:
    requests = list(requests)
    return [grant for grant in grants if not any(grant.covers(request) for request in requests)]


def refused(requests: Iterable[Request]) -> list[Request]:
    return [request for request in requests if request.refused]
