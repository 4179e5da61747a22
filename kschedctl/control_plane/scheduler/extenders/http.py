"""The HTTP(S) transport for extenders, with kube-scheduler's error messages."""

from __future__ import annotations

import base64
import http.client
import json
import socket
import ssl
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final
from urllib.parse import SplitResult, urlsplit

from msgspec import Struct

from kschedctl.control_plane.scheduler.extenders.transport import ExtenderCall, ExtenderCallError, HttpReply
from kschedctl.control_plane.scheduler.framework.configuration import Extender
from kschedctl.control_plane.scheduler.framework.configuration.types import TlsConfig

_NANOSECONDS_PER_SECOND: Final = 10**9
_CHUNK_BYTES: Final = 2**16
_HEADERS: Final = {"Content-Type": "application/json", "User-Agent": "kschedctl"}
_HEADER_TIMEOUT_MESSAGE: Final = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
_BODY_TIMEOUT_MESSAGE: Final = "context deadline exceeded (Client.Timeout or context cancellation while reading body)"


class HttpTransport:
    """Sends each call to its URL; connections stay open from one call to the next.

    Redirects are not followed and proxies are not used: requests go only to the configured URL.
    """

    def __init__(self) -> None:
        self._connections: dict[Extender, _Connection] = {}

    def __reduce__(self) -> tuple[type[HttpTransport], tuple[()]]:
        """Pickle without the open connections."""
        return type(self), ()

    def close(self) -> None:
        """Close all connections. They reopen on demand."""
        for connection in self._connections.values():
            connection.close()

    def send(self, call: ExtenderCall) -> HttpReply:
        """POST a request. Raise CallError if it fails or exceeds the extender's timeout."""
        connection = self._connections.get(call.extender)
        if connection is None:
            connection = self._connections[call.extender] = _Connection(call.extender)
        request_body = json.dumps(call.request, separators=(",", ":")).encode()
        try:
            return connection.post(urlsplit(call.url), request_body)
        except TimeoutError as error:
            if str(error) == _BODY_TIMEOUT_MESSAGE:
                raise ExtenderCallError(_BODY_TIMEOUT_MESSAGE) from None
            raise ExtenderCallError(f'Post "{call.url}": {_HEADER_TIMEOUT_MESSAGE}') from None
        except (OSError, http.client.HTTPException, ValueError) as error:
            raise ExtenderCallError(f'Post "{call.url}": {_go_error_message(error)}') from error


def extender_hosts(extenders: tuple[Extender, ...]) -> list[str]:
    """Return the distinct `host:port` values in the extenders' URLs."""
    return list(dict.fromkeys(urlsplit(extender.url_prefix).netloc for extender in extenders))


def _go_error_message(error: Exception) -> str:
    if isinstance(error, ConnectionRefusedError):
        return "connect: connection refused"
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"tls: failed to verify certificate: {error.verify_message}"
    if isinstance(error, http.client.RemoteDisconnected):
        return "EOF"
    return (error.strerror if isinstance(error, OSError) else None) or str(error) or type(error).__name__


