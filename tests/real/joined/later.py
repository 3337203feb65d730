"""Calls and checks for the changes that a team makes long after `join`."""

import asyncio
import json
import time
from base64 import b64decode, b64encode
from pathlib import Path
from tempfile import mkdtemp

from peerd.identity import ca_create
from peerd.identity.ca_bundle import load_bundle
from peerd.transport.tls import client_context
from tests.real.clusters import SYSTEM
from tests.real.joined.streams import Stream, contexts
from tests.real.joined.team import LOCAL, REMOTE, WESTS_ROOT
from tests.real.with_istiod import shop

HBONE, PEERS = 15008, 15012


def ten_and_ten(team):
    return {
        f"east, {name}": Stream(team.east, [shop.ordinary(name)], contexts(answering), rate=10)
        for name, answering in ((LOCAL, team.east), (REMOTE, team.west))
    }


def expect_new_service(team, host=shop.ordinary):
    """Calls also go on over a broken link. A Service that west exports now needs a working one."""
    name = f"new-{time.time():.0f}"
    service = shop.service(name, shop.EVERYWHERE, {REMOTE: "yes"})
    with team.east.applied(service), team.west.applied(service):
        shop.expect(team.east, [(host(name), "/", {})], [200], "one")


def download(cluster, secret, folder):
    data = cluster.get("secret", secret, SYSTEM)["data"]
    ca_create.write_new(folder, {name: b64decode(text) for name, text in data.items()})
    return folder


def ca_of(cluster, folder):
    return load_bundle(download(cluster, "cacerts", folder), time.time())


def refresh_volumes(cluster):
    """A kubelet updates the volumes of a changed Pod at once, and of others within two minutes.

    A stopping Pod is left out, because kubectl fails if it vanishes meanwhile.
    """
    pods = (pod["metadata"] for pod in cluster.items("pods", namespace=SYSTEM))
    names = [pod["name"] for pod in pods if "deletionTimestamp" not in pod]
    cluster.kubectl("annotate", "pods", *names, "--overwrite", f"test={time.time()}", namespace=SYSTEM)


def new_ca(team, cluster):
    """Return the files of a new intermediate CA for *cluster*, under west's root."""
    folder = download(team.west, WESTS_ROOT, Path(mkdtemp(dir=team.operator.folder)))
    return ca_create.make_cluster_ca(ca_create.load_root(folder), cluster.id, time.time())


def renew_ca(team, cluster):
    """Give a cluster that has west's root a new intermediate CA, and return that CA."""
    folder, files = Path(mkdtemp(dir=team.operator.folder)), new_ca(team, cluster)
    data = {name: b64encode(text).decode() for name, text in files.items() if name != "root-cert.pem"}
    cluster.kubectl("patch", "secret", "cacerts", "--patch", json.dumps({"data": data}), namespace=SYSTEM)
    refresh_volumes(cluster)
    return ca_of(cluster, folder / "ca")


def address_of(cluster, seen_from):
    return seen_from.link_to(cluster)["spec"]["addresses"][0]["value"]


async def admits(address, port, tls):
    """In TLS 1.3, a client learns of a refusal only when it reads."""
    context = client_context(tls)
    context.set_alpn_protocols(["h2"])
    reader, writer = await asyncio.open_connection(address, port, ssl=context)
    try:
        writer.write(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0")
        return bool(await reader.read(1))
    except OSError:
        return False
    finally:
        writer.transport.abort()
