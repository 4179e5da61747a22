"""Go's regular expressions (RE2), for the CEL functions `find` and `findAll` and for node group priorities.

The CEL library bundles RE2 but can only extract a single capture group. To get a match, the pattern is
wrapped in that group. To get its position, the group captures the text before it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache
from typing import Any, Final

from cel_expr_python import cel
from cel_expr_python.ext import ext_optional

_PARTS: Final = re.compile(
    r"\\Q.*?(?:\\E|$)"  # quoted literal text
    r"|\\."
    r"|\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]\\])*+(?:\]|\\?\Z)"  # a character class, even if unterminated
    r"|\((?!\?)|\(\?P?<\w+>",
    re.DOTALL,
)
"""Matches group openers, and the constructs in which a parenthesis does not open a group."""


class RegexError(ValueError):
    """The regular expression is invalid or too large."""


def _environment() -> Any:
    config = cel.NewEnvConfigFromYaml("extensions:\n- name: cel.lib.ext.regex\n")
    variables = {"text": cel.Type.STRING, "pattern": cel.Type.STRING}
    return cel.NewEnv(config=config, variables=variables, extensions=[ext_optional.ExtOptional()])


_RE2: Final = _environment()
_MATCHES: Final = _RE2.compile("text.matches(pattern)")
_GROUP: Final = _RE2.compile("regex.extract(text, pattern).optMap(found, [found]).orValue([])")


@lru_cache(maxsize=256)
def problem(pattern: str) -> str:
    r"""Return why RE2 rejects a pattern, or an empty string. Like Go, also reject `\C`."""
    if any(found == r"\C" for found in _PARTS.findall(pattern)):
        return r"invalid escape sequence: `\C`"
    answer = _MATCHES.eval(data={"text": "", "pattern": pattern})
    return str(answer.value()) if answer.type().name().lower() == "error" else ""


def find(pattern: str, text: str) -> str | None:
    """Return the first match, if any. Raise RegexError if the pattern is invalid or too large."""
    return next(find_all(pattern, text), None)


def find_all(pattern: str, text: str) -> Iterator[str]:
    """Yield matches from left to right. As in Go, skip an empty match directly after another match.

    Raises:
        RegexError: The pattern is invalid or too large.
    """
    if refused := problem(pattern):
        raise RegexError(refused)
    whole = _without_groups(pattern)
    start, end_before = 0, -1
    while start <= len(text):
        before = _group(rf"(?s:(.*?))(?:{whole})", text, start)
        if before is None:
            return
        begin = start + len(before)
        found = _group(f"({whole})", text, begin)
        if found is None:
            raise RegexError(f"the regular expression {pattern} is not searched for")
        end = begin + len(found)
        if end > begin or begin != end_before:
            yield found
        end_before = end
        start = end if end > begin else end + 1


def _group(pattern: str, text: str, start: int) -> str | None:
    """Return what the pattern's only group captures from `start` on, or None if it does not match.

    One preceding character is included, which is the most that a pattern can look behind.
    """
    looked_back = min(start, 1)
    data = {"text": text[start - looked_back :], "pattern": rf"\A(?s:.{{{looked_back}}}){pattern}"}
    answer = _GROUP.eval(data=data)
    if answer.type().name().lower() == "error":
        raise RegexError(f"cannot evaluate a regular expression: {answer.value()}")
    found: list[str] = answer.plain_value()
    return found[0] if found else None


def _without_groups(pattern: str) -> str:
    """Make all groups non-capturing."""
    return _PARTS.sub(lambda found: "(?:" if found[0].startswith("(") else found[0], pattern)
