"""What the chart's default values let peerd's token do to Pods and to the objects of others.

test_chart_rights.py has its rights on Secrets, ConfigMaps, Leases and Gateways.
"""

from contextlib import closing
from copy import deepcopy

import msgspec
import pytest

from peerd import __version__
from peerd.gateway import manifests, parameters
from peerd.model.config import ENVOY_IMAGE
from peerd.model.kube.gateway import Gateway
from tests.support.apiserver import ApiFailure
from tests.support.builders.kube_objects import SYSTEM, kube_object, namespace, service
from tests.support.rigs.gateway_objects import INSTALLATION, NEEDED, a_gateway
from tests.support.rigs.mirroring import grant
from tests.support.waiting import eventually_equal

IMAGE = f"peerd:{__version__}"
OURS = {"peerd.io/generated": "true"}
GATEWAY_NAME = "gateway.networking.k8s.io/gateway-name"
ANY_POLICY = f"peerd-{SYSTEM}-gateway-"
NO_ROLE = "is forbidden: User"
"""A part of the refusal of RBAC. The other expectations are the last words of a policy's name."""


def gateway(name="edge", given=None, **changes):
    """Return the objects that peerd writes for a Gateway, by kind."""
    installation = msgspec.structs.replace(
        INSTALLATION, **{"image": IMAGE, "envoy_image": ENVOY_IMAGE, **changes}
    )
    wanted = msgspec.convert(a_gateway(name), Gateway)
    scaled = {"horizontalPodAutoscaler": {"spec": {"maxReplicas": 9}}}
    objects = manifests.workloads(wanted, given or scaled, installation, {"west.example": b"roots"})
    return {
        ref.resource.kind: {"apiVersion": ref.resource.api_version, "kind": ref.resource.kind, **tree}
        for ref, tree in objects.items()
    }


def changed(kind, name="edge", **fields):
    return manifests.merge(deepcopy(gateway(name)[kind]), fields)


def pod(**spec):
    return changed("Deployment", spec={"template": {"spec": spec}})


def labelled(labels):
    return changed("Deployment", spec={"template": {"metadata": {"labels": labels}}})


def entry(kind, name, labels=None, place="shop"):
    spec = {
        "ServiceEntry": {"hosts": ["db.example.com"]},
        "WorkloadEntry": {"address": "192.0.2.1"},
        "ServiceImport": {"type": "ClusterSetIP", "ports": [{"port": 80}]},
    }
    return kube_object(kind, name, place, labels=labels, spec=spec[kind])


def selecting(name, selector, **metadata):
    tree = service(name, namespace=SYSTEM)
    tree["spec"]["selector"] = selector
    tree["metadata"] |= metadata
    return tree


