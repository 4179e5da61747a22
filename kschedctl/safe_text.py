r"""Escaping of untrusted text for display. Misleading characters are shown as `\u{202e}`.

Names, labels, taints and messages come from untrusted files. Control characters can move the cursor or
retitle a terminal, bidirectional marks reorder text, and zero-width characters are invisible.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final, TypeVar, cast

import msgspec

T = TypeVar("T")

_UNSAFE: Final = (
    "\x00-\x1f\x7f-\x9f"  # control characters, including line breaks
    "\u00ad\u034f\u061c\u115f\u1160\u17b4\u17b5\u180b-\u180f\u200b-\u200f\u2028-\u202e\u2060-\u206f\u3164"
    "\ufeff\uffa0\ufff0-\uffff\ud800-\udfff\U0001d173-\U0001d17a\U000e0000-\U000e0fff"
)
"""Characters that move, reorder, break or hide text: controls, format characters, fillers, surrogates."""
_LOGGING_COMMAND: Final = r"#(?=#(?:vso)?\[)"
"""CI logging commands that take effect anywhere in a line: `##[group]`, `##vso[task.setvariable]`."""
_ANY_UNSAFE: Final = re.compile(f"[{_UNSAFE}]|{_LOGGING_COMMAND}")
# Compiled on first use, because most runs need neither.
_UNSAFE_IN_LINES: Final = f"(?!\n)[{_UNSAFE}]|{_LOGGING_COMMAND}"
_UNSAFE_IN_JSON: Final = rf"\\u[0-9a-f]{{4}}|\\[bfnrt]|(?!\n)[{_UNSAFE}]|{_LOGGING_COMMAND}"
_WORKFLOW_COMMAND: Final = re.compile(r"^([ \t]*):(?=:[A-Za-z].*::)", re.MULTILINE)
"""GitHub workflow commands, which take effect at the start of a line, even if indented: `::error title=x::`."""


def safe_text(text: str, *, keep_newlines: bool = False) -> str:
    r"""Replace each unsafe character with an escape such as `\u{1b}`. Keep newlines only if `keep_newlines` is set."""
    return (re.compile(_UNSAFE_IN_LINES) if keep_newlines else _ANY_UNSAFE).sub(_display_escape, text)


def escape_workflow_commands(text: str) -> str:
    r"""Escape the leading colon of each workflow command as `\u{3a}`. Call this after wrapping lines."""
    return _WORKFLOW_COMMAND.sub(r"\1\\u{3a}", text)


def has_ci_commands(text: str) -> bool:
    """Return whether the text contains a command that a CI system would execute."""
    return _WORKFLOW_COMMAND.search(text) is not None or re.search(_LOGGING_COMMAND, text) is not None


def escape_logging_commands(text: str, escape: str) -> str:
    r"""Replace the first `#` of each CI logging command with the escape sequence `escape`."""
    return re.sub(_LOGGING_COMMAND, lambda _: escape, text)


def safe_json(text: str) -> str:
    r"""Escape unsafe characters in JSON text as `\u202e`. The decoded value is unchanged."""
    return re.sub(_UNSAFE_IN_LINES, _json_escape, text)


def is_safe_json(text: str) -> bool:
    """Return whether JSON text is free of unsafe characters, escaped or not."""
    return re.search(_UNSAFE_IN_JSON, text) is None


def with_safe_text(value: T) -> T:
    """Apply `safe_text` to every string in nested structs, lists and dicts. A safe value is not copied."""
    text = msgspec.json.encode(value, enc_hook=str).decode("utf-8", "surrogatepass")
    return value if is_safe_json(text) else map_strings(value, safe_text)


def map_strings(root: T, convert: Callable[[str], str]) -> T:
    """Return a copy of nested structs, lists and dicts with every string converted."""

    def copy(value: Any) -> Any:
        if type(value) is str:
            return convert(value)
        if isinstance(value, msgspec.Struct):
            return type(value)(**{name: copy(getattr(value, name)) for name in value.__struct_fields__})
        if isinstance(value, dict):
            return {copy(key): copy(item) for key, item in value.items()}
        if isinstance(value, list | tuple):
            return getattr(value, "_make", type(value))(map(copy, value))  # a NamedTuple takes no iterable
        return value

    return cast("T", copy(root))


def _display_escape(match: re.Match[str]) -> str:
    return f"\\u{{{ord(match[0]):x}}}"


def _json_escape(match: re.Match[str]) -> str:
    code = ord(match[0])
    if code < 0x10000:
        return f"\\u{code:04x}"
    code -= 0x10000
    return f"\\u{0xD800 | code >> 10:04x}\\u{0xDC00 | code & 0x3FF:04x}"
