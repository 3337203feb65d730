"""The application Pods of one cluster, each with the receiving end of its ztunnel.

They run as `python -m peerd.demo.pods CLUSTER MANIFESTS CA_DIR`. In a process of their own, they can be
killed with their cluster, and they outlive `peerd demo --keep`.
"""

import asyncio
import sys
import time
from pathlib import Path

from peerd.demo.application import POD_PORT, SERVICE_PORT, pods
from peerd.demo.hbone import Receiver
from peerd.identity.ca_bundle import parse_bundle
from peerd.identity.own_certificate import identity_certificate
from peerd.model.identity import SpiffeId
from peerd.transport.tls import TlsMaterial

HBONE_PORT = 15008
READY = "all Pods listen"


def certificate(ca_dir: Path, namespace: str, account: str) -> TlsMaterial:
    """Return a workload's certificate, as its ztunnel would get it."""
    now = time.time()
    ca = parse_bundle({path.name: path.read_bytes() for path in ca_dir.iterdir()}, ca_dir, now)
    own = identity_certificate(ca, str(SpiffeId("cluster.local", namespace, account)), now)
    return TlsMaterial(own.certificate_chain, own.private_key, ca.roots_pem)


async def _serve(cluster: str, manifests: Path, ca_dir: Path) -> None:
    """Answer every call with the name of the cluster."""
    for namespace, service, address in pods(manifests):
        names = [
            f"{address}:{POD_PORT}",
            f"{service}.{namespace}.svc.cluster.local:{SERVICE_PORT}",
            f"{service}.{namespace}.mesh.internal:{SERVICE_PORT}",
        ]
        material = certificate(ca_dir, namespace, service)
        await Receiver((address, HBONE_PORT), material, names, lambda _: cluster.encode()).start()
    sys.stdout.write(f"{READY}\n")
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(_serve(sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3])))
