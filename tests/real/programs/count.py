"""Opens many new connections as fast as it can, and prints who answered how often: count.py HOST NUMBER."""

import http.client
import json
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing


def call(_number):
    try:
        with closing(http.client.HTTPConnection(sys.argv[1], timeout=10)) as connection:
            connection.request("GET", "/")
            return connection.getresponse().read().decode()
    except (OSError, http.client.HTTPException) as error:
        return repr(error)


with ThreadPoolExecutor(4) as threads:
    print(json.dumps(Counter(threads.map(call, range(int(sys.argv[2]))))))
