"""Reads the Istio that runs in a cluster.

Everything comes from namespaces that an administrator has named, so no tenant can change the result.
"""

import base64
import time
from pathlib import Path

import msgspec
from cryptography import x509

from peerd.derive.local.mesh import parse_mesh
from peerd.identity import pem
from peerd.identity.ca_bundle import BundleError, CaBundle, one_layout, parse_bundle
from peerd.kube.resources import (
    CONFIG_MAP,
    DAEMON_SET,
    DEPLOYMENT,
    OPERATOR_CA,
    POD,
    ROOTS_CONFIG_MAP,
    ROOTS_KEY,
    SECRET,
    SELF_SIGNED_CA,
    SERVICE,
)
from peerd.model import keys
from peerd.model.address import ip_family
from peerd.model.documents import UnreadableFileError, read_settings, write_yaml
from peerd.model.kube.core import ConfigMap
from peerd.model.mesh import MeshConfig
from peerd.model.mode import RunMode
from peerd.model.record import Record
from peerd.model.versions import Version
from peerd.operate.check.istio_releases import version_of
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import PEERDS
from peerd.operate.errors import NotDoneError
from peerd.operate.install.releases import with_defaults
from peerd.operate.namespaces import OPTION, component_namespaces, peerd_namespaces
from peerd.operate.times import seconds_of
from peerd.operate.trees import NAMESPACE, Tree, annotation, argument, key_of, label, variable

DEFAULT_CLUSTER = "Kubernetes"
PROXY_NETWORK = "ISTIO_META_NETWORK"
_USER_RANGE = "openshift.io/sa.scc.uid-range"


class NoIstiodError(NotDoneError):
    """The cluster has no istiod. `finding` says where none was found, without advice."""

    def __init__(self, finding: str, advice: str) -> None:
        super().__init__(f"{finding}{advice}")
        self.finding = finding


class StandaloneError(NoIstiodError):
    """The cluster needs no istiod, because its peerd runs in mode standalone."""


class Istio(Record, frozen=True):
    """One installation of Istio."""

    namespace: str
    istiods: tuple[Tree, ...]
    """The Deployments of all revisions. The first one serves the ztunnels."""
    ztunnels: tuple[Tree, ...]
    network: str
    mesh: MeshConfig
    proxy_variables: dict[str, str]
    """The variables that istiod gives to waypoints, ingress gateways and sidecars."""
    roots: tuple[x509.Certificate, ...]
    """The roots that proxies get."""
    uid: str
    """That of the Namespace. It tells two clusters of one name apart."""
    is_openshift: bool
    is_discovered: bool
    """Whether istiod's discoverySelectors include its own namespace."""
    has_mesh_networks: bool
    roots_changed: float
    """When `roots` were last written, in Unix seconds."""
    families: tuple[str, ...] = ()
    """The IP families of the cluster, or none if they are unknown. A Service gets the first by default."""
    ca_of_sidecars: str = ""

    @property
    def cluster(self) -> str:
        return variable(self.istiods[0], "CLUSTER_ID") or DEFAULT_CLUSTER

    @property
    def revision(self) -> str:
        return _revision(self.istiods[0])

    @property
    def versions(self) -> list[Version]:
        """Those of the istiods. An unknown one is empty."""
        return [version_of(tree) for tree in self.istiods]

    @property
    def root_namespace(self) -> str:
        return self.mesh.root_namespace or self.namespace

    @property
    def trust_domain(self) -> str:
        return self.mesh.trust_domain

    @property
    def domain(self) -> str:
        return argument(self.istiods[0], "--domain") or "cluster.local"

    @property
    def ca_address(self) -> str:
        """The address of the CA of the ztunnels, or else of the sidecars; "" if that is their istiod."""
        others = (
            variable(tree, "CA_ADDRESS") or ""
            for tree in self.ztunnels
            if variable(tree, "CA_ADDRESS") != variable(tree, "XDS_ADDRESS")
        )
        address = next(others, "") if self.ztunnels else self.ca_of_sidecars
        return "" if address.startswith(("istiod.", "istiod-")) else address


