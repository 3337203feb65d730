"""The rules of a company's cluster, for `make smoke STRICT=1`.

Each namespace denies all traffic in both directions, applications must pass Pod Security `restricted`, a
webhook labels each object, and Istio injects sidecars by default. This file opens only what Istio needs in
one cluster. Whatever peerd needs must come from its charts or its manual.
"""

import base64
import json
import os
import socket
import subprocess
from contextlib import ExitStack, contextmanager, nullcontext
from ipaddress import ip_network
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml

from tests.real import istio
from tests.real.clusters import NAMESPACE, SYSTEM, at_once, until
from tests.real.empty import helm, names
from tests.real.pods import PLATFORM, named, pod_spec
from tests.real.sample import POD_SECURITY
from tests.real.with_istiod import shop
from tests.support.rigs.documented import blocks

IS_WANTED = bool(os.environ.get("PEERD_TEST_STRICT"))
_OF_THE_CLUSTER = {"kube-system", "metallb-system", "local-path-storage", PLATFORM}
"""These namespaces run the name server, the load balancers and the webhook."""
_LABELLER = "labeller"
_KUBELET_PROBES = "169.254.7.127", "fd16:9254:7127:1337:ffff:ffff:ffff:ffff"


def _policy(namespace, name, pods=None, **rules):
    spec = {"podSelector": {"matchLabels": pods or {}}, "policyTypes": ["Ingress", "Egress"], **rules}
    return named("networking.k8s.io/v1", "NetworkPolicy", name, namespace=namespace) | {"spec": spec}


def _ports(*numbers, protocol="TCP"):
    return [{"port": number, "protocol": protocol} for number in numbers]


def _blocks(addresses):
    return [{"ipBlock": {"cidr": str(ip_network(address))}} for address in addresses]


def _istios_policies(cluster):
    """Yield what Istio's own Pods need, and let the applications of one namespace call each other."""
    found = cluster.get("endpointslice", "kubernetes", "default")
    servers = [address for endpoint in found["endpoints"] for address in endpoint["addresses"]]
    api_server = {"to": _blocks(servers), "ports": _ports(found["ports"][0]["port"])}
    name_server = {"ports": _ports(53) + _ports(53, protocol="UDP")}
    in_system = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": SYSTEM}}}
    istiod = {"to": [in_system | {"podSelector": {"matchLabels": {"app": "istiod"}}}], "ports": _ports(15012)}
    proxies = {"from": [{"namespaceSelector": {}}], "ports": _ports(15012)}
    yield _policy(
        SYSTEM, "istiod", {"app": "istiod"}, ingress=[proxies, {"ports": _ports(15017)}], egress=[api_server]
    )
    yield _policy(SYSTEM, "istio-cni", {"k8s-app": "istio-cni-node"}, egress=[api_server])
    yield _policy(SYSTEM, "ztunnel", {"app": "ztunnel"}, egress=[name_server, istiod])
    neighbours = [{"podSelector": {}}]
    ingress = [{"from": neighbours + _blocks(_KUBELET_PROBES)}]
    yield _policy(NAMESPACE, "at-home", ingress=ingress, egress=[{"to": neighbours}, name_server, istiod])


def _from_the_manual(page):
    """Return the NetworkPolicies of a page, for the tests' namespaces."""
    (text,) = (text for _, text in blocks(page) if "kind: NetworkPolicy" in text)
    return list(yaml.safe_load_all(text.replace("shop", NAMESPACE).replace("istio-system", SYSTEM)))


def open_applications(cluster, peers):
    """Take the guide's step before the label, with the addresses of the gateways of these *peers*."""
    if not IS_WANTED:
        return nullcontext()
    hosts = [each["value"] for peer in peers for each in cluster.link_to(peer)["spec"]["addresses"]]
    addresses = {found[4][0] for host in hosts for found in socket.getaddrinfo(host, None)}
    inward, outward = _from_the_manual("docs/apps/share-a-service.md")
    outward["spec"]["egress"][0]["to"] = _blocks(addresses)
    return cluster.applied(inward, outward)


