"""Split a line of YAML, JSON or a template into its comment and the words that it has as values."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

_QUOTED_OR_COMMENT: Final = re.compile(r"""(?<!\w)(?:"[^"]*+"|'[^']*+')|(?P<comment>(?<!\S)#|\{\{-? ?/\*)""")
_KEY: Final = r"""[-\w./]++(?:["']:|:(?=[\s{\["']|$)|=(?![=\s]|["']?$))"""
_VARIABLE_NAME: Final = r"\$\{\w++(?::?[-=])?"
_ANCHOR: Final = r"(?<=: )[&*][-\w]++"
_WORD: Final = r"""[^\s"',\[\]{}]++"""
_TOKEN: Final = re.compile(
    rf"""(?P<action>\{{\{{[^{{}}]*+\}}\}})|{_VARIABLE_NAME}|{_ANCHOR}|{_KEY}|(?P<word>{_WORD})"""
)
_LITERAL: Final = re.compile(r"""(?P<quote>["`])(?P<text>.*?)(?P=quote)|(?<![\w.$])(?P<number>\d[\w.]*+)""")


def without_comment(line: str) -> str:
    """Return a line up to its comment."""
    start = next((match.start() for match in _QUOTED_OR_COMMENT.finditer(line) if match["comment"]), None)
    return line if start is None else line[:start].rstrip()


def value_spans(line: str) -> Iterator[tuple[int, int]]:
    """Yield the positions of the words that are not keys. Of a template's action, only the literals count."""
    for token in _TOKEN.finditer(line):
        if token["word"]:
            yield token.span()
        elif token["action"]:
            for literal in _LITERAL.finditer(line, *token.span()):
                yield literal.span("text" if literal["quote"] else "number")


def value_words(line: str) -> list[str]:
    """Return the words at the `value_spans`."""
    return [line[start:end] for start, end in value_spans(line)]
