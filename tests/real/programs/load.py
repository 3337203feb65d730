"""Sends requests to limited.py at a fixed rate, and reports them as caller.py does.

A slow answer does not delay the next request, and none is repeated. Each further line of orders replaces the
`ways`, which take turns, and their common `rate`. Connections stay open, unless a way's protocol says `new`.
It needs grpcio, so it runs in peerd's image.
"""

import http.client
import itertools
import json
import sys
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial

import grpc
import talk

PATIENCE = 2
idle = defaultdict(list)


@cache
def channels(target):
    options = [("grpc.use_local_subchannel_pool", 1), ("grpc.max_reconnect_backoff_ms", 1000)]
    return itertools.cycle([grpc.insecure_channel(target, options) for _ in range(8)])


def ask_grpc(target, to):
    return next(channels(target)).unary_unary("/shop/Where")(b"", PATIENCE, [("to", to)])


def ask_grpc_anew(target, to):
    with grpc.insecure_channel(target, [("grpc.use_local_subchannel_pool", 1)]) as channel:
        return channel.unary_unary("/shop/Where")(b"", PATIENCE, [("to", to)])


def ask_http(target, to, *, anew=False):
    pool = [] if anew else idle[target]
    try:
        connection = pool.pop()
    except IndexError:
        connection = http.client.HTTPConnection(target, timeout=PATIENCE)
    connection.request("GET", "/", headers={"to": to})
    response = connection.getresponse()
    body = response.read()
    pool.append(connection)
    if response.status != 200:
        raise http.client.HTTPException(response.status, body[-60:])
    return body


ASK = {
    "grpc": ask_grpc,
    "http": ask_http,
    "new grpc": ask_grpc_anew,
    "new http": partial(ask_http, anew=True),
}


def call(began, protocol, target, to):
    answer = error = ""
    try:
        answer = ASK[protocol](target, to).decode()
    except grpc.RpcError as failure:
        error = f"{failure.code().name} {failure.details()[-60:]}"
    except (OSError, http.client.HTTPException) as failure:
        error = repr(failure)
    talk.say(began=began, answer=answer, error=error, stream=[protocol, target, to])


orders = talk.orders()
with ThreadPoolExecutor(1000) as threads:
    while orders:
        due, ways = time.monotonic(), itertools.cycle(orders["ways"])
        while talk.is_wanted(max(0, due - time.monotonic())):
            threads.submit(call, due, *next(ways))
            due += 1 / orders["rate"]
        line = sys.stdin.readline()
        orders = line.startswith("{") and json.loads(line)
