"""Rewriting of CEL loops so that the budget can stop them.

The CEL library cannot be canceled, and `all` and `exists` continue after an error. Each iteration therefore
starts with a callback. Once that fails, the remaining iterations skip their body.
"""

from __future__ import annotations

from typing import Final

from kschedctl.cel.operators import tokenize

ITERATION_FUNCTION: Final = "k8s_iteration"
"""The callback. Its argument is whether the loop builds a list. It returns false or fails."""

_LIST_MACROS: Final = ("map", "filter")
_MACROS: Final = (*_LIST_MACROS, "all", "exists", "exists_one", "existsOne")


def with_counted_loops(expression: str) -> str:
    """Return the expression with a call to ITERATION before the body of every loop."""
    output_tokens: list[str] = []
    previous_token = iteration_guard = ""
    for token_kind, token_text in tokenize(expression):
        output_tokens.append(token_text)
        if token_text == "(" and previous_token in _MACROS:
            # The conditional has the lowest precedence, so the body needs no parentheses.
            iteration_guard = f"{ITERATION_FUNCTION}({str(previous_token in _LIST_MACROS).lower()}) ? dyn(false) : "
        elif token_text == ",":  # the first one follows the loop variable
            output_tokens.append(iteration_guard)
            iteration_guard = ""
        if token_kind not in ("space", "comment"):
            previous_token = token_text
    return "".join(output_tokens)
