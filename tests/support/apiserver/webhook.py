"""A mutating webhook that adds labels and annotations, as Kyverno and Gatekeeper do."""

import base64
import json
import ssl
import threading
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import ip_address

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from tests.support.waiting import eventually_equal

_HOST = "127.0.0.1"


@contextmanager
def adding_keys(admin, folder, added):
    """Add the maps of *added* to the metadata of each Secret and ConfigMap. The caller may change them."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            review = json.loads(self.rfile.read(int(self.headers["content-length"])))
            request = review.pop("request")
            metadata = request["object"]["metadata"]
            patch = [
                {"op": "add", "path": f"/metadata/{field}", "value": metadata.get(field, {}) | keys}
                for field, keys in added.items()
            ]
            patched = {"patchType": "JSONPatch", "patch": _encoded(json.dumps(patch).encode())}
            body = json.dumps(review | {"response": {"uid": request["uid"], "allowed": True, **patched}})
            self.send_response(200)
            self.send_header("content-type", "application/json")
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

        def log_message(self, *_):
            pass

    def is_called():
        tree = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "default"}}
        answer = admin.request("POST", f"{admin.path(tree, collection=True)}?dryRun=All", tree)
        return added.keys() <= answer["metadata"].keys()

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    certificate = _load_certificate(tls, folder / "webhook.pem")
    with ThreadingHTTPServer((_HOST, 0), Handler) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets", "configmaps"]}
        hook = {
            "name": "keys.example.com",
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "clientConfig": {
                "url": f"https://{_HOST}:{server.server_port}",
                "caBundle": _encoded(certificate),
            },
            "rules": [rule | {"operations": ["CREATE", "UPDATE"]}],
        }
        configuration = {
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "MutatingWebhookConfiguration",
            "metadata": {"name": "keys"},
            "webhooks": [hook],
        }
        admin.create(configuration)
        try:
            eventually_equal(is_called, True)
            yield
        finally:
            admin.delete(configuration)
            server.shutdown()


def _load_certificate(tls, file):
    """Give *tls* a self-signed certificate, and return that as PEM."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name = x509.Name.from_rfc4514_string("CN=webhook")
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ip_address(_HOST))]), critical=False)
        .sign(key, hashes.SHA256())
        .public_bytes(serialization.Encoding.PEM)
    )
    plain = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    file.write_bytes(certificate + key.private_bytes(*plain))
    tls.load_cert_chain(file)
    return certificate


def _encoded(data):
    return base64.b64encode(data).decode()
