"""Opens ten connections to `host`, sends half a request on each, and reports when each one ends."""

import socket
import threading
import time
from contextlib import suppress

import talk


def hold(host):
    with suppress(OSError), socket.create_connection((host, 80)) as connection:
        connection.sendall(b"GET / HTTP/1.0\r\n")
        connection.recv(1)
    talk.say(ended=time.monotonic())


host = talk.orders()["host"]
talk.say()
for _ in range(10):
    threading.Thread(target=hold, args=[host], daemon=True).start()
talk.is_wanted()
