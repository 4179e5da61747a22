"""A local HTTPS server that replays a real API server's recorded responses and can inject faults.

Page sizes are fixed, whatever limit is requested: 20 nodes and 100 pods in the 1.36 recording, and 3 nodes
and 5 pods in the 1.37 recordings.
"""

import base64
import gzip
import json
import ssl
import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cache, cached_property
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

from kschedctl.live import Connection, TakeOptions, take_snapshot
from kschedctl.live.parallel import READER_THREAD_NAME
from kschedctl.sources.snapshots.snapshot import Snapshot

DATA = Path(__file__).parent / "data"
CERTIFICATE = DATA / "server-cert.pem"
TOKENS = {"admin": "admin-token", "viewer": "viewer-token", "invalid": "invalid-token"}
_VERSIONS = (744, 779, 305, 339)
_WHO = {token: user for user, token in TOKENS.items()}

NOW = datetime(2026, 3, 1, 10, 0, tzinfo=UTC)
PODS = "/api/v1/pods"
NODES = "/api/v1/nodes"
PDBS = "/apis/policy/v1/poddisruptionbudgets"
OLD_TOKEN = "eyJ2IjoibWV0YS5rOHMuaW8vdjEiLCJydiI6NzQ5LCJzdGFydCI6ImRlZmF1bHQvZTIyMFx1MDAwMCJ9"
"""A token that the recorded server answers with 410."""


@dataclass
class Reply:
    """A response, or a way of failing to respond."""

    status: int = 200
    body: Any = None
    headers: dict[str, str] = field(default_factory=dict)
    cut: bool = False
    """Close the connection in the middle of the body."""

    @cached_property
    def content(self) -> bytes:
        return self.body if isinstance(self.body, bytes) else json.dumps(self.body).encode()


@dataclass
class Seen:
    """A received request."""

    method: str
    path: str
    query: dict[str, str]
    headers: dict[str, str]


def status(code: int, reason: str, message: str, **meta: str) -> Reply:
    body = {"kind": "Status", "apiVersion": "v1", "metadata": meta, "status": "Failure"}
    return Reply(code, {**body, "message": message, "reason": reason, "code": code})


def items(kind: str, *objects: dict[str, Any], version: str = "v1") -> Reply:
    head = {"kind": f"{kind}List", "apiVersion": version, "metadata": {"resourceVersion": "744"}}
    return Reply(200, {**head, "items": list(objects)})


class Recording:
    """Recorded responses, keyed by user, path and page."""

    def __init__(self, name: str) -> None:
        self._answers: dict[tuple[str, str, str], Reply] = {}
        with gzip.open(DATA / f"{name}.jsonl.gz", "rt") as lines:
            for line in lines:
                entry = json.loads(line)
                request = entry["request"]
                response = entry["response"]
                key = (request["token"], *_page_of(request["path"]))
                self._answers.setdefault(key, Reply(response["status"], response["body"]))

    def find(self, who: str, path: str) -> Reply:
        if who == "invalid":
            return status(401, "Unauthorized", "Unauthorized")
        place, page = _page_of(path)
        if who == "viewer":
            return self._answers.get((who, place, page)) or _forbidden(place)
        answer = self._answers.get((who, place, page)) or self._answers.get((who, place, _start_of(page)))
        return answer or status(404, "NotFound", "the server could not find the requested resource")


_load_recording = cache(Recording)


def _forbidden(path: str) -> Reply:
    plural = path.rpartition("/")[2]
    return status(403, "Forbidden", f'{plural} is forbidden: User "viewer" cannot list resource "{plural}"')


def _page_of(path: str) -> tuple[str, str]:
    parts = urlsplit(path)
    token = parse_qs(parts.query).get("continue", [""])[0]
    return parts.path, _start_of(token) if _is_live(token) else token


def _is_live(token: str) -> bool:
    """Check whether a continue token's resource version belongs to a recording or to the inconsistent list."""
    return _decoded(token).get("rv") in _VERSIONS


def _start_of(token: str) -> str:
    return str(_decoded(token).get("start", token))


def _decoded(token: str) -> dict[str, Any]:
    try:
        data = json.loads(base64.urlsafe_b64decode(token + "=" * (-len(token) % 4)))
    except ValueError:
        return {}
    return data if isinstance(data, dict) else {}


