"""A loopback HTTP, HTTPS and SOCKS5 proxy that relays every connection to the test API server."""

import select
import socket
import ssl
import threading
from contextlib import contextmanager, suppress
from socketserver import BaseRequestHandler, ThreadingTCPServer
from urllib.parse import urlsplit

from tests.support.live.server import CERTIFICATE, DATA


@contextmanager
def closed_port():
    """Yield the address of a reserved port that refuses connections."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


@contextmanager
def proxy_to(api, scheme, *, deny=False):
    """Yield the proxy's address and the handshake bytes that it receives."""
    received = bytearray()

    def read(client):
        data = client.recv(4096)
        received.extend(data)
        return data

    def handshake(client):
        request = read(client)
        if scheme != "socks5":
            status = b"407 " + b" ".join(request.split()) if deny else b"200 OK"
            client.sendall(b"HTTP/1.1 " + status + b"\r\n\r\n")
            return
        client.sendall(b"\5\2")  # require a password
        read(client)
        client.sendall(bytes([1, deny]))
        read(client)
        client.sendall(b"\5\0\0\1" + bytes(6))

    class Handler(BaseRequestHandler):
        def handle(self):
            client = self.request
            with suppress(OSError):
                handshake(client)
                if deny:
                    return
                with socket.create_connection(("127.0.0.1", urlsplit(api.url).port)) as upstream:
                    while data := (ready := select.select([client, upstream], [], [])[0][0]).recv(65536):
                        (upstream if ready is client else client).sendall(data)

    with ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        if scheme == "https":
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(CERTIFICATE, DATA / "server-key.pem")
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}", received
        finally:
            server.shutdown()
