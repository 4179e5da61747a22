"""A local HTTP(S) extender with scripted responses."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

NO_RESPONSE = object()
"""An answer that makes the server wait until the client disconnects."""

TLS = Path(__file__).parent / "tls"


class Server:
    """An extender that selects its response by the last path segment.

    Attributes:
        answers: Maps a verb to a JSON value, bytes, `(code, bytes)`, or a callable that takes the request.
        requests: The verb and body of every request, in order.
        connections: Number of connections opened.
    """

    def __init__(self, tls=None):
        self.answers = {}
        self.requests = []
        self.connections = 0
        outer = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def setup(self):
                super().setup()
                outer.connections += 1

            def do_POST(self):
                verb = self.path.rsplit("/", 1)[1]
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                outer.requests.append((verb, body))
                answer = outer.answers[verb]
                answer = answer(body) if callable(answer) else answer
                if answer is NO_RESPONSE:
                    self.rfile.read()
                    return
                code, content = answer if isinstance(answer, tuple) else (200, answer)
                content = content if isinstance(content, bytes) else json.dumps(content).encode()
                self.send_response(code)
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content)

            def log_message(self, *args):
                pass

        class Quiet(ThreadingHTTPServer):
            daemon_threads = True

            def handle_error(self, *args):
                pass

        self.server = Quiet(("127.0.0.1", 0), Handler)
        if tls is not None:
            self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        self.host = f"127.0.0.1:{self.server.server_port}"
        self.url = f"{'https' if tls else 'http'}://{self.host}/sched"
        threading.Thread(target=self.server.serve_forever, args=(0.01,), daemon=True).start()

    def close(self):
        self.server.shutdown()
        self.server.server_close()
