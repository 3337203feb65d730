"""Prints where a real ztunnel's choices differ from the model's, for the mesh of a seed.

Run it in an empty network namespace. No connection can succeed there, but ztunnel logs whom it has chosen.
"""

import asyncio
import datetime as dt
import json
import re
import socket
import struct
import subprocess
import sys
import tempfile
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

from msgspec.structs import replace

from peerd.identity import pem, x509_builder
from peerd.model.address import Mode, Scope, Service, TunnelProtocol, Workload, parse_ip
from peerd.model.resource import ADDRESS, ResourceChange
from peerd.transport.http2 import Http2Server
from peerd.transport.http2_options import FOR_ZTUNNELS
from peerd.transport.tls import FixedTls, TlsMaterial
from peerd.xds.core.address import encode_address
from tests.conformance.standalone.random_meshes import RandomMesh, shares
from tests.support.builders.mesh_certs import Authority
from tests.support.oracles.ztunnel_choice import Ztunnel
from tests.support.rigs.ads import running_ads
from tests.support.waiting import until
from tests.support.ztunnel_version import release_of

CALLS, _SOCKS, _SERVER = 60, ("127.0.0.1", 15080), "istiod.istio-system.svc"


def by_network_alone(record):
    """Return a record without the preferences that follow the network."""
    balancing = record.load_balancing if isinstance(record, Service) else None
    if (
        balancing is None
        or balancing.mode is not Mode.FAILOVER
        or balancing.routing_preference[0] is not Scope.NETWORK
    ):
        return record
    return replace(record, load_balancing=replace(balancing, routing_preference=(Scope.NETWORK,)))


def expected(models, caller, service, port, *, is_old):
    """Before 1.31, ztunnel compares no region or zone on other networks."""
    whole, by_network = models
    picked = whole.pick(caller, service, port)
    is_far = all(workload.network != caller.network for workload, _ in picked)
    return shares(by_network if is_old and is_far else whole, caller, service, port)


def call(address, port):
    with socket.create_connection(_SOCKS, 30) as wire:
        wire.sendall(b"\5\1\0")
        wire.recv(2)
        wire.sendall(b"\5\1\0\1" + address + struct.pack("!H", port))
        while wire.recv(64):
            pass


async def chosen(log, clusters, service, port):
    """Return how many calls went to each cluster."""
    address = next(each.address for each in service.addresses if len(each.address) == 4)
    await asyncio.to_thread(lambda: [call(address, port) for _ in range(CALLS)])
    text = ""

    def has_all():
        nonlocal text
        text += log.read()
        return len(re.findall(r"connection (?:complete|failed).*\n", text)) >= CALLS

    await until(has_all)
    return Counter(clusters[name] for name in re.findall(r'dst.workload="(.*?)"', text))


def is_likely(count, percent):
    share = min(1, percent / 100)  # a sum of floats may exceed it
    return abs(count - CALLS * share) <= 5 * (CALLS * share * (1 - share)) ** 0.5 + bool(0 < share < 0.9999)


def server_certificate(authority):
    key, now = pem.new_key(), dt.datetime.now(dt.UTC)
    names, end = [x509_builder.host_san(_SERVER)], now + dt.timedelta(days=1)
    leaf = x509_builder.sign_leaf(authority.issuer, key.public_key(), names, now, end)
    return TlsMaterial(pem.write_certificates(leaf), pem.write_key(key), authority.pem)


@contextmanager
def running(program, caller, server, roots):
    """Run a ztunnel for one caller, and yield its log. The *server* signs nothing, so no call gets far."""
    variables = {
        "PROXY_MODE": "dedicated",
        "PROXY_WORKLOAD_INFO": "client/client/client",
        "NODE_NAME": caller.node,
        "NETWORK": caller.network,
        "ISTIO_META_CLUSTER_ID": caller.cluster,
        "AUTH_TOKEN": "none",
        "UNSTABLE_ENABLE_SOCKS5": "true",
        "ENABLE_ORIG_SRC": "false",
        "NO_COLOR": "1",
        **dict.fromkeys(("XDS_ADDRESS", "CA_ADDRESS"), f"https://{server}"),
        **dict.fromkeys(("XDS_ROOT_CA", "CA_ROOT_CA"), roots.decode()),
        **dict.fromkeys(("ALT_XDS_HOSTNAME", "ALT_CA_HOSTNAME"), _SERVER),
    }
    with tempfile.NamedTemporaryFile() as written, Path(written.name).open() as log:
        process = subprocess.Popen([program], env=variables, stdout=written, stderr=written)
        try:
            yield log
        finally:
            process.kill()
            process.wait()


async def compare(program, seed, *, is_old):
    mesh, authority = RandomMesh(seed), Authority("root")
    caller = mesh.callers()[seed % len(mesh.zones)]
    own = Workload(
        uid="east//Pod/client/client", name="client", namespace="client", addresses=(parse_ip("127.0.0.1"),),
        network=caller.network, tunnel_protocol=TunnelProtocol.HBONE, service_account="client",
        node=caller.node, cluster_id=caller.cluster, locality=caller.locality,
    )  # fmt: skip
    records = mesh.east.addresses | {own.uid: own}
    clusters = {each.name: each.cluster_id for each in records.values() if isinstance(each, Workload)}
    models = Ztunnel(records.values()), Ztunnel(map(by_network_alone, records.values()))
    changes = [ResourceChange(ADDRESS, name, encode_address(each, name)) for name, each in records.items()]
    material, compared, faults = server_certificate(authority), 0, []
    async with running_ads(changes) as ads:
        server = Http2Server(
            "127.0.0.1:0", ads.service.handlers, tls=FixedTls(material), options=FOR_ZTUNNELS
        )
        with running(program, caller, await server.start(), authority.pem) as log:
            await until(lambda: "marking server ready" in log.read())
            for key, service in mesh.names():
                for port in (each.service_port for each in service.ports):
                    real = await chosen(log, clusters, service, port)
                    model = expected(models, caller, service, port, is_old=is_old)
                    compared += bool(real)
                    if not all(is_likely(real[to], model.get(to, 0)) for to in {*real, *model}):
                        faults.append(f"{key}:{port}: the model has {model}, but ztunnel chose {real}")
        await server.close(0)
    return {"compared": compared, "faults": faults}


if __name__ == "__main__":
    version = release_of(sys.argv[1])
    print(json.dumps(asyncio.run(compare(sys.argv[1], int(sys.argv[2]), is_old=() < version < (1, 31)))))
