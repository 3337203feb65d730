"""The sample application. It answers with its first argument, on port 8080 and on the ports that follow."""

import http.server
import os
import signal
import sys
import threading

from sockets import Server


class Answer(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"  # callers may keep their connection

    def do_GET(self):
        body = sys.argv[1].encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


# Like any server that is rolled out without loss, it answers for a few more seconds after SIGTERM.
signal.signal(signal.SIGTERM, lambda *_: threading.Timer(5, os._exit, [0]).start())
for port in sys.argv[2:]:
    threading.Thread(target=Server(("", int(port)), Answer).serve_forever).start()
Server(("", 8080), Answer).serve_forever()
