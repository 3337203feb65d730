"""Makes several kinds of calls at once, each on a new connection, and reports them as caller.py does.

Each of the `streams` calls its `hosts` in turn, `rate` times a second. With `door`, it calls that ingress
gateway instead, and names the host in the header `to`. A refusal by a policy is the answer "denied".
"""

import itertools
import os
import socket
import threading
import time

import talk

PATIENCE = 5
FAMILY = socket.AF_INET6 if ":" in os.environ["KUBERNETES_SERVICE_HOST"] else socket.AF_INET


def call(title, host, path, door):
    began, answer, error, source = time.monotonic(), "", "", ""
    request = f"GET {path} HTTP/1.1\r\nhost: {host}\r\nto: {host}\r\nconnection: close\r\n\r\n"
    try:
        with socket.socket(FAMILY) as connection, connection.makefile("rb") as response:
            connection.settimeout(PATIENCE)
            connection.connect((f"{door or host}.", 80))  # with the dot, one DNS query is enough
            source = talk.source(connection)
            connection.sendall(request.encode())
            head, _, body = response.read().decode().partition("\r\n\r\n")
        status = head[9:12]
        answer = {"200": body, "403": "denied"}.get(status, "")
        error = "" if answer else f"{status or 'no answer'} {body[-60:]}"
    except OSError as failure:
        error = repr(failure)
    talk.say(stream=title, host=host, began=began, answer=answer, error=error, source=source)


def stream(title, hosts, path, door, rate):
    due = time.monotonic()
    for host in itertools.cycle(hosts):
        if not talk.is_wanted(max(0, due - time.monotonic())):
            return
        threading.Thread(target=call, args=[title, host, path, door], daemon=False).start()
        due += 1 / rate


for title, plan in talk.orders()["streams"].items():
    threading.Thread(target=stream, args=[title], kwargs=plan, daemon=True).start()
talk.is_wanted()
