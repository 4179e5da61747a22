"""Rewriting of CEL operators so that invalid uses of semantic versions fail.

kube-scheduler rejects ordering a version, taking its size, or comparing it with another type, but the CEL
library would return a value. In expressions that read a version, comparisons and `size` therefore become
calls to checking functions.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.scheduler.dra.cel_text import Token, tokenize

EQUAL, UNEQUAL, ORDERED, SIZE = "k8s_equal", "k8s_unequal", "k8s_ordered", "k8s_size"
"""EQUAL and UNEQUAL compare a two-element list. ORDERED unwraps a one-element list if it can be ordered."""

_CLOSING_BRACKETS = {"(": ")", "[": "]", "{": "}"}
_RELATIONS = ("==", "!=", "<=", ">=", "<", ">", "in")
_SEPARATORS = ("&&", "||", "?", ":", ",")


def with_checked_operators(expression: str) -> str:
    """Return the expression with checked forms of `==`, `!=`, `<`, `<=`, `>`, `>=` and `size`."""
    return _rewrite_level(list(_merge_operators(tokenize(expression))))


def _merge_operators(raw_tokens: Sequence[Token]) -> Iterator[str]:
    """Yield the texts of tokens without comments; operators of two characters are one word."""
    code_tokens = [(kind, text) for kind, text in raw_tokens if kind != "comment"]
    skip = False
    for i, (kind, text) in enumerate(code_tokens):
        if skip:
            skip = False
            continue
        next_text = code_tokens[i + 1][1] if i + 1 < len(code_tokens) else ""
        skip = kind == "other" and text + next_text in ("==", "!=", "<=", ">=", "&&", "||")
        yield text + next_text if skip else text


def _rewrite_level(words: Sequence[str]) -> str:
    """Rewrite the words inside one pair of brackets, recursively."""
    output: list[str] = []
    operands: list[list[str]] = [[]]
    relations: list[str] = []
    i = 0
    while i < len(words):
        word = words[i]
        if word == "(" and _last_word(operands[-1]) == "size":
            operands[-1][-1] = SIZE
        if word in _CLOSING_BRACKETS:
            end = _closing_bracket_index(words, i)
            operands[-1] += [word, _rewrite_level(words[i + 1 : end]), _CLOSING_BRACKETS[word]]
            i = end
        elif word in _SEPARATORS and not (word == "?" and _is_optional(operands[-1])):
            output += [_join_comparisons(operands, relations), word]
            operands, relations = [[]], []
        elif word in _RELATIONS and not (word == "in" and _last_word(operands[-1]) == "."):
            relations.append(word)
            operands.append([])
        else:
            operands[-1].append(word)
        i += 1
    return "".join([*output, _join_comparisons(operands, relations)])


def _closing_bracket_index(words: Sequence[str], start: int) -> int:
    """Return the index of the bracket that closes the one at `start`."""
    depth = 0
    for i in range(start, len(words)):
        depth += (words[i] in _CLOSING_BRACKETS) - (words[i] in _CLOSING_BRACKETS.values())
        if not depth:
            return i
    return len(words)


def _last_word(words: Sequence[str]) -> str:
    return next((word for word in reversed(words) if word.strip()), "")


def _is_optional(operand: Sequence[str]) -> bool:
    """Return whether a following `?` marks an optional field or entry rather than a conditional."""
    return _last_word(operand) in ("", ".")


def _join_comparisons(operands: Sequence[Sequence[str]], relations: Sequence[str]) -> str:
    """Join operands with their checked relations, from left to right."""
    first, *others = ("".join(operand) for operand in operands)
    for relation, other in zip(relations, others, strict=True):
        if relation in ("==", "!="):
            first = f"{EQUAL if relation == '==' else UNEQUAL}([{first},{other}])"
        elif relation == "in":
            first = f"{first} in {other}"
        else:
            first = f"{ORDERED}([{first}]) {relation} {ORDERED}([{other}])"
    return first
