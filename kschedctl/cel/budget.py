"""Cost limits for one CEL evaluation and for a policy, and propagation of interrupts through the CEL library."""

from __future__ import annotations

import math
import re
from collections.abc import Callable
from functools import wraps
from typing import Any, Final

from kschedctl.cel.costs import call_cost
from kschedctl.cel.operators import Token, tokenize

COST_LIMIT: Final = 1_000_000
"""kube-scheduler's runtime cost limit for one expression."""
COST_LIMIT_EXCEEDED: Final = "operation cancelled: actual cost limit exceeded"
MAX_LIST_ITERATIONS: Final = 2_500
"""The limit for `map` and `filter` together.

The CEL library keeps a copy of the partial result for each iteration, so 10,000 of them take 1.6 GB.
"""

_MAX_STEPS: Final = 10_000_000
"""A local step limit of about two seconds per evaluation, independent of kube-scheduler's cost."""
_MAX_SIZE_BITS: Final = 26
_DEFAULT_GROWTH_BITS: Final = 13
"""The assumed growth factor, as a power of two, if it is not a literal: 10,000 iterations or characters."""
_LOOP_PATTERN = re.compile(r"\.\s*(?:map|filter|all|exists|existsOne|exists_one)\s*\(|\blists\s*\.\s*range\b")
_VALUE_BYTES: Final = 16
_BIND_PATTERN = re.compile(r"\bcel\s*\.\s*bind\b")


class CostBudget:
    """The remaining budget of the current evaluation.

    Attributes:
        interruption: An exception raised in a callback, saved because the CEL library cannot propagate it.
    """

    def __init__(self) -> None:
        self._remaining_cost: float = COST_LIMIT
        self._remaining_steps = _MAX_STEPS
        self._list_iterations = 0
        self.interruption: BaseException | None = None

    def reset(self) -> None:
        """Reset the limits for a new evaluation."""
        self._remaining_cost = COST_LIMIT
        self._remaining_steps = _MAX_STEPS
        self._list_iterations = 0
        self.interruption = None

    @property
    def is_exceeded(self) -> bool:
        """Whether the evaluation has cost more than kube-scheduler allows."""
        return self._remaining_cost < 0

    @property
    def used_steps(self) -> int:
        """The work of the evaluation so far, including the partial results that the library has copied."""
        cost = int(COST_LIMIT - max(self._remaining_cost, 0))
        return cost + _MAX_STEPS - self._remaining_steps + self._list_iterations**2 // 2

    def charge(self, cost: float) -> None:
        """Deduct the cost of an upcoming operation.

        Raises:
            ValueError: The cost limit is exceeded. The message matches kube-scheduler's.
        """
        self._remaining_cost -= cost
        if self.is_exceeded:
            raise ValueError(COST_LIMIT_EXCEEDED)

    def count_steps(self, steps: int) -> None:
        """Count steps for an operation that is slower than its CEL cost suggests.

        Raises:
            MemoryError: The step limit is exceeded.
        """
        self._remaining_steps -= steps
        if self._remaining_steps < 0:
            raise MemoryError

    def count_list_iteration(self) -> None:
        """Count one iteration of `map` or `filter`.

        Raises:
            MemoryError: MAX_LIST_ITERATIONS is exceeded.
        """
        self._list_iterations += 1
        if self._list_iterations > MAX_LIST_ITERATIONS:
            raise MemoryError

    def raise_if_interrupted(self) -> None:
        """Re-raise the saved interruption, if any."""
        if self.interruption is not None:
            raise self.interruption

    def with_cost_tracking(self, name: str, cel_function: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap a CEL function so that each call is charged."""

        @wraps(cel_function)
        def call_with_cost(*arguments: Any) -> Any:
            if self.is_exceeded or self.interruption is not None:
                raise ValueError(COST_LIMIT_EXCEEDED)
            try:
                self.charge(call_cost(name, arguments))
                # The library converts every element of a list argument, however cheap the function is.
                self.count_steps(sum(len(argument) for argument in arguments if isinstance(argument, list)))
                return cel_function(*arguments)
            except MemoryError as error:
                self.interruption = error
                raise ValueError(COST_LIMIT_EXCEEDED) from None
            except Exception:
                raise
            except BaseException as error:
                self.interruption = error
                raise ValueError(COST_LIMIT_EXCEEDED) from None

        return call_with_cost


BUDGET: Final = CostBudget()
"""The current evaluation's budget. It is global because the library's callbacks receive no context."""


class PolicyBudget:
    """The steps that remain for all expressions of a policy on one request. A byte that they build is a step."""

    def __init__(self) -> None:
        self._remaining_steps = _MAX_STEPS

    def charge(self, steps: int) -> None:
        """Deduct steps.

        Raises:
            MemoryError: The budget is exceeded.
        """
        self._remaining_steps -= steps
        if self._remaining_steps < 0:
            raise MemoryError


def value_size(value: object) -> int:
    """Estimate the bytes that a CEL value takes."""
    if isinstance(value, dict):
        return _VALUE_BYTES + sum(map(value_size, (*value, *value.values())))
    if isinstance(value, list | tuple):
        return _VALUE_BYTES + sum(map(value_size, value))
    return _VALUE_BYTES + (len(value) if isinstance(value, str | bytes | bytearray) else 0)


def may_grow_beyond_memory(expression: str, built_size: int = 0) -> bool:
    """Return whether an expression's strings or lists could exceed 64 MB. The library has no such limit.

    `built_size` is the size of the values that it reads and that earlier expressions have built.
    """
    code_tokens = [token for token in tokenize(expression) if token[0] not in ("space", "comment")]
    has_loops = _LOOP_PATTERN.search(expression) is not None
    has_binds = _BIND_PATTERN.search(expression) is not None
    size_bits = math.log2(len(expression) + built_size + 1)
    if built_size and (has_loops or "transform" in expression):  # each iteration may copy them
        size_bits += _DEFAULT_GROWTH_BITS
    for i, (token_kind, token_text) in enumerate(code_tokens):
        if token_kind == "name" and token_text == "replace":
            size_bits += _replace_growth_bits(code_tokens[i + 1 : i + 5])
        elif token_kind == "name" and token_text in ("join", "format") and (has_loops or has_binds):
            size_bits += _DEFAULT_GROWTH_BITS
        elif token_text == "+" and has_binds:
            size_bits += 1
    return size_bits > _MAX_SIZE_BITS


def _replace_growth_bits(next_tokens: list[Token]) -> float:
    """Return the most that `replace("old", "new")` can grow a string, as a power of two."""
    token_kinds = [token_kind for token_kind, _ in next_tokens]
    if token_kinds != ["other", "string", "other", "string"]:
        return _DEFAULT_GROWTH_BITS
    old_length, new_length = (len(token_text) for token_kind, token_text in next_tokens if token_kind == "string")
    return math.log2(max(new_length / max(old_length - 2, 1), 1))
