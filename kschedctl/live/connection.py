"""A connection to an API server that can send only GET requests and dry runs."""

from __future__ import annotations

import time
from collections.abc import Mapping
from functools import partial
from urllib.parse import unquote, urlencode

from msgspec import Struct
from msgspec.structs import replace

from kschedctl._version import __version__
from kschedctl.errors import ClusterError
from kschedctl.live.addresses import parse_url, proxy_for, without_credentials
from kschedctl.live.credentials import Credentials, impersonation_headers
from kschedctl.live.errors import IncompleteResponse, NoConnection, tls_trouble
from kschedctl.live.exec_plugin import ExecRunner
from kschedctl.live.kubeconfig import SelectedContext, default_environment, select_context
from kschedctl.live.kubeconfig_file import UserEntry
from kschedctl.live.masking import SecretMask
from kschedctl.live.redirects import REDIRECT_STATUSES, RedirectRefused, redirect_target
from kschedctl.live.transport import connection_pool, tls_context
from kschedctl.live.write_guard import check_request

_CONNECT_SECONDS = 10.0
_CHUNK_BYTES = 2**18


class Response(Struct, frozen=True):
    """An HTTP response. Credentials are masked in the body unless the status is 200 or 201."""

    status: int
    headers: Mapping[str, str]
    body: bytes


class Connection:
    """A read-only client for one API server. Create it with `connect`.

    Attributes:
        server: The server URL, without credentials.
        context: The kubeconfig context; empty for a pod's service account.
        namespace: The context's namespace; empty if it has none.
        impersonated: The impersonated user and groups; empty if there are none.
    """

    def __init__(self, context: SelectedContext, environment: Mapping[str, str], exec_runner: ExecRunner) -> None:
        secret_mask = exec_runner.mask
        cluster = context.cluster
        user = context.user
        url = parse_url(cluster.server, f"the server of context {context.name!r}", ("https", "http"))
        self.server = without_credentials(url)
        self.context = context.name
        self.namespace = context.namespace
        self.impersonated = ", ".join(filter(None, (user.as_user, *user.as_groups)))
        self._secret_mask = secret_mask
        self._proxy = proxy_for(url, cluster.proxy_url, environment)
        secret_mask.add(url.password or "", (self._proxy and self._proxy.password) or "")
        username = unquote(url.username or "")
        password = unquote(url.password or "")
        self._url_auth = secret_mask.basic_header(username, password) if url.username else ""
        self._headers = [
            ("Accept", "application/json"),
            ("Accept-Encoding", "identity" if cluster.disable_compression else "gzip"),
            ("User-Agent", f"kschedctl/{__version__}"),
            *impersonation_headers(user),
        ]
        # Like kubectl, never send the user's credentials over plain HTTP.
        uses_tls = self.server.startswith("https:")
        self._credentials = Credentials(user if uses_tls else UserEntry(), exec_runner.run, secret_mask)
        tls = tls_context(cluster, self._credentials.key_pair) if uses_tls else None
        self._connection_pool = connection_pool(cluster, tls, self._proxy, secret_mask)

    def __str__(self) -> str:
        return f"context {self.context} ({self.server})" if self.context else self.server

    def masked(self, body: bytes) -> bytes:
        """Mask credentials in a response body that will be quoted. Some gateways echo request headers."""
        return self._secret_mask.apply(body.decode(errors="replace")).encode()

    def get(self, path: str, query: Mapping[str, str], timeout: float) -> Response:
        """Send one GET request and read the whole response.

        Raises:
            NoConnection: The server or proxy is unreachable.
            LostAnswer: The response was incomplete or late; the request can be retried.
            ClusterError: The request failed in a way that retrying cannot fix.
        """
        return self._request("GET", path, query, None, timeout)

    def dry_run(self, method: str, path: str, body: bytes, timeout: float) -> Response:
        """Send a JSON object or merge patch with `dryRun=All`. See `get` for the errors."""
        return self._request(method, path, {"dryRun": "All", "fieldManager": "kschedctl"}, body, timeout)

    def drop_sockets(self) -> None:
        """Open new connections for the next requests."""
        self._connection_pool.clear()

    def _request(
        self, method: str, path: str, query: Mapping[str, str], body: bytes | None, timeout: float
    ) -> Response:
        """Send a request. All requests take this path, so that none escapes the check."""
        check_request(method, path, query)
        try:
            return self._follow_redirects(method, path, query, body, timeout)
        except (ClusterError, IncompleteResponse):
            raise
        except Exception as error:
            translated_error = self._translate_error(error)
        # Raised outside the handler so that no traceback shows the original, which may quote a header.
        raise translated_error

    def _translate_error(self, error: Exception) -> Exception:
        from urllib3.exceptions import HTTPError, NewConnectionError, ProxyError, SSLError

        if isinstance(error, NewConnectionError | ProxyError):
            reason = self._secret_mask.apply(_os_error_reason(getattr(error, "original_error", error)))
            return NoConnection(f"proxy {without_credentials(self._proxy)}: {reason}" if self._proxy else reason)
        reason = self._secret_mask.apply(f"{type(error).__name__}: {error}")
        if isinstance(error, SSLError):
            return tls_trouble(self.server, reason)
        if isinstance(error, HTTPError | OSError) and not isinstance(error, ValueError):
            return IncompleteResponse(reason)
        return ClusterError(f"request to {self} failed: {reason}")

    def _follow_redirects(
        self, method: str, path: str, query: Mapping[str, str], body: bytes | None, timeout: float
    ) -> Response:
        url = self.server + path + ("?" + urlencode(query) if query else "")
        send = partial(self._send, method, body, accept=_accepted_types(path, query))
        deadline = time.monotonic() + timeout
        followed_count = 0
        while timeout > 0:
            authorization = self._credentials.authorization()
            response = send(url, authorization, timeout)
            if response.status == 401 and self._credentials.renew(authorization):
                response = send(url, self._credentials.authorization(), timeout)
            if response.status not in REDIRECT_STATUSES or not (location := response.headers.get("Location")):
                return response
            try:
                url = redirect_target(method, url, location, followed_count)
            except RedirectRefused as refusal:
                raise ClusterError(
                    f"{self}: {method} {path} returned {response.status}, {self._secret_mask.apply(str(refusal))}",
                    hint="if that is a login page, log in again; if the API server has moved, correct the kubeconfig",
                ) from None
            followed_count += 1
            timeout = deadline - time.monotonic()
        raise IncompleteResponse("no response within the timeout")

    def _send(
        self, method: str, request_body: bytes | None, url: str, authorization: str, timeout: float, *, accept: str
    ) -> Response:
        from urllib3 import HTTPHeaderDict, Timeout

        headers = HTTPHeaderDict(self._headers)
        if authorization := authorization or self._url_auth:
            headers["Authorization"] = authorization
        if accept:
            headers["Accept"] = accept
        if request_body is not None:
            headers["Content-Type"] = "application/merge-patch+json" if method == "PATCH" else "application/json"
        deadline = time.monotonic() + timeout
        response = self._connection_pool.request(
            method,
            url,
            body=request_body,
            headers=headers,
            timeout=Timeout(connect=min(_CONNECT_SECONDS, timeout), read=timeout),
            retries=False,
            redirect=False,
            preload_content=False,
        )
        body = bytearray()
        try:
            while chunk := response.read(_CHUNK_BYTES, decode_content=True):
                body += chunk
                if time.monotonic() > deadline:
                    raise IncompleteResponse(f"received only {len(body)} bytes in {timeout:g}s")
        except BaseException:
            response.close()  # a connection with unread data cannot be reused
            raise
        response.release_conn()
        content = bytes(body) if response.status in (200, 201) else self.masked(bytes(body))
        return Response(response.status, response.headers, content)


