"""Load balancers that have a host name and no address, as on AWS.

The gateway's Service gets a class that the cluster's own load balancer ignores. A twin of it gets an address,
and the Service's status gets the name of that address under a wildcard domain, such as 10-0-0-7.sslip.io.
"""

import json
import os
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from tests.real.pods import named

DOMAIN = os.environ.get("PEERD_TEST_HOST_NAMES", "")
SERVICE_VALUES = {"spec": {"loadBalancerClass": "peerd.io/host-names"}} if DOMAIN else {}


def _name(cluster, service):
    """Take the next step towards the host name of one Service."""
    name, namespace, uid = (service["metadata"][key] for key in ("name", "namespace", "uid"))
    twin = named("v1", "Service", f"balancer-of-{name}", namespace=namespace)
    twin["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": "Service", "name": name, "uid": uid}]
    ports = [{key: port[key] for key in ("name", "port", "targetPort")} for port in service["spec"]["ports"]]
    twin["spec"] = {"type": "LoadBalancer", "selector": service["spec"]["selector"], "ports": ports}
    cluster.apply(twin)
    for point in _points(cluster.get("service", twin["metadata"]["name"], namespace)):
        ingress = [{"hostname": f"{re.sub('[.:]', '-', point['ip'])}.{DOMAIN}"}]
        patch = f"--patch={json.dumps({'status': {'loadBalancer': {'ingress': ingress}}})}"
        cluster.kubectl("patch", "service", name, "--subresource=status", patch, namespace=namespace)


def _points(service):
    return service["status"]["loadBalancer"].get("ingress", ())


@contextmanager
def given(clusters):
    """Give each new gateway a host name meanwhile. Without `DOMAIN`, do nothing."""
    done = threading.Event()

    def serve():
        while DOMAIN and not done.wait(3):
            for cluster in clusters:
                for service in cluster.gateways("service"):
                    if not _points(service):
                        _name(cluster, service)

    with ThreadPoolExecutor() as threads:
        serving = threads.submit(serve)
        try:
            yield
        finally:
            done.set()
            serving.result()
