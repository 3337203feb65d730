"""An EC2 instance is called from east (docs/optional/aws.md). moto stands in for AWS.

moto and the instance's server run on this computer, so east's Pods must be able to connect to it.
"""

import http.server
import json
import socket
import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.real.clusters import NAMESPACE, SYSTEM, until
from tests.real.pods import named, pod_spec
from tests.support.fakes.aws import CREDENTIALS, REGION, error, listening, running_aws

CHART = Path(__file__).parents[2] / "manifests/charts/peerd"
SECRET = f"{NAMESPACE}-aws"
TAGS = {"mesh": "east", "peerd:service": "legacy"}


class Instance(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"instance")

    def log_message(self, *_):
        pass


def own_address(cluster):
    """Return this computer's address on its route to the cluster's nodes. No packet is sent."""
    addresses = cluster.items("node")[0]["status"]["addresses"]
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        probe.connect((next(each["address"] for each in addresses if each["type"] == "InternalIP"), 1))
        return probe.getsockname()[0]


@contextmanager
def client(cluster):
    """Yield a function that calls `host:port` from a Pod in the mesh. A failed call has no answer."""
    spec = pod_spec("server", "client") | {"terminationGracePeriodSeconds": 0}
    cluster.apply(named("v1", "Pod", "client") | {"spec": spec})
    try:
        cluster.kubectl("wait", "pod/client", "--for=condition=Ready", "--timeout=3m")
        once = "exec", "client", "--", "python3", "/programs/once.py"
        yield lambda target: json.loads(cluster.kubectl(*once, target))[target]
    finally:
        cluster.kubectl("delete", "pod", "client", "--wait=false")


@contextmanager
def inventory(cluster, aws):
    """Turn the inventory on with the chart's values, and roll the release back afterwards."""
    release = cluster.peerd()["metadata"]["annotations"]["meta.helm.sh/release-name"]

    def helm(*words, text=None):
        command = ["helm", "--kube-context", cluster.context, "--namespace", SYSTEM, *words]
        subprocess.run(command, input=text, text=True, check=True, timeout=120, stdout=subprocess.DEVNULL)

    ec2 = {"region": REGION, "tags": {"mesh": "east"}, "endpoint": aws.url, "ztunnel": False, "seconds": 1}
    values = {
        "inventories": {"vms": {"ec2": ec2, "namespaces": {NAMESPACE: []}}},
        "aws": {"existingSecret": SECRET},
    }
    cluster.apply(
        named("v1", "Secret", SECRET, namespace=SYSTEM) | {"stringData": {"credentials": CREDENTIALS}}
    )
    try:
        helm("upgrade", release, CHART, "--reset-then-reuse-values", "--values=-", text=json.dumps(values))
        try:
            cluster.settle(cluster.peerd())
            yield
        finally:
            helm("rollback", release)
            cluster.settle(cluster.peerd())
    finally:
        cluster.kubectl("delete", "secret", SECRET, namespace=SYSTEM)
        cluster.kubectl("delete", "workloadentries", "--selector=peerd.io/inventory=vms")
        cluster.kubectl("delete", "serviceentry", "legacy", "--ignore-not-found")


def checked(cluster):
    """Return whether `peerd multicluster check` finds no error in the inventories, and what it prints."""
    words = "multicluster", "check", "--contexts", cluster.context, "--only", "inventories"
    done = subprocess.run(
        [Path(sys.prefix, "bin/peerd"), *words], capture_output=True, text=True, check=False
    )
    return done.returncode == 0, " ".join((done.stdout + done.stderr).split())


def service_entry(port):
    spec = {
        "hosts": [f"legacy.{NAMESPACE}.svc.cluster.local"],
        "location": "MESH_INTERNAL",
        "resolution": "STATIC",
        "ports": [{"name": "http", "number": 80, "targetPort": port, "protocol": "HTTP"}],
        "workloadSelector": {"labels": {"peerd.io/service": "legacy"}},
    }
    return named("networking.istio.io/v1", "ServiceEntry", "legacy") | {"spec": spec}


def test_an_instance_is_called_until_it_stops_and_stays_while_aws_fails(mesh, tmp_path):
    east, target = mesh.east, f"legacy.{NAMESPACE}:80"
    here = own_address(east)
    with listening(here, Instance) as server, client(east) as call:
        if not call(f"{here}:{server.server_port}"):
            pytest.skip(f"the Pods of {east} cannot connect to this computer at {here}")
        with running_aws(tmp_path, here) as aws, inventory(east, aws):
            east.apply(service_entry(server.server_port))
            assert not call(target)
            for address in ("192.0.2.1", "192.0.2.2"):  # they fill the first page, and nothing selects them
                aws.run_instance(address, TAGS | {"peerd:service": "other"})
            instance = aws.run_instance(here, TAGS)
            began = time.monotonic()
            until(lambda: call(target) == "instance", "the instance answers", 60)
            print(f"\nthe instance answers {time.monotonic() - began:.1f} s after its start")
            is_fine, report = checked(east)
            assert is_fine, report

            def stays(code):
                report = until(
                    lambda: code in (seen := checked(east))[1] and seen, f"check shows {code}", 60, 2
                )
                assert not report[0]
                assert [call(target) for _ in range(3)] == ["instance"] * 3
                print(f"the instance still answers, and check says: {report[1]}")

            aws.fault = lambda request, _: request.is_later_page and error(request, "InternalError", 500)
            stays("InternalError")
            aws.fault = lambda request, _: error(request, "RequestExpired")
            east.roll_out(east.peerd())
            stays("RequestExpired")

            aws.fault = None
            until(lambda: checked(east)[0], "the inventory is current", 60, 2)
            aws.stop_instance(instance)  # its server runs on, so only the inventory can end the calls
            began = time.monotonic()
            until(lambda: not call(target), "calls no longer reach the instance", 60)
            print(f"calls end {time.monotonic() - began:.1f} s after its stop")
            assert east.get("workloadentry", instance) is None
            assert len(east.items("workloadentries", "--selector=peerd.io/inventory=vms")) == 2