async def read_istio(cluster: Cluster) -> Istio:
    """Read the settings of a cluster's Istio. Raises NotDoneError, ApiError and ApiUnreachableError."""
    client = cluster.client
    istiods = await _istiods(cluster)
    namespace = istiods[0]["metadata"]["namespace"]
    ztunnels = await _ztunnels(cluster, istiods)
    if ztunnels:
        # The Service may be that of a revision tag, so its name does not tell the revision.
        name = (variable(ztunnels[0], "XDS_ADDRESS") or "istiod").partition(".")[0]
        service = await client.get(SERVICE, namespace, name) or {"spec": {}}
        selector = service["spec"].get("selector", {}).items()
        istiods.sort(key=lambda each: not selector <= each["spec"]["template"]["metadata"]["labels"].items())
    suffix = f"-{_revision(istiods[0])}".rstrip("-")

    async def text(name: str, key: str) -> str:
        tree = await client.get(CONFIG_MAP, namespace, name) if name else None
        return str(((tree or {}).get("data") or {}).get(key, ""))

    async def settings(name: str, key: str) -> Tree:
        try:
            return msgspec.convert(read_settings((await text(name, key)).encode(), strict=False) or {}, Tree)
        except (UnreadableFileError, msgspec.ValidationError) as error:
            raise NotDoneError(f"{cluster}: ConfigMap {namespace}/{name}: {key}: {error}") from error

    shared = await settings(variable(istiods[0], "SHARED_MESH_CONFIG") or "", "mesh")
    mesh = with_defaults(await settings(f"istio{suffix}", "mesh"), shared)
    variables = (mesh.get("defaultConfig") or {}).get("proxyMetadata") or {}
    values = await settings(f"istio-sidecar-injector{suffix}", "values")
    if network := (values.get("global") or {}).get("network"):
        variables[PROXY_NETWORK] = network
    home = await client.get(NAMESPACE, "", namespace) or {"metadata": {}}
    labels = home["metadata"].get("labels") or {}
    try:
        config = as_istiod_reads(write_yaml([mesh]))
    except ValueError as error:
        raise NotDoneError(f"{cluster}: the mesh configuration: {error}") from error
    roots = (await client.get(CONFIG_MAP, namespace, ROOTS_CONFIG_MAP) or {}).get("metadata", {})
    writes = [
        roots.get("creationTimestamp"),
        *(entry.get("time") for entry in roots.get("managedFields", ())),
    ]
    platforms = (
        (values.get("global") or {}).get("platform"),
        values.get("platform"),
        variable(istiods[0], "PLATFORM"),
    )
    return Istio(
        namespace=namespace,
        istiods=tuple(istiods),
        ztunnels=tuple(ztunnels),
        network=label(home, keys.NETWORK),
        mesh=config,
        proxy_variables=variables,
        roots=await distributed_roots(cluster, namespace),
        uid=home["metadata"].get("uid", ""),
        is_openshift=bool(annotation(home, _USER_RANGE)) or "openshift" in platforms,
        is_discovered=not config.discovery_selectors
        or any(selector.matches(labels) for selector in config.discovery_selectors),
        has_mesh_networks=bool((await settings(f"istio{suffix}", "meshNetworks")).get("networks")),
        roots_changed=max(map(seconds_of, filter(None, writes)), default=0),
        families=await _families(cluster, namespace, f"istiod{suffix}"),
        ca_of_sidecars=(values.get("global") or {}).get("caAddress") or "",
    )


async def _families(cluster: Cluster, namespace: str, name: str) -> tuple[str, ...]:
    """Return the IP families of istiod's Service, and then those that only its Pods have."""
    service = await cluster.client.get(SERVICE, namespace, name) or {"spec": {}}
    pods = await cluster.client.list(POD, namespace, labels="app=istiod")
    of_pods = (ip_family(each["ip"]) for pod in pods for each in pod.get("status", {}).get("podIPs") or ())
    return tuple(dict.fromkeys((*service["spec"].get("ipFamilies", ()), *of_pods)))


