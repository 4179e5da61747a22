"""Find and replace the string literals that CEL device selectors compare with attributes."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import Final

_TOKEN: Final = re.compile(
    r"""(?P<string>[rRbB]{0,2}(?:\"{3}.*?\"{3}|'{3}.*?'{3}|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'))"""
    r"""|(?P<comment>//[^\n]*)|(?P<name>[A-Za-z_][A-Za-z_0-9]*)|(?P<space>\s+)|(?P<other>==|!=|&&|\|\||.)""",
    re.DOTALL,
)
_PLAIN_STRING: Final = re.compile(r"""(?P<quote>["'])(?P<text>[^"'\\]*)(?P=quote)""")
_SAFE_FUNCTIONS: Final = frozenset(
    (
        *(
            "has",
            "quantity",
            "isQuantity",
            "semver",
            "isSemver",
            "compareTo",
            "isGreaterThan",
            "isLessThan",
            "add",
            "sub",
        ),
        *(
            "sign",
            "isInteger",
            "asInteger",
            "asApproximateFloat",
            "major",
            "minor",
            "patch",
            "orValue",
            "hasValue",
        ),
        *(
            "value",
            "exists",
            "all",
            "exists_one",
            "existsOne",
            "filter",
            "map",
            "bind",
            "includes",
            "distinct",
        ),
        *("int", "double", "bool"),
    )
)
"""Functions that depend only on the equality and order of strings."""
_PARSING_FUNCTIONS: Final = ("quantity", "isQuantity", "semver", "isSemver")
_OPERAND_TERMINATORS: Final = frozenset(("&&", "||", ")", ",", "?", ":", ""))


def only_compares_strings(expression: str) -> bool:
    """Return whether an expression only compares strings, so consistent renaming cannot change its result."""
    tokens = _significant_tokens(expression)
    for i, (kind, text) in enumerate(tokens):
        following = tokens[i + 1][1] if i + 1 < len(tokens) else ""
        if kind == "string" and _PLAIN_STRING.fullmatch(text) is None:
            return False
        if (
            kind == "name" and following == "(" and text not in _SAFE_FUNCTIONS and text != "in"
        ) or text == "+":
            return False
    return True


def compared_literals(expression: str) -> Iterator[str]:
    """Yield the strings that an expression compares attributes with."""
    for _, text in _find_literals(expression):
        yield text


def replace_literals(expression: str, replace_literal: Callable[[str], str]) -> str:
    """Replace the compared literals in an expression and remove its comments."""
    parts = [m for m in _TOKEN.finditer(expression) if m.lastgroup != "comment"]
    offsets = {offset for offset, _ in _find_literals(expression)}
    return "".join(
        part.group()
        if part.start() not in offsets
        else f"{part.group()[0]}{replace_literal(part.group()[1:-1])}{part.group()[0]}"
        for part in parts
    )


def _significant_tokens(expression: str) -> list[tuple[str, str]]:
    return [
        (m.lastgroup or "", m.group())
        for m in _TOKEN.finditer(expression)
        if m.lastgroup not in ("space", "comment")
    ]


def _find_literals(expression: str) -> Iterator[tuple[int, str]]:
    """Find the compared literals and their positions, excluding domains, attribute names, quantities and versions."""
    matches = [m for m in _TOKEN.finditer(expression) if m.lastgroup not in ("space", "comment")]
    texts = [m.group() for m in matches]

    def token_at(i: int) -> str:
        return texts[i] if 0 <= i < len(texts) else ""

    for i, match in enumerate(matches):
        if match.lastgroup != "string":
            continue
        is_index = token_at(i - 1) == "[" and (
            token_at(i - 2) in ("]", ")") or (token_at(i - 2).isidentifier() and token_at(i - 2) != "in")
        )
        is_optional = token_at(i - 1) == "?" and token_at(i - 2) == "["
        is_argument = token_at(i - 1) == "(" and token_at(i - 2) in _PARSING_FUNCTIONS
        is_driver = (
            token_at(i - 1) in ("==", "!=") and texts[max(i - 4, 0) : i - 1] == ["device", ".", "driver"]
        ) or (token_at(i + 1) in ("==", "!=") and texts[i + 2 : i + 5] == ["device", ".", "driver"])
        is_key = token_at(i + 1) == "in" and _is_map(texts, i + 2)
        if not (is_index or is_optional or is_argument or is_driver or is_key):
            yield match.start(), match.group()[1:-1]


def _is_map(texts: list[str], start: int) -> bool:
    """Return whether the searched value is a map of domains or attributes rather than a list."""
    end, depth = start, 0
    while end < len(texts) and not (depth == 0 and texts[end] in _OPERAND_TERMINATORS):
        depth += (texts[end] in ("[", "(")) - (texts[end] in ("]", ")"))
        end += 1
    operand = texts[start:end]
    return operand[:1] == ["device"] and operand[-1] in ("]", "attributes", "capacity")