ISTIOD = {"app": "istiod"}
OWNER = {"apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", "name": "ingress", "uid": "1"}
TEMPLATE = {"metadata": {"labels": ISTIOD}, "spec": {"containers": [{"name": "a", "image": "pilot"}]}}
RUNS = {"selector": {"matchLabels": ISTIOD}, "template": TEMPLATE}
OTHERS = (
    kube_object("Deployment", "istiod", SYSTEM, spec=RUNS),
    selecting("istiod", ISTIOD),
    kube_object("ServiceAccount", "istiod", SYSTEM),
    changed("PodDisruptionBudget", "istiod") | {"metadata": {"name": "istiod", "namespace": SYSTEM}},
    changed("HorizontalPodAutoscaler", "kiali") | {"metadata": {"name": "kiali", "namespace": SYSTEM}},
    *(entry(kind, "db") for kind in ("ServiceEntry", "WorkloadEntry", "ServiceImport")),
    entry("ServiceEntry", "autogen.of-a-tenant"),
    entry("ServiceEntry", "a-copy", OURS),
)
NEIGHBOURS = (
    kube_object("ServiceAccount", "istio-reader-service-account", SYSTEM),
    selecting("grafana", {"app": "grafana"}),
    selecting("ingress-istio", {GATEWAY_NAME: "ingress"}, ownerReferences=[OWNER]),
    selecting("second-balancer", {GATEWAY_NAME: "edge"}),
)
CA_KEY = {"name": "cacerts", "key": "ca-key.pem"}
SHELL = {"exec": {"command": ["sh"]}}
VOLUMES = {
    "secret": {"secretName": "cacerts"},
    "hostPath": {"path": "/"},
    "configMap": {"name": "peerd-imports"},
    "persistentVolumeClaim": {"claimName": "data"},
    "csi": {"driver": "secrets.example.com", "nodePublishSecretRef": {"name": "cacerts"}},
    "nfs": {"server": "192.0.2.1", "path": "/"},
    "projected": {"sources": [{"secret": {"name": "cacerts"}}]},
}
OF_CONTAINERS = {
    "another image": {"image": "busybox"},
    "a command": {"command": ["sh"]},
    "other arguments": {"args": ["serve"]},
    "a program to start": {"args": ["gateway", "--envoy=/bin/sh"]},
    "another control plane": {"args": ["gateway", "--xds=192.0.2.1:15016"]},
    "a variable from a Secret": {"env": [{"name": "A", "valueFrom": {"secretKeyRef": CA_KEY}}]},
    "all of a Secret": {"envFrom": [{"secretRef": {"name": "cacerts"}}]},
    "an option in a variable": {"env": [{"name": "PEERD_GATEWAY_ENVOY", "value": "/bin/sh"}]},
    "a library to load": {"env": [{"name": "LD_PRELOAD", "value": "/var/run/secrets/istio/a"}]},
    "a volume over its code": {"volumeMounts": [{"name": "roots", "mountPath": "/opt/peerd"}]},
    "a hook at its start": {"lifecycle": {"postStart": SHELL}},
    "a hook at its end": {"lifecycle": {"preStop": SHELL | {"sleep": None}}},
    "a liveness probe": {"livenessProbe": SHELL},
    "a host port": {"ports": [{"name": "host", "containerPort": 443, "hostPort": 443}]},
    "privileges": {"securityContext": {"privileged": True, "allowPrivilegeEscalation": True}},
    "a capability": {"securityContext": {"capabilities": {"add": ["SYS_ADMIN"]}}},
    "root": {"securityContext": {"runAsUser": 0, "runAsNonRoot": False}},
    "no seccomp": {"securityContext": {"seccompProfile": {"type": "Unconfined"}}},
    "an SELinux type": {"securityContext": {"seLinuxOptions": {"type": "spc_t"}}},
    "no security context": {"securityContext": None},
}
PODS = {
    **{
        f"{what} in {name}": pod(**{field: [{"name": name, **fields}]})
        for what, fields in OF_CONTAINERS.items()
        for field, name in (
            ("containers", "envoy"),
            ("containers", "companion"),
            ("initContainers", "identity"),
        )
        if name != "identity"
        or not fields.keys() & {"lifecycle", "livenessProbe"}  # Kubernetes refuses these
    },
    **{f"a volume {kind}": pod(volumes=[{"name": "more", kind: source}]) for kind, source in VOLUMES.items()},
    **{
        field: pod(**{field: True})
        for field in ("hostNetwork", "hostPID", "hostIPC", "shareProcessNamespace")
    },
    **{f"the account {name}": pod(serviceAccountName=name) for name in ("istiod", "ztunnel", "peerd", "")},
    "a token for the API server": pod(automountServiceAccountToken=True),
    "a projected one": pod(
        volumes=[{"name": "more", "projected": {"sources": [{"serviceAccountToken": {"path": "a"}}]}}]
    ),
    "a further container": pod(containers=[{"name": "more", "image": IMAGE}]),
    "a further init container": pod(initContainers=[{"name": "more", "image": IMAGE}]),
    "a probe of another host": pod(
        containers=[{"name": "envoy", "readinessProbe": {"httpGet": {"host": "192.0.2.1"}}}]
    ),
    "a sysctl": pod(securityContext={"sysctls": [{"name": "kernel.shm_rmid_forced", "value": "0"}]}),
    "a sidecar": labelled({"sidecar.istio.io/inject": "true"}),
    "the labels of an istiod": labelled({"istio": "pilot"}),
    "the labels of peerd": labelled(
        {"app.kubernetes.io/name": "peerd", "app.kubernetes.io/instance": "peerd"}
    ),
    "another Pod": kube_object("Deployment", "mine", SYSTEM, labels=OURS, spec=RUNS),
}
REFUSED = {
    **{what: (ANY_POLICY, tree) for what, tree in PODS.items()},
    "another's account": ("gateway-accounts", pod(serviceAccountName="istio-reader-service-account")),
    "the labels of another Service": ("gateway-selectors", labelled({"app": "grafana"})),
    **{
        f"a {kind} named after Istio's gateway": ("gateway-selectors", changed(kind, "ingress"))
        for kind in ("Deployment", "Service", "PodDisruptionBudget")
    },
    **{
        f"a Service with {spec}": ("gateway-objects", changed("Service", spec=spec))
        for spec in (
            {"selector": {"app": "ztunnel"}},
            {"selector": None},
            {"externalIPs": ["10.96.0.10"]},
            {"type": "ExternalName", "externalName": "example.com"},
        )
    },
    "a budget for all Pods": (
        "gateway-objects",
        changed("PodDisruptionBudget", spec={"selector": {"matchLabels": None}}),
    ),
    "an autoscaler for istiod": (
        "gateway-objects",
        changed("HorizontalPodAutoscaler", spec={"scaleTargetRef": {"name": "istiod"}}),
    ),
    "an autoscaler named istiod": (ANY_POLICY, changed("HorizontalPodAutoscaler", "istiod")),
    "an autoscaler named grafana": ("gateway-selectors", changed("HorizontalPodAutoscaler", "grafana")),
    "an account without the label": ("own-objects", kube_object("ServiceAccount", "mine", SYSTEM)),
    "an entry with a tenant's name": ("own-objects", entry("ServiceEntry", "mine", OURS)),
    "an inventory's entry": ("own-objects", entry("ServiceEntry", "vm", {"peerd.io/inventory": "vms"})),
    "a bare Pod": (NO_ROLE, kube_object("Pod", "mine", SYSTEM, spec=TEMPLATE["spec"])),
    **{
        f"a {kind}": (NO_ROLE, kube_object("Deployment", "mine", SYSTEM, spec=RUNS) | {"kind": kind})
        for kind in ("ReplicaSet", "DaemonSet")
    },
    "a gateway among tenants": (NO_ROLE, changed("Deployment", metadata={"namespace": "shop"})),
}


