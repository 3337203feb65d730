"""Applies the patch `change` to the object at `path`, and the patch `repair` when it ends."""

import json
import os
import ssl
import time
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path

import talk

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")


def patch(path, change):
    host, port = os.environ["KUBERNETES_SERVICE_HOST"], int(os.environ["KUBERNETES_SERVICE_PORT"])
    tls = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
    headers = {
        "Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}",
        "Content-Type": "application/merge-patch+json",
    }
    with closing(HTTPSConnection(host, port, context=tls, timeout=30)) as api:
        api.request("PATCH", path, json.dumps(change), headers)
        answer = api.getresponse()
        if answer.status != 200:
            raise SystemExit(f"cannot patch {path} with {change}: {answer.read().decode()}")


orders = talk.orders()
try:
    patch(orders["path"], orders["change"])
    talk.say(began=time.monotonic())
    talk.is_wanted()
finally:
    talk.finish_undisturbed()
    patch(orders["path"], orders["repair"])
