"""A real istiod next to peerd, installed from Istio's chart, and the Envoys that istiod configures.

    istio = Istio(checkout, programs, definitions)
    istio.install("west", cluster, shell)        # before peerd, which then runs with --mode=addon

The tests run upstream Envoy instead of Istio's Envoy. So a relay (xds_relay.py) between Istio's agent and
istiod removes the few filters that only Istio's Envoy has.
"""

import shutil
import subprocess
import sys
import tempfile
import time
from functools import partial
from pathlib import Path

import yaml

from peerd.gateway.companion import find_envoy
from peerd.identity.ca_bundle import load_bundle
from peerd.identity.own_certificate import server_certificate
from tests.support.builders.kube_objects import kube_object
from tests.support.rigs.installed import images
from tests.support.rigs.installed.cluster import InstalledCluster
from tests.support.rigs.installed.images import PATH, ROOT, Image
from tests.support.rigs.installed.shell import Shell

CA_NAMESPACE = "pki"
_HUB = "example.com/istio"
_ROUTES = ("httproutes", "grpcroutes", "referencegrants", "backendtlspolicies")


class Istio:
    """The programs and files of one Istio.

    Args:
        source: a checkout of Istio's repository.
        routes: the directory with the standard CustomResourceDefinitions of the Gateway API.
        network: of all clusters; by default, each has its own.
    """

    def __init__(self, source: Path, programs: Path, routes: Path, network: str = "") -> None:
        self._network = network
        self._source = source
        self._routes = routes
        self._relays: list[subprocess.Popen[bytes]] = []
        envoy = str(Path(find_envoy()).parent)
        bootstrap = (source / "tools/packaging/common/envoy_bootstrap.json").read_text()
        self._files = Path(tempfile.mkdtemp(prefix="istio-"))
        self._files.chmod(0o755)
        (self._files / "bootstrap.json").write_text(
            bootstrap.replace("if .metadata_discovery", "if false")  # only Istio's Envoy has this extension
        )
        images.OTHERS[f"{_HUB}/pilot"] = Image(
            ("/istio/pilot-discovery",), {"PATH": PATH}, 1337, {"/istio": str(programs)}
        )
        images.OTHERS[f"{_HUB}/proxyv2"] = Image(
            ("/istio/pilot-agent",),
            {"PATH": PATH, "CLOUD_PLATFORM": "none"},  # stops the agent from querying cloud metadata
            1337,
            {"/istio": str(programs), "/envoy": envoy, "/template": str(self._files)},
        )

    def install(
        self, name: str, cluster: InstalledCluster, shell: Shell, ca: str = "", **mesh: object
    ) -> None:
        """Install istiod, and wait until it is ready. *mesh* has fields of the mesh configuration.

        With *ca*, the CA at that address signs in place of istiod.
        """
        relay = f"{cluster.network.node_ip}:15010"
        values = _values(name, relay, mesh)
        if self._network:
            values["global"] |= {"network": self._network}
        if ca:
            values["global"] |= {"caAddress": ca}
            values["env"] |= {"ENABLE_CA_SERVER": "false"}
        (shell.directory / "istiod.yaml").write_text(yaml.safe_dump(values))
        definitions = [self._source / "manifests/charts/base/files/crd-all.gen.yaml"]
        definitions += [self._routes / f"gateway.networking.k8s.io_{each}.yaml" for each in _ROUTES]
        files = " ".join(f"--filename {each}" for each in definitions)
        shell.run(f"kubectl apply --server-side --force-conflicts {files}")
        chart = self._source / "manifests/charts/istio-control/istio-discovery"
        shell.run(f"helm install istiod {chart} --namespace istio-system --values istiod.yaml")
        cluster.until(partial(cluster.ready, "istiod"), "istiod is ready")
        service = cluster.api.admin.get(kube_object("Service", "istiod", "istio-system"))
        assert service is not None
        _certify(shell.directory / "certs" / name, cluster.network.node_ip, shell.directory)
        target = f"{service['spec']['clusterIP']}:15010"
        command = [
            sys.executable,
            "-m",
            "tests.support.rigs.installed.xds_relay",
            relay,
            target,
            str(shell.directory),
        ]
        self._relays.append(
            subprocess.Popen(
                ["nsenter", f"--net=/run/netns/{cluster.network.node.namespace}", *command], cwd=ROOT
            )
        )

    def install_as_ca(self, name: str, cluster: InstalledCluster, shell: Shell) -> str:
        """Install an istiod that only signs, in a namespace of its own. Return its address.

        Like istio-csr, it lets ztunnels ask for the identities on their node, and writes the roots.
        """
        values = _values(name, "", {}) | {"trustedZtunnelNamespace": "istio-system"}
        values["global"] |= {"istioNamespace": CA_NAMESPACE}
        values["env"] |= {"PILOT_ENABLE_GATEWAY_API": "false"}
        (shell.directory / "ca.yaml").write_text(yaml.safe_dump(values))
        chart = self._source / "manifests/charts/istio-control/istio-discovery"
        shell.run(
            f"kubectl create namespace {CA_NAMESPACE}\n"
            f"kubectl create secret generic cacerts --namespace {CA_NAMESPACE} --from-file=certs/{name}\n"
            f"helm install ca {chart} --namespace {CA_NAMESPACE} --values ca.yaml"
        )
        cluster.until(partial(cluster.ready, "istiod", CA_NAMESPACE), "the CA is ready")
        return f"istiod.{CA_NAMESPACE}.svc:15012"

    def close(self) -> None:
        for each in self._relays:
            each.kill()
            each.wait()
        shutil.rmtree(self._files)


def _values(name: str, relay: str, mesh: dict[str, object]) -> dict[str, object]:
    flags = {
        "AMBIENT_ENABLE_MULTI_NETWORK": "true",
        "AMBIENT_ENABLE_MULTI_NETWORK_INGRESS": "true",
        "PILOT_ENABLE_METADATA_EXCHANGE": "false",
        "VALIDATION_WEBHOOK_CONFIG_NAME": "",
        "INJECTION_WEBHOOK_CONFIG_NAME": "",
    }
    proxies = {
        "binaryPath": "/envoy/envoy",
        "discoveryAddress": relay,
        "proxyMetadata": {"ISTIO_BOOTSTRAP": "/template/bootstrap.json"},
    }
    shared = {
        "hub": _HUB,
        "tag": "real",
        "network": f"{name}-net",
        "multiCluster": {"clusterName": name},
        "operatorManageWebhooks": True,  # the API server of a test does not reach istiod
    }
    return {
        "profile": "ambient",
        "autoscaleEnabled": False,
        "global": shared,
        "env": flags,
        "meshConfig": {"defaultConfig": proxies, **mesh},
    }


def _certify(ca: Path, address: str, directory: Path) -> None:
    """Issue a certificate for *address* with the cluster's CA, and write `relay.pem` and `relay.key`."""
    bundle = load_bundle(ca, time.time())
    issued = server_certificate(bundle, (address,), time.time())
    (directory / "relay.pem").write_bytes(issued.certificate_chain)
    (directory / "relay.key").write_bytes(issued.private_key)