class Token:
    """Sends dry runs with peerd's token. Each method returns the refusal, or the empty text."""

    def __init__(self, api_server, client):
        self.api_server, self.admin, self._client = api_server, api_server.admin, client

    def send(self, method, path, body=None, kind="json", query="dryRun=All"):
        try:
            self._client.request(method, f"{path}?{query}", body, content_type=f"application/{kind}")
        except ApiFailure as failure:
            return str(failure)
        return ""

    def apply(self, tree, *, for_real=False):
        query = "fieldManager=peerd&force=true" + ("" if for_real else "&dryRun=All")
        return self.send("PATCH", self.admin.path(tree), tree, "apply-patch+yaml", query)

    def merge(self, tree, patch, subresource=""):
        return self.send("PATCH", self.admin.path(tree, subresource=subresource), patch, "merge-patch+json")

    def delete(self, tree):
        return self.send("DELETE", self.admin.path(tree))

    def refusals(self, trees):
        return [refusal for tree in trees if (refusal := self.apply(tree))]


@pytest.fixture
def token(new_api_server):
    api_server = new_api_server(with_policies=True)
    account = kube_object("ServiceAccount", "peerd", SYSTEM)
    for tree in (namespace(SYSTEM), namespace("shop"), account, *OTHERS, *NEIGHBOURS):
        api_server.admin.apply(tree)
    with closing(api_server.client(api_server.token(SYSTEM, "peerd"))) as client:
        yield Token(api_server, client)


def install(token, **values):
    """Give the token the chart's rights, and wait until the API server follows its last policy."""
    grant(token.api_server, **values)
    eventually_equal(lambda: "gateway-selectors" in token.apply(labelled({"app": "grafana"})), True)
    eventually_equal(lambda: "own-objects" in token.delete(OTHERS[0]), True)


def remove_policies(token):
    for kind in ("validatingadmissionpolicybindings", "validatingadmissionpolicies"):
        token.admin.request("DELETE", f"/apis/admissionregistration.k8s.io/v1/{kind}")
    eventually_equal(lambda: token.apply(labelled({"app": "grafana"})), "")


