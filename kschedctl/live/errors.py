"""Errors from API server requests, with hints on how to fix them."""

from __future__ import annotations

from kschedctl.errors import ClusterError
from kschedctl.live.decoders import DECODE_ERRORS, STATUS_DECODER, ApiStatus
from kschedctl.objects.kinds import Kind

RBAC_HINT = "`kschedctl snapshot rbac` prints the required ClusterRole"


class IncompleteResponse(Exception):
    """The response was missing or incomplete. The request can be retried."""


class NoConnection(IncompleteResponse):
    """The server or its proxy is unreachable, whatever the request."""


class Unavailable(ClusterError):
    """One request keeps failing on a reachable server, as when an aggregated API is down."""


def decode_status(response_body: bytes) -> ApiStatus:
    """Decode a Status body. Return an empty Status for anything else, such as a proxy's error page."""
    try:
        return STATUS_DECODER.decode(response_body)
    except DECODE_ERRORS:
        return ApiStatus()


def tls_trouble(server: str, reason: str) -> ClusterError:
    """Describe a TLS failure, which retrying cannot fix."""
    return ClusterError(
        f"{server}: TLS handshake failed: {reason}",
        hint="check certificate-authority and tls-server-name of the cluster, and the client certificate",
    )


def unreachable_error(server: str, reason: str) -> ClusterError:
    """Describe a server that has never responded."""
    return ClusterError(
        f"{server} cannot be reached: {reason}",
        hint="check that the API server is running and that `kubectl version` works",
    )


def impersonation_error(server: str, as_user: str, message: str) -> ClusterError:
    """Describe a denied impersonation."""
    return ClusterError(
        f"{server}: cannot impersonate {as_user} (403): {message}",
        hint="your role needs the impersonate verb on these users and groups",
    )


def unauthorized_error(server: str) -> ClusterError:
    """Describe rejected credentials."""
    return ClusterError(
        f"{server} rejected the credentials (401)", hint="log in again and check that `kubectl get nodes` works"
    )


def forbidden(server: str, kind: Kind, message: str) -> ClusterError:
    """Describe a required kind that the user may not list."""
    api_group = kind.group or '""'
    return ClusterError(
        f"{server}: cannot list {kind.plural} (403): {message}",
        hint="With access to only one namespace, pass -n NAMESPACE, even if your context names it. Otherwise, "
        f"you need a ClusterRole with apiGroups [{api_group}], resources [{kind.plural}], verbs [list]; "
        f"{RBAC_HINT}",
    )


def unexpected_response_error(server: str, path: str, status: int, response_body: bytes) -> ClusterError:
    """Describe any other response that is not the requested list."""
    return ClusterError(f"{server}: GET {path} returned {status}: {error_message(response_body) or 'empty response'}")


def error_message(response_body: bytes) -> str:
    """Return an error response's Status message, or else its first line."""
    body_lines = response_body[:200].decode(errors="replace").strip().splitlines()
    return decode_status(response_body).message or (body_lines[0] if body_lines else "")
