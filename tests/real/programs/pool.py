"""Keeps twenty connections to `host` open, and uses each every two seconds. A broken one is replaced."""

import http.client
import itertools
import time

import talk

host = talk.orders()["host"]
for connection in itertools.cycle([http.client.HTTPConnection(host, timeout=5) for _ in range(20)]):
    if not talk.is_wanted(0.1):
        break
    began = time.monotonic()
    try:
        connection.request("GET", "/")
        talk.say(began=began, answer=connection.getresponse().read().decode(), error="")
    except (OSError, http.client.HTTPException) as error:
        talk.say(began=began, answer="", error=repr(error))
        connection.close()
