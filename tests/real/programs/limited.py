"""A server that handles two requests at a time: HTTP/1.1 on port 8080, and gRPC on 9000.

It answers with its first argument and its Pod's name, as often in a second as its second argument says.
While the file `BROKEN` exists, it answers 503 or UNAVAILABLE. It needs grpcio, so it runs in peerd's image.
With the third argument `abrupt`, it exits at SIGTERM without ending its connections.
"""

import http.server
import os
import signal
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from sockets import Server

BROKEN, PATIENCE = Path("/tmp/broken"), 2
ANSWER = f"{sys.argv[1]} {socket.gethostname()}".encode()
workers, stopping = ThreadPoolExecutor(2), threading.Event()
unanswered = set()


def work(deadline):
    if is_awaited := time.monotonic() < deadline:
        time.sleep(2 / int(sys.argv[2]))
    return is_awaited


def serve():
    """Wait in line, and return whether the request was served."""
    return not BROKEN.exists() and workers.submit(work, time.monotonic() + PATIENCE).result()


def answer_grpc(_request, context):
    return ANSWER if serve() else context.abort(grpc.StatusCode.UNAVAILABLE, "the server refuses")


class AnswerHttp(http.server.BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def do_GET(self):
        unanswered.add(self)
        try:
            self.answer()
        finally:
            unanswered.remove(self)

    def answer(self):
        self.send_response(200 if serve() else 503)
        self.send_header("Content-Length", str(len(ANSWER)))
        if stopping.is_set():
            self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(ANSWER)
        self.wfile.flush()

    def log_message(self, *_):
        pass


methods = {"Where": grpc.unary_unary_rpc_method_handler(answer_grpc)}
server = grpc.server(ThreadPoolExecutor(500), [grpc.method_handlers_generic_handler("shop", methods)])
server.add_insecure_port("[::]:9000")
server.start()
web = Server(("", 8080), AnswerHttp)
threading.Thread(target=web.serve_forever, daemon=True).start()

# Like any server that is rolled out without loss, it goes on for a moment, and then ends its connections.
signal.signal(signal.SIGTERM, lambda *_: threading.Timer(3, stopping.set).start())
if "abrupt" in sys.argv[3:]:
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
stopping.wait()
server.stop(PATIENCE)
time.sleep(PATIENCE)
while unanswered:
    time.sleep(0.01)
os._exit(0)  # Python's usual exit takes a moment, in which idle connections stay open but get no answer
