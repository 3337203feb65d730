"""A server that counts its requests by path, and answers with its first argument and the header `x-route`.

`/seen` returns the counts. After `/fail` it answers with status 503, until `/recover`.
`/hang` answers after five minutes.
"""

import http.server
import json
import sys
import time
from collections import Counter

from sockets import Server

seen = Counter()


class Answer(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        seen[self.path] += 1
        if self.path == "/hang":
            time.sleep(300)
        text = " ".join((sys.argv[1], *self.headers.get_all("x-route", ())))
        body = (json.dumps(seen) if self.path == "/seen" else text).encode()
        self.send_response(503 if seen["/fail"] > seen["/recover"] else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


Server(("", 8080), Answer).serve_forever()
