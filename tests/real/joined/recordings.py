"""Records how the objects of an application change, for tests/conformance/releases."""

import json
import subprocess
import threading
from contextlib import ExitStack, contextmanager

from tests.real.clusters import NAMESPACE, conditions

_ISTIO = "apis/networking.istio.io/v1"
_APIS = {"services": "api/v1", "pods": "api/v1", "virtualservices": _ISTIO, "destinationrules": _ISTIO}
_METADATA = "name", "labels", "annotations", "creationTimestamp", "deletionTimestamp"


@contextmanager
def recording(clusters, prefix, path):
    """Write each change of the objects whose names begin with *prefix* to *path*, as one line of JSON.

    *clusters* are by their roles. Yield a function that notes the title of the next step.
    """
    lines = []

    def read(role, watch):
        last = {}
        for event in (json.loads(line) for line in watch.stdout if line.endswith("\n")):
            assert event["type"] != "ERROR", event
            name = event["object"]["metadata"]["name"]
            line = {
                "cluster": role,
                "exists": event["type"] != "DELETED",
                "object": _trimmed(event["object"]),
            }
            if name.startswith(prefix) and last.get(name) != line:
                last[name] = line
                lines.append(line)

    with ExitStack() as stack:
        stack.callback(lambda: path.write_text("".join(f"{json.dumps(line)}\n" for line in lines)))
        for role, cluster in clusters.items():
            for plural, api in _APIS.items():
                url = f"/{api}/namespaces/{NAMESPACE}/{plural}?watch=true&resourceVersion=0"
                command = cluster.command("get", f"--raw={url}")
                watch = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
                reader = threading.Thread(target=read, args=(role, watch))
                reader.start()
                stack.callback(reader.join)
                stack.callback(watch.kill)
        yield lambda title: lines.append({"step": title})


def _trimmed(tree):
    """Leave out the namespace, peerd's own status, and of a Pod all but its address and readiness."""
    metadata = {key: tree["metadata"][key] for key in _METADATA if key in tree["metadata"]}
    head = {"apiVersion": tree["apiVersion"], "kind": tree["kind"], "metadata": metadata}
    if tree["kind"] != "Pod":
        return head | {"spec": tree["spec"]}
    status = {key: tree["status"][key] for key in ("phase", "podIP") if key in tree["status"]}
    ready = conditions(tree).get("Ready", {}).get("status", "False")
    return head | {"status": status | {"conditions": [{"type": "Ready", "status": ready}]}}
