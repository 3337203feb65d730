"""Sends each of the `requests` to its host, and reports when each connection ends or gets an answer."""

import socket
import threading
import time
from contextlib import suppress

import talk


def hold(host, request):
    with suppress(OSError), socket.create_connection((host, 80)) as connection:
        connection.sendall(request.encode())
        connection.recv(1)
    talk.say(ended=time.monotonic())


requests = talk.orders()["requests"]
talk.say()
for pair in requests:
    threading.Thread(target=hold, args=pair, daemon=True).start()
talk.is_wanted()
