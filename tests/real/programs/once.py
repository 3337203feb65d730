"""Calls each `host:port` of its arguments, and prints the answers as JSON. A failed call has no answer."""

import http.client
import json
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing


def call(target):
    try:
        with closing(http.client.HTTPConnection(target, timeout=10)) as connection:
            connection.request("GET", "/")
            return connection.getresponse().read().decode()
    except (OSError, http.client.HTTPException):
        return ""


with ThreadPoolExecutor(8) as threads:
    print(json.dumps(dict(zip(sys.argv[1:], threads.map(call, sys.argv[1:]), strict=True))))
