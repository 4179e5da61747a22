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

_GROUP_TOKENS: Final = re.compile(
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
_EXTRACT_GROUP: Final = _RE2.compile("regex.extract(text, pattern).optMap(found, [found]).orValue([])")


@lru_cache(maxsize=256)
def pattern_error(pattern: str) -> str:
    r"""Return why RE2 rejects a pattern, or an empty string. Like Go, also reject `\C`."""
    if any(token == r"\C" for token in _GROUP_TOKENS.findall(pattern)):
        return r"invalid escape sequence: `\C`"
    cel_result = _MATCHES.eval(data={"text": "", "pattern": pattern})
    return str(cel_result.value()) if cel_result.type().name().lower() == "error" else ""


def find(pattern: str, text: str) -> str | None:
    """Return the first match, if any. Raise RegexError if the pattern is invalid or too large."""
    return next(find_all(pattern, text), None)


def find_all(pattern: str, text: str) -> Iterator[str]:
    """Yield matches from left to right. As in Go, skip an empty match directly after another match.

    Raises:
        RegexError: The pattern is invalid or too large.
    """
    if error := pattern_error(pattern):
        raise RegexError(error)
    bare_pattern = _without_groups(pattern)
    search_start = 0
    previous_end = -1
    while search_start <= len(text):
        skipped_text = _capture_group(rf"(?s:(.*?))(?:{bare_pattern})", text, search_start)
        if skipped_text is None:
            return
        match_start = search_start + len(skipped_text)
        match = _capture_group(f"({bare_pattern})", text, match_start)
        if match is None:
            raise RegexError(f"the regular expression {pattern} is not searched for")
        match_end = match_start + len(match)
        if match_end > match_start or match_start != previous_end:
            yield match
        previous_end = match_end
        search_start = match_end if match_end > match_start else match_end + 1


def _capture_group(pattern: str, text: str, search_start: int) -> str | None:
    """Return what the pattern's only group captures from `search_start` on, or None if it does not match.

    One preceding character is included, which is the most that a pattern can look behind.
    """
    lookbehind = min(search_start, 1)
    cel_variables = {"text": text[search_start - lookbehind :], "pattern": rf"\A(?s:.{{{lookbehind}}}){pattern}"}
    cel_result = _EXTRACT_GROUP.eval(data=cel_variables)
    if cel_result.type().name().lower() == "error":
        raise RegexError(f"cannot evaluate a regular expression: {cel_result.value()}")
    captures: list[str] = cel_result.plain_value()
    return captures[0] if captures else None


def _without_groups(pattern: str) -> str:
    """Make all groups non-capturing."""
    return _GROUP_TOKENS.sub(lambda match: "(?:" if match[0].startswith("(") else match[0], pattern)
