"""Remove the credentials of URLs from messages."""

from __future__ import annotations

import re
from typing import Final

MASK: Final = "***"
_SCHEME_END: Final = re.compile("://?")
"""Kustomize also prints a URL as a cleaned path, with one slash."""


def mask_credentials(text: str) -> str:
    """Mask the user, the password and the query of every URL. Any of them can be a token."""
    return re.sub(r'[^\s"]+', lambda match: _masked_word(match[0]), text)


def _masked_word(word: str) -> str:
    scheme = _SCHEME_END.search(word)
    start = scheme.end() if scheme else 0
    address = word[start:]
    user, _, rest = address.rpartition("@")
    is_image_digest = rest.startswith("sha256:") and "@" not in user
    if user and (scheme or ":" in user) and not is_image_digest:
        address = f"{MASK}@{rest}"
    path, _, query = address.partition("?")
    if query and "/" in word:
        address = f"{path}?{MASK}"
    return word[:start] + address
