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

from kschedctl.scheduler.extenders.transport import ExtenderCall, ExtenderCallError, HttpReply
from kschedctl.scheduler.framework.configuration import Extender
from kschedctl.scheduler.framework.configuration.types import TlsConfig

_NANOSECONDS_PER_SECOND: Final = 10**9
_CHUNK_BYTES: Final = 2**16
_HEADERS: Final = {"Content-Type": "application/json", "User-Agent": "kschedctl"}
_HEADER_TIMEOUT_MESSAGE: Final = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
_BODY_TIMEOUT_MESSAGE: Final = (
    "context deadline exceeded (Client.Timeout or context cancellation while reading body)"
)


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
        body = json.dumps(call.request, separators=(",", ":")).encode()
        try:
            return connection.post(urlsplit(call.url), body)
        except TimeoutError as error:
            message = (
                _BODY_TIMEOUT_MESSAGE if str(error) == _BODY_TIMEOUT_MESSAGE else _HEADER_TIMEOUT_MESSAGE
            )
            raise ExtenderCallError(
                message if message is _BODY_TIMEOUT_MESSAGE else f'Post "{call.url}": {message}'
            ) from None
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
    _client: http.client.HTTPConnection | None = None

    def post(self, url: SplitResult, body: bytes) -> HttpReply:
        """POST a request, retrying once if the server had closed the reused connection."""
        deadline = time.monotonic() + int(self.extender.http_timeout) / _NANOSECONDS_PER_SECOND
        reused = self._client is not None
        try:
            return self._exchange(url, body, deadline)
        except (http.client.RemoteDisconnected, ConnectionResetError, BrokenPipeError):
            self.close()
            if not reused:
                raise
            return self._exchange(url, body, deadline)
        except BaseException:
            self.close()
            raise

    def _exchange(self, url: SplitResult, body: bytes, deadline: float) -> HttpReply:
        client = self._client or self._connect(url, deadline)
        path = f"{url.path}?{url.query}" if url.query else url.path
        assert client.sock is not None
        sock: socket.socket = client.sock
        sock.settimeout(_seconds_left(deadline))
        client.request("POST", path, body, _HEADERS)
        sock.settimeout(_seconds_left(deadline))
        response = client.getresponse()
        chunks = []
        try:
            while True:
                sock.settimeout(_seconds_left(deadline))
                chunk = response.read1(_CHUNK_BYTES)
                if not chunk:
                    break
                chunks.append(chunk)
        except TimeoutError:
            raise TimeoutError(_BODY_TIMEOUT_MESSAGE) from None
        response.close()  # fully read, so the connection can be reused
        if response.will_close:
            self.close()
        return HttpReply(response.status, b"".join(chunks))

    def _connect(self, url: SplitResult, deadline: float) -> http.client.HTTPConnection:
        if url.scheme not in ("http", "https") or not url.hostname:
            raise ValueError(f'unsupported protocol scheme "{url.scheme}"')
        timeout = _seconds_left(deadline)
        if url.scheme == "https":
            tls = self.extender.tls_config or TlsConfig()
            context = _tls_context(tls, insecure=tls.insecure or self._skips_verification(tls))
            self._client = _ServerNameHttpsConnection(
                url.hostname, url.port, tls.server_name, context, timeout
            )
        else:
            self._client = http.client.HTTPConnection(url.hostname, url.port, timeout=timeout)
        self._client.connect()
        return self._client

    def _skips_verification(self, tls: TlsConfig) -> bool:
        """Return whether to skip verification, as kube-scheduler does with enableHTTPS and no CA."""
        return self.extender.enable_https and not (tls.ca_file or tls.ca_data)

    def close(self) -> None:
        if self._client is not None:
            self._client.close()
            self._client = None


def _seconds_left(deadline: float) -> float:
    remaining = deadline - time.monotonic()
    if remaining <= 0:
        raise TimeoutError
    return remaining


class _ServerNameHttpsConnection(http.client.HTTPSConnection):
    """An HTTPS connection that can verify the certificate against a name other than the host name."""

    def __init__(
        self, host: str, port: int | None, server_name: str, context: ssl.SSLContext, timeout: float
    ) -> None:
        super().__init__(host, port, context=context, timeout=timeout)
        self._server_name, self._tls = server_name or host, context

    def connect(self) -> None:
        """Connect, and verify the certificate against the configured server name."""
        http.client.HTTPConnection.connect(self)
        self.sock = self._tls.wrap_socket(self.sock, server_hostname=self._server_name)


def _tls_context(tls: TlsConfig, *, insecure: bool) -> ssl.SSLContext:
    context = ssl.create_default_context()
    if insecure:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    elif tls.ca_data or tls.ca_file:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        authorities = _decode_base64(tls.ca_data) if tls.ca_data else Path(tls.ca_file).read_bytes()
        context.load_verify_locations(cadata=authorities.decode())
    if tls.cert_data or tls.cert_file:
        with _as_file(tls.cert_data, tls.cert_file) as cert, _as_file(tls.key_data, tls.key_file) as key:
            context.load_cert_chain(cert, key)
    return context


@contextmanager
def _as_file(data: str, path: str) -> Iterator[str]:
    """Yield `path`, or a temporary file for inline data. OpenSSL loads certificates only from files."""
    if not data:
        yield path
        return
    with tempfile.NamedTemporaryFile() as file:  # readable only by its owner
        file.write(_decode_base64(data))
        file.flush()
        yield file.name


def _decode_base64(data: str) -> bytes:
    return base64.b64decode(data, validate=True)
