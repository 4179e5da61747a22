"""Mask credentials in text that servers, proxies, credential plugins and libraries send back."""

from __future__ import annotations

import base64
import json
import re
from typing import Final

_MASK: Final = "***"
_SECRET_WORDS: Final = ("secret", "token", "passw", "key", "credential")
_SHORT_SECRET: Final = 8
"""A shorter secret is masked only as a whole word, or it would garble ordinary text."""
_TOKEN: Final = re.compile(
    r'(?:eyJ|k8s-aws-v1\.|ya29\.|sha256~|(?<=Bearer )|(?<=oken":")|(?<=oken": "))[\w.~+/=-]{16,}'
)
"""Recognizable tokens, which a failing plugin may log without ever returning them."""


class SecretMask:
    """The credentials of one connection."""

    def __init__(self) -> None:
        self._secrets: frozenset[str] = frozenset()

    def add(self, *secrets: str) -> None:
        """Register secrets, line by line, in plain and JSON-escaped form."""
        secret_lines = {line.strip() for secret in secrets for line in secret.splitlines()} - {""}
        self._secrets |= secret_lines | {json.dumps(line)[1:-1] for line in secret_lines}

    def add_named(self, name: str, value: str) -> None:
        """Register the value of a flag, variable or key if its name suggests a secret."""
        if any(secret_keyword in name.lower() for secret_keyword in _SECRET_WORDS):
            self.add(value)

    def basic_header(self, username: str, password: str) -> str:
        """Return a basic authentication header value, and register it."""
        encoded_credentials = base64.b64encode(f"{username}:{password}".encode(errors="replace")).decode()
        self.add(password or username, encoded_credentials)
        return f"Basic {encoded_credentials}"

    def apply(self, text: str) -> str:
        """Return the text with all secrets masked."""
        for secret in sorted(self._secrets, key=lambda secret: (-len(secret), secret)):
            if len(secret) < _SHORT_SECRET:
                text = re.sub(rf"(?<!\w){re.escape(secret)}(?!\w)", _MASK, text)
            else:
                text = text.replace(secret, _MASK)
        return text

    def apply_to_log(self, text: str) -> str:
        """Also mask anything that looks like a token. Not for API responses: continue tokens look the same."""
        return _TOKEN.sub(_MASK, self.apply(text))
