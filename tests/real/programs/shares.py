"""Prints who answered how often: shares.py HOST NUMBER PATH IN_FLIGHT. It keeps its connections."""

import http.client
import json
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

HOST, NUMBER, PATH, IN_FLIGHT = sys.argv[1], int(sys.argv[2]), sys.argv[3], int(sys.argv[4])


def call(count):
    answers = Counter()
    with closing(http.client.HTTPConnection(HOST, timeout=30)) as connection:
        for _ in range(count):
            connection.request("GET", PATH)
            answers[connection.getresponse().read().decode()] += 1
    return answers


with ThreadPoolExecutor(IN_FLIGHT) as threads:
    print(json.dumps(sum(threads.map(call, [NUMBER // IN_FLIGHT] * IN_FLIGHT), Counter())))
