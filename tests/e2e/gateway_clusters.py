"""Three clusters with gateways, and the TLS of a sidecar that calls them."""

import json
import ssl

import pytest

from tests.support.builders.cas import revocations
from tests.support.builders.kube_objects import kube_object
from tests.support.rigs.gateways import GatewayCluster


@pytest.fixture
async def clusters(new_peerd):
    return [new_peerd(name, GatewayCluster) for name in ("east", "west", "north")]


def revocation_list(cluster):
    ca = cluster.bundle()
    text = revocations(ca, ca.certificate.serial_number).decode()
    return json.dumps(kube_object("ConfigMap", "istio-ca-crl", "istio-system", data={"ca-crl.pem": text}))


SIDECAR = """\
apiVersion: v1
kind: Pod
metadata:
  name: legacy-1
  namespace: shop
  labels: {{app: legacy, security.istio.io/tlsMode: istio}}
spec: {{serviceAccountName: legacy}}
status: {{phase: Running, podIP: {address}, conditions: [{{type: Ready, status: "True"}}]}}
"""


def tls(material, directory, server):
    """Return the TLS settings that sidecars use with each other."""
    (directory / "pem").write_bytes(material.certificate_chain + material.private_key)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(cadata=material.roots.decode())
    context.load_cert_chain(directory / "pem")
    context.set_alpn_protocols(["istio"])
    return context
