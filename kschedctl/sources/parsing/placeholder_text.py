"""The marks of a value that a pipeline may still replace."""

from __future__ import annotations

import re
from typing import Final

_MARK: Final = re.compile(
    r"\$[{(A-Z_]|(?<![a-zA-Z0-9])\$[a-z]"  # shells, Flux and Kustomize
    r"|\{[{%]|\{[\w.:-]*\}|\[\[|%[({]|%\w+%|__\w+__|<[^<>]+>"  # template engines
    r"|ENC\["  # SOPS
)


def is_placeholder(text: str) -> bool:
    """Return whether a text has a variable or an encrypted value."""
    return _MARK.search(text) is not None
