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
        *("sign", "isInteger", "asInteger", "asApproximateFloat", "major", "minor", "patch", "orValue", "hasValue"),
        *("value", "exists", "all", "exists_one", "existsOne", "filter", "map", "bind", "includes", "distinct"),
        *("int", "double", "bool"),
    )
)
"""Functions that depend only on the equality and order of strings."""
_PARSING_FUNCTIONS: Final = ("quantity", "isQuantity", "semver", "isSemver")
_OPERAND_TERMINATORS: Final = frozenset(("&&", "||", ")", ",", "?", ":", ""))


def only_compares_strings(expression: str) -> bool:
    """Return whether an expression only compares strings, so consistent renaming cannot change its result."""
    tokens = [(token.lastgroup, token.group()) for token in _significant_tokens(expression)]
    for i, (token_kind, token_text) in enumerate(tokens):
        next_token = tokens[i + 1][1] if i + 1 < len(tokens) else ""
        if token_kind == "string" and _PLAIN_STRING.fullmatch(token_text) is None:
            return False
        is_call = token_kind == "name" and next_token == "(" and token_text != "in"
        if (is_call and token_text not in _SAFE_FUNCTIONS) or token_text == "+":
            return False
    return True


def compared_literals(expression: str) -> Iterator[str]:
    """Yield the strings that an expression compares attributes with."""
    for _, token_text in _find_literals(expression):
        yield token_text


def replace_literals(expression: str, replace_literal: Callable[[str], str]) -> str:
    """Replace the compared literals in an expression and remove its comments."""
    tokens = [token for token in _TOKEN.finditer(expression) if token.lastgroup != "comment"]
    literal_offsets = {offset for offset, _ in _find_literals(expression)}

    def replace_quoted(text: str) -> str:
        return f"{text[0]}{replace_literal(text[1:-1])}{text[0]}"

    return "".join(replace_quoted(token[0]) if token.start() in literal_offsets else token[0] for token in tokens)


def _significant_tokens(expression: str) -> list[re.Match[str]]:
    return [token for token in _TOKEN.finditer(expression) if token.lastgroup not in ("space", "comment")]


def _find_literals(expression: str) -> Iterator[tuple[int, str]]:
    """Find the compared literals and their positions, excluding domains, attribute names, quantities and versions."""
    token_matches = _significant_tokens(expression)
    token_texts = [token_match.group() for token_match in token_matches]

    def token_at(i: int) -> str:
        return token_texts[i] if 0 <= i < len(token_texts) else ""

    for i, token_match in enumerate(token_matches):
        if token_match.lastgroup != "string":
            continue
        is_index = token_at(i - 1) == "[" and (
            token_at(i - 2) in ("]", ")") or (token_at(i - 2).isidentifier() and token_at(i - 2) != "in")
        )
        is_optional = token_at(i - 1) == "?" and token_at(i - 2) == "["
        is_argument = token_at(i - 1) == "(" and token_at(i - 2) in _PARSING_FUNCTIONS
        is_driver = (
            token_at(i - 1) in ("==", "!=") and token_texts[max(i - 4, 0) : i - 1] == ["device", ".", "driver"]
        ) or (token_at(i + 1) in ("==", "!=") and token_texts[i + 2 : i + 5] == ["device", ".", "driver"])
        is_key = token_at(i + 1) == "in" and _is_map(token_texts, i + 2)
        if not (is_index or is_optional or is_argument or is_driver or is_key):
            yield token_match.start(), token_match.group()[1:-1]


def _is_map(token_texts: list[str], start: int) -> bool:
    """Return whether the searched value is a map of domains or attributes rather than a list."""
    end = start
    bracket_depth = 0
    while end < len(token_texts) and not (bracket_depth == 0 and token_texts[end] in _OPERAND_TERMINATORS):
        bracket_depth += (token_texts[end] in ("[", "(")) - (token_texts[end] in ("]", ")"))
        end += 1
    operand = token_texts[start:end]
    return operand[:1] == ["device"] and operand[-1] in ("]", "attributes", "capacity")