def _accepted_types(path: str, query: Mapping[str, str]) -> str:
    """Return the Accept header of a request that wants something other than plain JSON."""
    if "includeObject" in query:  # no fallback, because the objects would come with their data
        return "application/json;as=Table;v=v1;g=meta.k8s.io"
    if path in ("/api", "/apis"):
        return "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json"
    return ""


def _os_error_reason(error: Exception) -> str:
    """Return the operating system's reason for a failed connection, if it gave one."""
    cause = error.__cause__ or error.__context__ or error
    cause = getattr(cause, "socket_err", None) or cause  # PySocks wraps it again
    return str(cause.strerror).lower() if isinstance(cause, OSError) and cause.strerror else str(cause)


def connect(
    kubeconfig: str | None = None,
    context: str | None = None,
    *,
    as_user: str | None = None,
    as_groups: tuple[str, ...] = (),
    timeout: float = 120.0,
    interactive: bool = False,
    terminal: bool = False,
    environment: Mapping[str, str] | None = None,
) -> Connection:
    """Load a kubeconfig context, or the pod's service account, and its credentials. No API request is sent.

    Args:
        kubeconfig: The file to use instead of KUBECONFIG or `~/.kube/config`.
        context: The context to use instead of the current one.
        as_user: The user to impersonate; overrides the kubeconfig.
        as_groups: The groups to impersonate; overrides the kubeconfig.
        timeout: The time limit for a credential plugin, in seconds.
        interactive: Let a credential plugin use stdin and stderr to prompt for a login.
        terminal: Let a credential plugin write to stderr even if it cannot use stdin.
        environment: KUBECONFIG and the proxy variables; defaults to those of the process.

    Raises:
        ClusterError: The kubeconfig, context or credentials are missing or invalid.
    """
    environment = default_environment() if environment is None else environment
    selected_context = select_context(kubeconfig, context, environment)
    user = selected_context.user
    user = replace(user, as_user=as_user or user.as_user, as_groups=as_groups or user.as_groups)
    exec_runner = ExecRunner(selected_context.cluster, SecretMask(), timeout, interactive, terminal or interactive)
    return Connection(replace(selected_context, user=user), environment, exec_runner)