def _labeller():
    """Return the objects of the webhook's server, and the configuration that makes the API server call it."""
    host = f"{_LABELLER}.{PLATFORM}.svc"
    with TemporaryDirectory() as folder:
        command = "openssl req -x509 -newkey rsa:2048 -nodes -days 2 -keyout tls.key -out tls.crt"
        words = [*command.split(), "-subj", "/CN=webhook", "-addext", f"subjectAltName=DNS:{host}"]
        subprocess.run(words, cwd=folder, capture_output=True, check=True)
        files = {file.name: base64.b64encode(file.read_bytes()).decode() for file in Path(folder).iterdir()}
    spec = pod_spec(_LABELLER, readinessProbe={"tcpSocket": {"port": 8443}, "timeoutSeconds": 5})
    spec["terminationGracePeriodSeconds"] = 0
    spec["volumes"].append({"name": "tls", "secret": {"secretName": _LABELLER}})
    spec["containers"][0]["volumeMounts"].append({"name": "tls", "mountPath": "/tls"})
    app = {"app": _LABELLER}
    parts = {
        "Secret": {"data": files},
        "Pod": {"spec": spec},
        "Service": {"spec": {"selector": app, "ports": [{"port": 443, "targetPort": 8443}]}},
    }
    ours = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": [SYSTEM, NAMESPACE]}
    everything = {key: ["*"] for key in ("apiGroups", "apiVersions", "resources")}
    webhook = {
        "name": "labels.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "timeoutSeconds": 30,
        "clientConfig": {"service": {"name": _LABELLER, "namespace": PLATFORM}, "caBundle": files["tls.crt"]},
        "namespaceSelector": {"matchExpressions": [ours]},
        "rules": [everything | {"operations": ["CREATE", "UPDATE"], "scope": "Namespaced"}],
    }
    configuration = named("admissionregistration.k8s.io/v1", "MutatingWebhookConfiguration", _LABELLER)
    server = [named("v1", kind, _LABELLER, app, PLATFORM) | fields for kind, fields in parts.items()]
    return server, configuration | {"webhooks": [webhook]}


def _inject_by_default(cluster, value):
    setting = f"--set=sidecarInjectorWebhook.enableNamespacesByDefault={json.dumps(value)}"
    helm(cluster, "upgrade", "istiod", *istio.source("istiod"), "-n", SYSTEM, "--reuse-values", setting)
    cluster.settle(cluster.get("deployment", "istiod", SYSTEM))


def _enforce(cluster, stack):
    assert _reaches_istiods_metrics(cluster)
    label = "label", "namespace", NAMESPACE, "--overwrite"
    stack.callback(cluster.kubectl, *label, f"{POD_SECURITY}=privileged", "istio-injection-")
    cluster.kubectl(*label, f"{POD_SECURITY}=restricted", "istio-injection=disabled")  # it uses ambient mode
    stack.callback(_inject_by_default, cluster, value=False)
    _inject_by_default(cluster, value=True)
    server, configuration = _labeller()
    stack.enter_context(cluster.applied(*server))
    cluster.kubectl("wait", "pod", _LABELLER, "--for=condition=Ready", "--timeout=3m", namespace=PLATFORM)
    stack.enter_context(cluster.applied(configuration))
    until(lambda: "cost-center" in _admitted(cluster, SYSTEM), "the webhook answers")
    denials = (_policy(namespace, "deny-all") for namespace in names(cluster, "namespace") - _OF_THE_CLUSTER)
    for_peerd = _from_the_manual("docs/platform/network-policies.md")
    stack.enter_context(cluster.applied(*_istios_policies(cluster), *for_peerd, *denials))


def _admitted(cluster, namespace):
    """Return what the API server makes of an ordinary Pod, or why it refuses it."""
    command = "run", "trial", "--image=example.com/any", "--dry-run=server", "--output=json"
    done = subprocess.run(cluster.command(*command, namespace=namespace), capture_output=True, check=False)
    return (done.stdout + done.stderr).decode()


def _assert_enforced(cluster):
    """A rule that the cluster ignores would prove nothing."""
    assert '"istio-proxy"' in _admitted(cluster, SYSTEM)
    assert 'violates PodSecurity "restricted' in _admitted(cluster, NAMESPACE)
    until(lambda: not _reaches_istiods_metrics(cluster), f"{cluster} enforces NetworkPolicies", 60)


def _reaches_istiods_metrics(cluster):
    return shop.ask(cluster, [(f"istiod.{SYSTEM}.svc:15014", "/version", {})], "one")[0][0] == 200


@contextmanager
def rules(clusters):
    """Enforce the rules meanwhile, if STRICT is set."""
    stacks = {cluster: ExitStack() for cluster in clusters if IS_WANTED}
    try:
        at_once(lambda cluster: _enforce(cluster, stacks[cluster]), stacks)
        at_once(_assert_enforced, stacks)
        yield
    finally:
        at_once(ExitStack.close, stacks.values())
