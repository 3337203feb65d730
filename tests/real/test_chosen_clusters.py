"""West exports a Service to east alone. North neither sees it, nor gets through west's gateway."""

import asyncio
import re
import subprocess
import time
from base64 import b64decode
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from peerd.identity.ca_bundle import parse_bundle
from peerd.model.keys import EXPORT_TO, IMPORTERS
from peerd.transport.tls import public_key_sha256
from tests.real import sample
from tests.real.calls import calling
from tests.real.clusters import NAMESPACE, SYSTEM, conditions, until
from tests.real.pods import named
from tests.support.builders import identities
from tests.support.fakes import hand_made

CHOSEN = "for-east"


def _ca(cluster):
    secret = cluster.get("secret", "cacerts", SYSTEM)
    assert secret, f"this scenario signs certificates, and needs the Secret cacerts of {cluster}"
    files = {name: b64decode(content) for name, content in secret["data"].items()}
    return parse_bundle(files, Path(cluster.context), time.time())


@contextmanager
def _annotated(cluster, value):
    annotate = partial(cluster.kubectl, "annotate", "--overwrite", "namespace", SYSTEM)
    before = cluster.get("namespace", SYSTEM)["metadata"].get("annotations", {}).get(IMPORTERS.name)
    annotate(f"{IMPORTERS}={value}")
    try:
        yield
    finally:
        annotate(f"{IMPORTERS}-" if before is None else f"{IMPORTERS}={before}")


@contextmanager
def _service(cluster, export_to):
    tree = named("v1", "Service", CHOSEN, {"solo.io/service-scope": "global"})
    tree["metadata"]["annotations"] = {EXPORT_TO.name: export_to}
    cluster.apply(
        tree | {"spec": {"selector": {"app": "server"}, "ports": [{"port": 80, "targetPort": 8080}]}}
    )
    try:
        yield
    finally:
        cluster.kubectl("delete", "service", CHOSEN)


@contextmanager
def _gateway(cluster):
    """Yield a loopback address that leads to the HBONE port of the cluster's gateway."""
    meta = cluster.gateways()[0]["metadata"]
    command = cluster.command(
        "port-forward", f"deployment/{meta['name']}", ":15008", namespace=meta["namespace"]
    )
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as kubectl:
        try:
            yield "127.0.0.1", int(re.search(r"127\.0\.0\.1:(\d+)", kubectl.stdout.readline())[1])
        finally:
            kubectl.kill()


def _imports(cluster, service):
    entries = cluster.items("serviceentries.networking.istio.io", "--all-namespaces")
    return any(sample.host(service) in each["spec"]["hosts"] for each in entries)


def test_an_export_to_east_is_closed_to_north(mesh):
    east, west, north = mesh
    domains = {cluster: cluster.trust_domain() for cluster in (east, north)}
    cas = {cluster: _ca(cluster) for cluster in mesh}
    pins = [f"{cluster.id}={public_key_sha256(cas[cluster].certificate)}" for cluster in (east, north)]

    def status(signer, domain_of, host):
        uri = f"spiffe://{domains[domain_of]}/ns/{NAMESPACE}/sa/default"
        shown = identities.material(cas[signer], uri, roots=cas[west].roots_pem)
        # One port-forward for each call: kubectl ends when the far end resets a connection.
        with _gateway(west) as address:
            answer = asyncio.run(hand_made.connect(address, shown, f"{host}:80"))
        print(f"CONNECT {host} as {uri}, signed by {signer}: {answer}")
        return answer

    name, ordinary = sample.host(CHOSEN), f"{CHOSEN}.{NAMESPACE}.svc.cluster.local"
    with _annotated(west, ",".join(["*", *pins])), _service(west, east.id):
        until(lambda: _imports(east, CHOSEN), "east imports the Service")
        with calling(east, CHOSEN, [west]) as caller:
            print()
            assert status(north, north, sample.host(sample.ONLY_WEST)) == 200, "the certificate is valid"
            assert status(north, north, name) == status(north, north, ordinary) == 503
            assert status(north, east, sample.host(sample.ONLY_WEST)) == 200, "so is this one"
            assert status(north, east, name) == 503
            assert status(east, east, name) == 200
        print(caller.calls())
        assert caller.calls().share(west) == 1
        assert (_imports(north, sample.ONLY_WEST), _imports(north, CHOSEN)) == (True, False)
        # The Service has the Pods of the sample's other Services, which north may call.
        problem = conditions(west.get("service", CHOSEN))["peering.peerd.io/Problem"]
        assert "is not enforced: more clusters get" in problem["message"]