class ApiServer:
    """The server's state: received requests, and responses that override the recording."""

    tls: ssl.SSLContext

    def __init__(self, url: str, recording: str) -> None:
        self.url = url
        self.seen: list[Seen] = []
        self.recording = _load_recording(recording)
        self._planned: dict[str, deque[Reply]] = {}
        self._always: dict[str, Reply] = {}
        self._lock = threading.Lock()
        self.closing = threading.Event()
        self.hook: Callable[[Seen], None] | None = None

    def plan(self, path: str, *replies: Reply) -> None:
        """Send these responses to the next requests for a path, then return to the recorded ones."""
        self._planned[path] = deque(replies)

    def always(self, path: str, reply: Reply) -> None:
        self._always[path] = reply

    def hang(self, path: str) -> threading.Event:
        """Hold requests for a path until the server closes. Return an event that the first one sets."""
        requested = threading.Event()

        def hold(seen: Seen) -> None:
            if seen.path == path:
                requested.set()
                self.closing.wait()

        self.hook = hold
        return requested

    def paths(self, path: str) -> list[dict[str, str]]:
        """Return the query of each request for a path."""
        return [seen.query for seen in self.seen if seen.path == path]

    def reply(self, seen: Seen) -> Reply:
        with self._lock:
            self.seen.append(seen)
            planned = self._planned.get(seen.path)
            if planned:
                return planned.popleft()
        if self.hook is not None:
            self.hook(seen)
        if seen.path in self._always:
            return self._always[seen.path]
        token = seen.headers.get("authorization", "").rpartition(" ")[2]
        query = "&".join(f"{key}={value}" for key, value in seen.query.items())
        return self.recording.find(_WHO.get(token, "none"), f"{seen.path}?{query}")


@contextmanager
def running(recording: str = "responses") -> Iterator[ApiServer]:
    server = _Server(("127.0.0.1", 0), _Handler)
    server.api = ApiServer(f"https://127.0.0.1:{server.server_address[1]}", recording)
    server.api.tls = server._tls
    thread = threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True)
    thread.start()
    try:
        yield server.api
    finally:
        server.api.closing.set()
        _wait_for_clients()
        server.shutdown()
        server.server_close()
        thread.join()


def _wait_for_clients() -> None:
    """Let abandoned readers finish their last request, because a reset would leak their socket."""
    for thread in threading.enumerate():
        if thread.name == READER_THREAD_NAME:
            thread.join(60)  # bounded, because the watchdog does not cover the teardown of a failed test


class _Server(ThreadingHTTPServer):
    """Performs the TLS handshake in each connection's thread, so that one client cannot block the others."""

    daemon_threads = True
    api: ApiServer

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self._tls.load_cert_chain(CERTIFICATE, DATA / "server-key.pem")

    def finish_request(self, request: Any, client_address: Any) -> None:
        with self._tls.wrap_socket(request, server_side=True) as connection:
            super().finish_request(connection, client_address)

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore errors, because some tests deliberately disconnect mid-request."""


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = -1

    def _answer(self) -> None:
        parts = urlsplit(self.path)
        query = {key: values[0] for key, values in parse_qs(parts.query).items()}
        headers = {key.lower(): value for key, value in self.headers.items()}
        seen = Seen(self.command, parts.path, query, headers)
        reply = self.server.api.reply(seen)
        content = reply.content
        self.send_response_only(reply.status)  # without a Date, unless the reply has one
        for name, value in {"Content-Type": "application/json", **reply.headers}.items():
            self.send_header(name, value)
        if not reply.cut and len(content) > 100_000 and "gzip" in headers.get("accept-encoding", ""):
            content = gzip.compress(content, 1)
            self.send_header("Content-Encoding", "gzip")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content[: len(content) // 2] if reply.cut else content)
        self.wfile.flush()
        if reply.cut:
            self.close_connection = True

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = do_HEAD = _answer  # noqa: N815

    def log_message(self, *args: Any) -> None:
        pass


def take(connection: Connection, **options: Any) -> Snapshot:
    return take_snapshot(connection, NOW, TakeOptions(**{"timeout": 20.0, **options}))
