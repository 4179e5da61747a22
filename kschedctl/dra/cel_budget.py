"""Cost limits for one CEL evaluation, and propagation of interrupts through the CEL library."""

from __future__ import annotations

import math
import re
from collections.abc import Callable
from functools import wraps
from typing import Any, Final

from kschedctl.dra.cel_costs import cost_of
from kschedctl.dra.cel_text import Token, tokens

COST_LIMIT: Final = 1_000_000
"""kube-scheduler's runtime cost limit for one expression."""
EXCEEDED: Final = "operation cancelled: actual cost limit exceeded"
MAX_LIST_ITERATIONS: Final = 2_500
"""The limit for `map` and `filter` together.

The CEL library keeps a copy of the partial result for each iteration, so 10,000 of them take 1.6 GB.
"""

_MOST_WORK: Final = 10_000_000
"""A local step limit of about two seconds per evaluation, independent of kube-scheduler's cost."""
_MOST_BITS: Final = 26
_BITS_OF_UNKNOWN: Final = 13
"""The assumed growth factor, as a power of two, if it is not a literal: 10,000 iterations or characters."""
_LOOPS = re.compile(r"\.\s*(?:map|filter|all|exists|existsOne|exists_one)\s*\(|\blists\s*\.\s*range\b")
_BINDS = re.compile(r"\bcel\s*\.\s*bind\b")


class CostBudget:
    """The remaining budget of the current evaluation.

    Attributes:
        interruption: An exception raised in a callback, saved because the CEL library cannot propagate it.
    """

    def __init__(self) -> None:
        self._left: float = COST_LIMIT
        self._work_left = _MOST_WORK
        self._list_iterations = 0
        self.interruption: BaseException | None = None

    def begin(self) -> None:
        """Reset the limits for a new evaluation."""
        self._left = COST_LIMIT
        self._work_left = _MOST_WORK
        self._list_iterations = 0
        self.interruption = None

    @property
    def is_exceeded(self) -> bool:
        """Whether the evaluation has cost more than kube-scheduler allows."""
        return self._left < 0

    def charge(self, cost: float) -> None:
        """Deduct the cost of an upcoming operation.

        Raises:
            ValueError: The cost limit is exceeded. The message matches kube-scheduler's.
        """
        self._left -= cost
        if self.is_exceeded:
            raise ValueError(EXCEEDED)

    def work(self, steps: int) -> None:
        """Count steps for an operation that is slower than its CEL cost suggests.

        Raises:
            MemoryError: The step limit is exceeded.
        """
        self._work_left -= steps
        if self._work_left < 0:
            raise MemoryError

    def count_list_iteration(self) -> None:
        """Count one iteration of `map` or `filter`.

        Raises:
            MemoryError: MAX_LIST_ITERATIONS is exceeded.
        """
        self._list_iterations += 1
        if self._list_iterations > MAX_LIST_ITERATIONS:
            raise MemoryError

    def end(self) -> None:
        """Re-raise the saved interruption, if any."""
        if self.interruption is not None:
            raise self.interruption

    def charged(self, name: str, call: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap a CEL function so that each call is charged."""

        @wraps(call)
        def paid(*arguments: Any) -> Any:
            if self.is_exceeded or self.interruption is not None:
                raise ValueError(EXCEEDED)
            try:
                self.charge(cost_of(name, arguments))
                # The library converts every element of a list argument, however cheap the function is.
                self.work(sum(len(argument) for argument in arguments if isinstance(argument, list)))
                return call(*arguments)
            except MemoryError as error:
                self.interruption = error
                raise ValueError(EXCEEDED) from None
            except Exception:
                raise
            except BaseException as error:
                self.interruption = error
                raise ValueError(EXCEEDED) from None

        return paid


BUDGET: Final = CostBudget()
"""The current evaluation's budget. It is global because the library's callbacks receive no context."""


def may_grow_beyond_memory(expression: str) -> bool:
    """Return whether an expression's strings or lists could exceed 64 MB. The library has no such limit."""
    found = [token for token in tokens(expression) if token[0] not in ("space", "comment")]
    loops, binds = _LOOPS.search(expression) is not None, _BINDS.search(expression) is not None
    bits = math.log2(len(expression) + 1)
    for i, (kind, text) in enumerate(found):
        if kind == "name" and text == "replace":
            bits += _bits_of_replacement(found[i + 1 : i + 5])
        elif kind == "name" and text in ("join", "format") and (loops or binds):
            bits += _BITS_OF_UNKNOWN
        elif text == "+" and binds:
            bits += 1
    return bits > _MOST_BITS


def _bits_of_replacement(following: list[Token]) -> float:
    """Return the most that `replace("old", "new")` can grow a string, as a power of two."""
    kinds = [kind for kind, _ in following]
    if kinds != ["other", "string", "other", "string"]:
        return _BITS_OF_UNKNOWN
    old, new = (len(text) for kind, text in following if kind == "string")
    return math.log2(max(new / max(old - 2, 1), 1))
