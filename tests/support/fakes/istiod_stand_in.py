"""The parts of istiod that peerd needs when both run in a cluster: a CA, a Deployment, and controllers.

The CA is peerd's own certificate service. Like istiod, it checks the caller's token with a TokenReview. The
tests themselves write istiod's Deployment with its flags. They also write the addresses of ServiceEntries.
"""

import time
from pathlib import Path
from typing import Any

from peerd.app.parts import SystemClock
from peerd.derive.istiod_flags import installed_flags
from peerd.identity import ca_create
from peerd.identity.authentication import by_token, chain
from peerd.identity.ca_bundle import load_bundle
from peerd.identity.certificate_rules import PodIndex
from peerd.identity.certificate_service import CertificateService
from peerd.identity.own_certificate import OwnTls, server_certificate
from peerd.identity.token_review import TokenReviewVerifier
from peerd.model.resource import CREATE_CERTIFICATE_METHOD
from peerd.transport.http2 import Http2Server
from peerd.transport.http2_options import FOR_ZTUNNELS
from tests.support.apiserver import ApiServer
from tests.support.builders import kube_objects
from tests.support.oracles import rbac
from tests.support.rigs.kube_read import connect

MULTI_NETWORK = "AMBIENT_ENABLE_MULTI_NETWORK"
RIGHT = installed_flags()
ISTIO = "networking.istio.io/v1"
ADDON_ROLES = rbac.BASE.parent / "beside"


class Istiod:
    """The istiod of one cluster. After `start`, pass `arguments` to peerd."""

    def __init__(self, api: ApiServer, root: Path, issuer: ca_create.Issuer, cluster: str) -> None:
        self._api = api
        self._root = root
        self._cluster = cluster
        ca_create.write_new(root / "ca", ca_create.make_cluster_ca(issuer, cluster, time.time()))
        self.root_file = root / "ca" / "root-cert.pem"
        self.address = ""

    async def start(self, flags: dict[str, str] | None = None) -> None:
        bundle, clock = load_bundle(self._root / "ca", time.time()), SystemClock()
        self._transport = await connect(self._api.kubeconfig())
        verifier = TokenReviewVerifier(self._transport, ("istio-ca",), clock)
        authenticate = chain(by_token(verifier, lambda: "cluster.local", lambda: (self._cluster,)))
        service = CertificateService(lambda: bundle, authenticate, PodIndex(), (), clock)
        tls = OwnTls(lambda: bundle, lambda ca, now: server_certificate(ca, ("localhost",), now), clock)
        self._server = Http2Server(
            "localhost:0", {CREATE_CERTIFICATE_METHOD: service.handle}, tls=tls, options=FOR_ZTUNNELS
        )
        bound = await self._server.start()
        self.address = f"localhost:{bound.rpartition(':')[2]}"
        self._api.admin.apply(deployment(RIGHT if flags is None else flags))

    def arguments(self) -> tuple[str, ...]:
        """Return the flags with which a peerd in mode addon gets its certificate here."""
        token = self._root / "istio-token"
        token.write_text(self._api.token(kube_objects.SYSTEM, "peerd", audiences=["istio-ca"]))
        return (
            f"--istiod-addr={self.address}",
            f"--istiod-token-file={token}",
            f"--istiod-root-file={self.root_file}",
        )

    def flags(self, flags: dict[str, str]) -> None:
        """Set *flags* in istiod's Deployment."""
        self._api.admin.apply(deployment(flags))

    def accept(self, gateway: dict[str, Any]) -> None:
        """Copy the addresses of an istio-remote Gateway from its spec to its status."""
        self._api.admin.set_status(gateway, {"addresses": gateway["spec"]["addresses"]})

    async def stop(self) -> None:
        await self._server.close(0)
        await self._transport.close()


def generated(api: ApiServer) -> dict[str, dict[str, Any]]:
    return {
        f"{kind}/{tree['metadata']['namespace']}/{tree['metadata']['name']}": tree
        for kind in ("ServiceEntry", "WorkloadEntry")
        for tree in api.admin.items(ISTIO, kind)
        if tree["metadata"].get("labels", {}).get("peerd.io/generated") == "true"
    }


def short(key: str) -> str:
    """Return the key of a generated object, without the hash of locality and gateway."""
    kind, where, name = key.split("/")
    return f"{kind}/{where}/{name.rpartition('.')[0]}" if kind == "WorkloadEntry" else key


def deployment(flags: dict[str, str]) -> dict[str, Any]:
    """Return the Deployment that istiod's chart makes, with only the fields that peerd reads."""
    env = [{"name": name, "value": value} for name, value in flags.items()]
    container = {"name": "discovery", "image": "pilot", "env": env}
    tree: dict[str, Any] = kube_objects.deployment("istiod", container, replicas=1)
    return tree
