"""Tokens of CEL, and rewriting of its operators so that invalid uses of semantic versions fail.

kube-scheduler rejects ordering a version, taking its size, or comparing it with another type, but the CEL
library would return a value. In expressions that read a version, comparisons and `size` therefore become
calls to checking functions.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

EQUAL = "k8s_equal"
UNEQUAL = "k8s_unequal"
ORDERED = "k8s_ordered"
SIZE = "k8s_size"
"""EQUAL and UNEQUAL compare a two-element list. ORDERED unwraps a one-element list if it can be ordered."""

_TOKEN = re.compile(
    r"""(?P<string>[rRbB]{0,2}(?:\"{3}.*?\"{3}|'{3}.*?'{3}|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'))"""
    r"""|(?P<comment>//[^\n]*)|(?P<name>[A-Za-z_][A-Za-z_0-9]*)|(?P<space>\s+)|(?P<other>.)""",
    re.DOTALL,
)
_CLOSING_BRACKETS = {"(": ")", "[": "]", "{": "}"}
_RELATIONS = ("==", "!=", "<=", ">=", "<", ">", "in")
_SEPARATORS = ("&&", "||", "?", ":", ",")


Token = tuple[str, str]
"""A token's kind (`string`, `comment`, `name`, `space` or `other`) and text. An `other` token is one character."""


def tokenize(expression: str) -> list[Token]:
    """Split an expression into tokens, including whitespace and comments."""
    return [(match.lastgroup or "", match.group()) for match in _TOKEN.finditer(expression)]


def with_checked_operators(expression: str) -> str:
    """Return the expression with checked forms of `==`, `!=`, `<`, `<=`, `>`, `>=` and `size`."""
    return _rewrite_level(list(_merge_operators(tokenize(expression))), checks_versions=True)


def with_dynamic_ordering(expression: str) -> str:
    """Return an expression in which `1 < 2.0` compiles. Kubernetes allows that, and the library only at run time."""
    return _rewrite_level(list(_merge_operators(tokenize(expression))), checks_versions=False)


def _merge_operators(raw_tokens: Sequence[Token]) -> Iterator[str]:
    """Yield the texts of tokens without comments; operators of two characters are one word."""
    code_tokens = [(token_kind, token_text) for token_kind, token_text in raw_tokens if token_kind != "comment"]
    skip_next_token = False
    for i, (token_kind, token_text) in enumerate(code_tokens):
        if skip_next_token:
            skip_next_token = False
            continue
        next_text = code_tokens[i + 1][1] if i + 1 < len(code_tokens) else ""
        skip_next_token = token_kind == "other" and token_text + next_text in ("==", "!=", "<=", ">=", "&&", "||")
        yield token_text + next_text if skip_next_token else token_text


def _rewrite_level(tokens: Sequence[str], *, checks_versions: bool) -> str:
    """Rewrite the words inside one pair of brackets, recursively."""
    join = _join_comparisons if checks_versions else _join_dynamically
    output_tokens: list[str] = []
    operands: list[list[str]] = [[]]
    relations: list[str] = []
    i = 0
    while i < len(tokens):
        token = tokens[i]
        if checks_versions and token == "(" and _last_word(operands[-1]) == "size":
            operands[-1][-1] = SIZE
        if token in _CLOSING_BRACKETS:
            closing_index = closing_bracket_index(tokens, i)
            content = _rewrite_level(tokens[i + 1 : closing_index], checks_versions=checks_versions)
            operands[-1] += [token, content, _CLOSING_BRACKETS[token]]
            i = closing_index
        elif token in _SEPARATORS and not (token == "?" and _is_optional(operands[-1])):
            output_tokens += [join(operands, relations), token]
            operands = [[]]
            relations = []
        elif token in _RELATIONS and not (token == "in" and _last_word(operands[-1]) == "."):
            relations.append(token)
            operands.append([])
        else:
            operands[-1].append(token)
        i += 1
    return "".join([*output_tokens, join(operands, relations)])


def closing_bracket_index(tokens: Sequence[str], opening_index: int) -> int:
    """Return the index of the bracket that closes the one at `opening_index`."""
    bracket_depth = 0
    for i in range(opening_index, len(tokens)):
        bracket_depth += (tokens[i] in _CLOSING_BRACKETS) - (tokens[i] in _CLOSING_BRACKETS.values())
        if not bracket_depth:
            return i
    return len(tokens)


def _last_word(tokens: Sequence[str]) -> str:
    return next((token for token in reversed(tokens) if token.strip()), "")


def _is_optional(operand: Sequence[str]) -> bool:
    """Return whether a following `?` marks an optional field or entry rather than a conditional."""
    return _last_word(operand) in ("", ".")


def _join_comparisons(operands: Sequence[Sequence[str]], relations: Sequence[str]) -> str:
    """Join operands with their checked relations, from left to right."""
    left_expression, *right_operands = ("".join(operand) for operand in operands)
    for relation, right_operand in zip(relations, right_operands, strict=True):
        if relation in ("==", "!="):
            left_expression = f"{EQUAL if relation == '==' else UNEQUAL}([{left_expression},{right_operand}])"
        elif relation == "in":
            left_expression = f"{left_expression} in {right_operand}"
        else:
            left_expression = f"{ORDERED}([{left_expression}]) {relation} {ORDERED}([{right_operand}])"
    return left_expression


def _join_dynamically(operands: Sequence[Sequence[str]], relations: Sequence[str]) -> str:
    left_expression, *right_operands = ("".join(operand) for operand in operands)
    for relation, right_operand in zip(relations, right_operands, strict=True):
        left_operand = f"dyn({left_expression})" if relation[0] in "<>" else left_expression
        left_expression = f"{left_operand} {relation} {right_operand}"
    return left_expression
