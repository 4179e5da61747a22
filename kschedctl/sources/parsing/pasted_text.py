"""Find what a web page, a chat or a word processor leaves in YAML that is copied from it."""

from __future__ import annotations

import re
import unicodedata
from typing import Final

ODD_SPACE: Final = re.compile("[\u00a0\u2002-\u200b\u202f\u205f\u2060\u3000]")
"""Characters that look like a space or like nothing, and that YAML reads as text."""
SPACE_HINT: Final = "Replace each one with an ordinary space."
FENCE_HINT: Final = "Delete the fences, and any text outside of them."
_FENCE: Final = re.compile(r"(```|~~~)+[\w ]*\s*")


def odd_space_in(text: str) -> str:
    """Name the first odd space in a text, as `a no-break space (U+00A0)`. Empty if it has none."""
    if (match := ODD_SPACE.search(text)) is None:
        return ""
    name = unicodedata.name(match[0]).lower()
    return f"{'an' if name[0] in 'aeiou' else 'a'} {name} (U+{ord(match[0]):04X})"


def is_code_fence(line: str) -> bool:
    """Return whether a line starts or ends a code block of Markdown."""
    return _FENCE.fullmatch(line) is not None