class _Connection(Struct):
    """The connection to one extender, opened when it is first used."""

    extender: Extender
    _http_connection: http.client.HTTPConnection | None = None

    def post(self, url: SplitResult, request_body: bytes) -> HttpReply:
        """POST a request, retrying once if the server had closed the reused connection."""
        deadline = time.monotonic() + int(self.extender.http_timeout) / _NANOSECONDS_PER_SECOND
        is_reused_connection = self._http_connection is not None
        try:
            return self._send_and_read(url, request_body, deadline)
        except (http.client.RemoteDisconnected, ConnectionResetError, BrokenPipeError):
            self.close()
            if not is_reused_connection:
                raise
            return self._send_and_read(url, request_body, deadline)
        except BaseException:
            self.close()
            raise

    def _send_and_read(self, url: SplitResult, request_body: bytes, deadline: float) -> HttpReply:
        http_connection = self._http_connection or self._connect(url, deadline)
        path = f"{url.path}?{url.query}" if url.query else url.path
        assert http_connection.sock is not None
        sock: socket.socket = http_connection.sock
        sock.settimeout(_seconds_left(deadline))
        http_connection.request("POST", path, request_body, _HEADERS)
        sock.settimeout(_seconds_left(deadline))
        response = http_connection.getresponse()
        body_chunks = []
        try:
            while True:
                sock.settimeout(_seconds_left(deadline))
                body_chunk = response.read1(_CHUNK_BYTES)
                if not body_chunk:
                    break
                body_chunks.append(body_chunk)
        except TimeoutError:
            raise TimeoutError(_BODY_TIMEOUT_MESSAGE) from None
        response.close()  # fully read, so the connection can be reused
        if response.will_close:
            self.close()
        return HttpReply(response.status, b"".join(body_chunks))

    def _connect(self, url: SplitResult, deadline: float) -> http.client.HTTPConnection:
        if url.scheme not in ("http", "https") or not url.hostname:
            raise ValueError(f'unsupported protocol scheme "{url.scheme}"')
        timeout = _seconds_left(deadline)
        if url.scheme == "https":
            tls = self.extender.tls_config or TlsConfig()
            ssl_context = _tls_context(tls, insecure=tls.insecure or self._skips_verification(tls))
            self._http_connection = _ServerNameHttpsConnection(
                url.hostname, url.port, tls.server_name, ssl_context, timeout
            )
        else:
            self._http_connection = http.client.HTTPConnection(url.hostname, url.port, timeout=timeout)
        self._http_connection.connect()
        return self._http_connection

    def _skips_verification(self, tls_config: TlsConfig) -> bool:
        """Return whether to skip verification, as kube-scheduler does with enableHTTPS and no CA."""
        return self.extender.enable_https and not (tls_config.ca_file or tls_config.ca_data)

    def close(self) -> None:
        if self._http_connection is not None:
            self._http_connection.close()
            self._http_connection = None


def _seconds_left(deadline: float) -> float:
    remaining_seconds = deadline - time.monotonic()
    if remaining_seconds <= 0:
        raise TimeoutError
    return remaining_seconds


class _ServerNameHttpsConnection(http.client.HTTPSConnection):
    """An HTTPS connection that can verify the certificate against a name other than the host name."""

    def __init__(
        self, host: str, port: int | None, server_name: str, ssl_context: ssl.SSLContext, timeout: float
    ) -> None:
        super().__init__(host, port, context=ssl_context, timeout=timeout)
        self._server_name = server_name or host
        self._ssl_context = ssl_context

    def connect(self) -> None:
        """Connect, and verify the certificate against the configured server name."""
        http.client.HTTPConnection.connect(self)
        self.sock = self._ssl_context.wrap_socket(self.sock, server_hostname=self._server_name)


def _tls_context(tls: TlsConfig, *, insecure: bool) -> ssl.SSLContext:
    ssl_context = ssl.create_default_context()
    if insecure:
        ssl_context.check_hostname = False
        ssl_context.verify_mode = ssl.CERT_NONE
    elif tls.ca_data or tls.ca_file:
        ssl_context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        ca_certificates = _decode_base64(tls.ca_data) if tls.ca_data else Path(tls.ca_file).read_bytes()
        ssl_context.load_verify_locations(cadata=ca_certificates.decode())
    if tls.cert_data or tls.cert_file:
        with (
            _as_file(tls.cert_data, tls.cert_file) as cert_path,
            _as_file(tls.key_data, tls.key_file) as key_path,
        ):
            ssl_context.load_cert_chain(cert_path, key_path)
    return ssl_context


@contextmanager
def _as_file(base64_data: str, path: str) -> Iterator[str]:
    """Yield `path`, or a temporary file for inline data. OpenSSL loads certificates only from files."""
    if not base64_data:
        yield path
        return
    with tempfile.NamedTemporaryFile() as temp_file:  # readable only by its owner
        temp_file.write(_decode_base64(base64_data))
        temp_file.flush()
        yield temp_file.name


def _decode_base64(base64_data: str) -> bytes:
    return base64.b64decode(base64_data, validate=True)
