"""Checks ServiceImports against a recording of how CoreDNS 1.14.7 answered for objects that peerd wrote.

In the recording, the CoreDNS plug-in `kubernetes` had the option `multicluster clusterset.local`. The plug-in
reads only the fields `type`, `ips` and `ports` of a ServiceImport. Of each port, it reads the name, the
number and the protocol.
"""

import msgspec
import pytest

from peerd.model.kube.core import ServicePort
from peerd.model.mode import RunMode
from peerd.publish.generated_manifests import manifest
from tests.support.rigs.clusters import Cluster, namespace, pod, remote_gateway, service, system
from tests.unit.derive.builders import manifest as export

HTTP, GRPC = ServicePort(name="http", port=80), ServicePort(name="grpc", port=9000)
DNS = ServicePort(name="dns", port=53, protocol="UDP")


def answers(address, **ports):
    """Return CoreDNS's answers for a name with one address: A, SRV, and SRV of each named port."""
    records = {"A": [address], "AAAA": [], "SRV": list(ports.values())}
    return records | {f"_{name}._tcp SRV": [number] for name, number in ports.items() if name != "unnamed"}


@pytest.mark.parametrize(
    ("name", "ports", "fields", "answered"),
    [
        ("reviews", (HTTP,), {}, answers("240.123.205.61", http=80)),
        ("multi", (HTTP, GRPC, DNS), {}, answers("240.117.128.178", http=80, grpc=9000)),
        ("plain", (ServicePort(port=80),), {}, answers("240.105.115.141", unnamed=80)),
        ("headless", (HTTP,), {"clusterIP": "None"}, None),  # NXDOMAIN: CoreDNS looks for EndpointSlices
    ],
)
def test_service_imports_have_the_fields_that_coredns_reads(name, ports, fields, answered):
    given = service(name, **fields)
    spec = msgspec.structs.replace(given.object.spec, ports=ports)
    given = msgspec.structs.replace(given, object=msgspec.structs.replace(given.object, spec=spec))
    exported = [system("west"), given, export("ServiceExport", name), pod("w", name, "10.2.0.1")]
    kubernetes = service("kubernetes", namespace="default", clusterIP="10.96.0.1")
    link = remote_gateway("west", "west", "192.0.2.7")
    objects = [system("east"), namespace("shop"), kubernetes, link]
    east = Cluster("east", objects, mode=RunMode.STANDALONE)
    east.pull("west", Cluster("west", exported))

    written = manifest(east.generated[f"ServiceImport/shop/{name}"])["spec"]
    if answered is None:
        assert (written["type"], written.get("ips")) == ("Headless", None)
        return
    assert (written["type"], written["ips"]) == ("ClusterSetIP", answered["A"])
    assert [each["port"] for each in written["ports"]] == answered["SRV"]
    assert {each["protocol"] for each in written["ports"]} == {"TCP"}
    named = {f"_{each['name']}._tcp SRV": [each["port"]] for each in written["ports"] if "name" in each}
    assert named == {key: records for key, records in answered.items() if key.startswith("_")}
