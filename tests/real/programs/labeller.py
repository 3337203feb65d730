"""A mutating webhook that adds a label and an annotation to each object, as policy engines often do."""

import base64
import http.server
import json
import ssl

from sockets import Server

ADDED = {"labels": {"cost-center": "4711"}, "annotations": {"example.com/owner": "platform"}}


class Review(http.server.BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        metadata = request["object"]["metadata"]
        patch = [
            {"op": "add", "path": f"/metadata/{field}", "value": metadata.get(field, {}) | added}
            for field, added in ADDED.items()
        ]
        encoded = base64.b64encode(json.dumps(patch).encode()).decode()
        response = {"uid": request["uid"], "allowed": True, "patchType": "JSONPatch", "patch": encoded}
        body = json.dumps(review | {"response": response}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("/tls/tls.crt", "/tls/tls.key")
server = Server(("", 8443), Review)
server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
