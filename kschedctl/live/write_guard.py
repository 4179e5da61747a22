"""Refuse every request that could change a cluster or disclose a Secret."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final
from urllib.parse import unquote

from kschedctl.errors import ClusterError

_SEGMENT: Final = r"(?!\.\.?(?:/|$))[^/?#%]+"
_OBJECT_PATH: Final = (
    rf"/(?:api|apis/{_SEGMENT})/{_SEGMENT}(?:/namespaces/{_SEGMENT}(?=/))?+/(?P<resource>{_SEGMENT})(?:/{_SEGMENT})?"
)
"""A collection or an object. Subresources such as eviction, exec and proxy do not match; some ignore `dryRun`."""


def check_request(method: str, path: str, query: Mapping[str, str]) -> None:
    """Allow a GET, or a dry run that creates or updates an object other than a Secret.

    Raises:
        ClusterError: The request must not be sent.
    """
    if method == "GET":
        return
    object_path = re.fullmatch(_OBJECT_PATH, unquote(path))
    if method not in ("POST", "PUT", "PATCH") or query.get("dryRun") != "All":
        raise ClusterError(f"refusing to send {method} {path}: only GET requests and dry runs are allowed")
    if object_path is None or object_path["resource"] == "secrets":
        raise ClusterError(f"refusing to send {method} {path}: a dry run may not target a Secret or a subresource")
