"""An external authorizer. It refuses the path in its second argument, and answers with its first argument."""

import http.server
import sys

from sockets import Server


class Answer(http.server.BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def do_GET(self):
        body = sys.argv[1].encode()
        self.send_response(403 if self.path == sys.argv[2] else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


Server(("", 8080), Answer).serve_forever()