async def _istiods(cluster: Cluster) -> list[Tree]:
    allowed = cluster.system_namespaces or await component_namespaces(cluster, ())
    found = [
        tree
        for namespace in sorted(allowed)
        for tree in await cluster.client.list(DEPLOYMENT, namespace, labels="app=istiod")
        if label(tree, "app.kubernetes.io/name") != "peerd"
    ]
    namespaces = dict.fromkeys(tree["metadata"]["namespace"] for tree in found)
    if not found and await _is_standalone(cluster):
        raise StandaloneError(
            f"{cluster}: peerd runs there in mode standalone, without an istiod",
            "; upgrade it with `peerd install`, and link it with `peerd multicluster link`",
        )
    if not found:
        raise NoIstiodError(
            f"{cluster}: no istiod runs in {' or '.join(sorted(allowed))}; name its namespace with {OPTION}",
            ", or use `peerd install` for a cluster without Istio",
        )
    if len(namespaces) > 1:
        raise NotDoneError(f"{cluster}: istiods run in {' and '.join(namespaces)}; choose one with {OPTION}")
    return found


async def _is_standalone(cluster: Cluster) -> bool:
    modes = [
        argument(tree, "--mode")
        for namespace in await peerd_namespaces(cluster)
        for tree in await cluster.client.list(DEPLOYMENT, namespace, labels=PEERDS)
    ]
    return RunMode.STANDALONE in modes


async def _ztunnels(cluster: Cluster, istiods: list[Tree]) -> list[Tree]:
    """Return the DaemonSets whose account istiod accepts as a ztunnel's."""
    listed = ",".join(variable(tree, "CA_TRUSTED_NODE_ACCOUNTS") or "" for tree in istiods)
    accounts = sorted({each.strip().partition("/") for each in listed.split(",")})
    return [
        tree
        for namespace, _, account in accounts
        if namespace
        for tree in await cluster.client.list(DAEMON_SET, namespace)
        if tree["spec"]["template"]["spec"].get("serviceAccountName") == account
    ]


def as_istiod_reads(mesh: str) -> MeshConfig:
    """Parse the text of a mesh configuration. Raises ValueError."""
    parsed = parse_mesh(msgspec.convert({"metadata": {"name": "istio"}, "data": {"mesh": mesh}}, ConfigMap))
    if parsed.config is None:
        raise ValueError(parsed.diagnostics[0].message)
    # Only the profile `ambient` of Istio's chart writes a rule. istiod has none of its own.
    rules = () if parsed.lacks_scope_rules else parsed.config.service_scope_configs
    return msgspec.structs.replace(parsed.config, service_scope_configs=rules)


async def distributed_roots(cluster: Cluster, namespace: str) -> tuple[x509.Certificate, ...]:
    tree = await cluster.client.get(CONFIG_MAP, namespace, ROOTS_CONFIG_MAP) or {}
    try:
        return pem.read_certificates((tree.get("data") or {}).get(ROOTS_KEY, "").encode())
    except pem.PemError as error:
        raise NotDoneError(f"{cluster}: ConfigMap {namespace}/{ROOTS_CONFIG_MAP}: {error}") from error


class Ca(Record, frozen=True):
    """A Secret from which istiod signs."""

    secret: Tree
    files: dict[str, bytes]
    bundle: CaBundle


async def read_ca(cluster: Cluster, namespace: str, name: str = "") -> Ca | None:
    """Read the Secret *name*. By default, read the one that istiod would choose at its next start."""
    if not name:
        return await read_ca(cluster, namespace, OPERATOR_CA) or await read_ca(
            cluster, namespace, SELF_SIGNED_CA
        )
    secret = await cluster.client.get(SECRET, namespace, name)
    if secret is None:
        return None
    files = {key: base64.b64decode(value or "") for key, value in (secret.get("data") or {}).items()}
    if name == SELF_SIGNED_CA:  # istiod reads only the certificate and the key there
        files |= {ROOTS_KEY: files.get("ca-cert.pem", b""), "cert-chain.pem": b""}
    where = f"Secret {key_of(secret)}"
    try:
        files = one_layout(files, where)
        return Ca(secret, files, parse_bundle(files, Path(where), time.time()))
    except BundleError as error:
        raise NotDoneError(f"{cluster}: {error}") from error


def _revision(istiod: Tree) -> str:
    revision = label(istiod, keys.REVISION)
    return "" if revision == "default" else revision
