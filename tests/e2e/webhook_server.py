"""An admission webhook on 127.0.0.1."""

import base64
import contextlib
import json
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import trustme

from tests.support.control_plane import HOST


@contextlib.contextmanager
def serve_webhook(review):
    """Yield a webhook's `clientConfig`. `review` maps an object to a denial message, a JSON patch or None."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            admission_review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            request = admission_review.pop("request")
            result = review(request["object"])
            response = {"uid": request["uid"], "allowed": not isinstance(result, str)}
            if isinstance(result, str):
                response["status"] = {"message": result}
            elif result:
                response |= {"patchType": "JSONPatch", "patch": base64.b64encode(json.dumps(result).encode()).decode()}
            body = json.dumps(admission_review | {"response": response}).encode()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    authority = trustme.CA()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert(HOST).configure_cert(context)
    with ThreadingHTTPServer((HOST, 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            bundle = base64.b64encode(authority.cert_pem.bytes()).decode()
            yield {"url": f"https://{HOST}:{server.server_port}/", "caBundle": bundle}
        finally:
            server.shutdown()