def test_the_token_starts_only_a_gateway_and_changes_only_its_own_objects(token):
    everything = parameters.read({key: msgspec.json.encode(tree).decode() for key, tree in NEEDED.items()})
    stored = gateway("stored")
    for mode in ("addon", "standalone"):
        install(token, mode=mode)
        assert token.refusals([*gateway().values(), *gateway(given=everything).values()]) == []
        assert (
            token.refusals([entry("ServiceEntry", "autogen.a", OURS), entry("ServiceImport", "a", OURS)])
            == []
        )
        answers = {what: (token.apply(tree), refuser) for what, (refuser, tree) in REFUSED.items()}
        assert {what: text for what, (text, refuser) in answers.items() if refuser not in text} == {}

        # The same holds for an object that is peerd's already.
        assert [token.apply(tree, for_real=True) for tree in stored.values()] == [""] * len(stored)
        for spec in ({"hostPID": True}, {"serviceAccountName": "istio-reader-service-account"}):
            assert ANY_POLICY in token.merge(stored["Deployment"], {"spec": {"template": {"spec": spec}}})
        assert "own-objects" in token.merge(stored["Deployment"], {"metadata": {"labels": None}})
        assert [token.delete(tree) for tree in stored.values()] == [""] * len(stored)

        claim = {
            "manager": "peerd",
            "operation": "Update",
            "fieldsType": "FieldsV1",
            "fieldsV1": {"f:spec": {}},
        }
        for tree in OTHERS:
            marks = {"labels": OURS, "managedFields": [claim | {"apiVersion": tree["apiVersion"]}]}
            assert token.merge(tree, {"metadata": marks}).startswith("403"), tree
            assert token.delete(tree).startswith("403"), tree
        for kind in ("ServiceEntry", "ServiceImport"):
            assert token.merge(entry(kind, "db"), {"status": {}}, "status").startswith("403"), kind
        for subresource in ("scale", "status"):
            assert NO_ROLE in token.merge(OTHERS[0], {"spec": {"replicas": 0}}, subresource)
        request = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}}
        assert NO_ROLE in token.send("POST", token.admin.path(OTHERS[2], subresource="token"), request)

        # peerd may write the status of each Service, but that does not make one its own.
        path, condition = token.admin.path(OTHERS[1], subresource="status"), {"type": mode, "reason": "A"}
        condition |= {"status": "True", "message": "", "lastTransitionTime": "2030-01-01T00:00:00Z"}
        patch = {
            "metadata": {"managedFields": [claim | {"apiVersion": "v1"}]},
            "status": {"conditions": [condition]},
        }
        assert token.send("PATCH", path, patch, "merge-patch+json", "fieldManager=peerd") == ""
        assert "own-objects" in token.delete(OTHERS[1])

        # The API server must also follow policies that come back, as after `leave` and `join`.
        remove_policies(token)
    install(token)
    token.admin.apply(kube_object("ServiceAccount", "later", SYSTEM))
    eventually_equal(lambda: "gateway-accounts" in token.apply(pod(serviceAccountName="later")), True)


def test_the_policies_admit_what_operators_have_chosen_or_changed(token):
    vms = {"vms": {"source": "plugin:consul", "namespaces": {"shop": ["legacy"]}}}
    install(token, inventories=vms)
    of_inventory = entry("WorkloadEntry", "vm", {"peerd.io/inventory": "vms"})
    assert token.apply(of_inventory) == ""
    assert "own-objects" in token.merge(
        entry("WorkloadEntry", "db"), {"metadata": of_inventory["metadata"] | {"name": "db"}}
    )

    # An earlier image gives the Pods of the usual gateway a token.
    usual = gateway("istio-eastwest")["Deployment"]
    del usual["spec"]["template"]["spec"]["automountServiceAccountToken"]
    assert token.apply(usual) == ""

    # peerd repairs its objects after users have removed its label, and keeps what they have added.
    ours = [*gateway().values(), entry("ServiceEntry", "autogen.a", OURS)]
    assert [token.apply(tree, for_real=True) for tree in ours] == [""] * len(ours)
    for tree in ours:
        token.admin.patch(tree, {"metadata": {"labels": {"peerd.io/generated": None}}})
    token.admin.patch(gateway()["Service"], {"spec": {"externalIPs": ["192.0.2.9"]}})
    proxy = {"name": "companion", "env": [{"name": "HTTPS_PROXY", "value": "http://proxy"}]}
    token.admin.patch(gateway()["Deployment"], {"spec": pod(containers=[proxy])["spec"]})
    assert token.refusals(ours) == []
    grant(token.api_server, mode="standalone")
    eventually_equal(lambda: token.merge(ours[-1], {"status": {}}, "status"), "")

    # The images follow the chart's values, and `any` lifts all rules but that for the objects of others.
    grant(token.api_server, image={"tag": "1"}, settings={"envoy-image": "envoy:1"})
    eventually_equal(lambda: token.refusals(gateway(image="peerd:1", envoy_image="envoy:1").values()), [])
    assert "runs only peerd:1 and envoy:1" in token.apply(gateway()["Deployment"])
    remove_policies(token)
    grant(token.api_server, settings={"gateway-parameters": "any"})
    eventually_equal(lambda: "own-objects" in token.delete(OTHERS[0]), True)
    assert token.apply(PODS["hostPID"]) == ""
