"""Sends HTTP requests, each on a new connection. A request is a host, a path and headers.

With an argument, it sends that list in order, and prints the answers. Without, it waits for orders, and sends
each of their `requests` ten times a second. An answer is a status and a body; without a connection, 0 and the
error.
"""

import http.client
import json
import sys
import threading
import time
from contextlib import closing

import talk


def ask(host, path, headers):
    try:
        with closing(http.client.HTTPConnection(host, timeout=5)) as connection:
            connection.request("GET", path, headers=headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        return 0, repr(error)


def report(host, path, headers):
    talk.say(began=time.monotonic(), host=host, status=ask(host, path, headers)[0])


if sys.argv[1:]:
    print(json.dumps([ask(*each) for each in json.loads(sys.argv[1])]))
else:
    requests, due = talk.orders()["requests"], time.monotonic()
    while talk.is_wanted(max(0, due - time.monotonic())):
        for each in requests:
            threading.Thread(target=report, args=each).start()
        due += 0.1
