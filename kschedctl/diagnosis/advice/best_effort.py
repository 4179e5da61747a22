"""Keep a failure in the search for fixes from hiding a command's verdict.

If `drain` has found that a node cannot be drained, and the search for a fix then hits a bug, the user still gets that
result, with a warning that fixes are missing. `fix_errors` is the guard. `best_effort` applies it to a whole search,
and `candidate_errors` to one attempt.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import wraps
from typing import ParamSpec, TypeVar

from kschedctl.control_plane.workloads.limits import TooManyPodsError
from kschedctl.diagnosis.advice.search_limits import OutOfBudgetError
from kschedctl.errors import EndlessError, SuggestionWarning, UnsupportedError

_P = ParamSpec("_P")
_T = TypeVar("_T")


@contextmanager
def fix_errors() -> Iterator[None]:
    """Abandon a `with` block that finds, tests or reports fixes if it raises, and issue a `SuggestionWarning`.

    Searches change the cluster only inside forks, which the exception has undone by the time it arrives here.
    """
    try:
        yield
    except OutOfBudgetError:
        pass  # The budget has a note of its own.
    except Exception as error:
        # The exception's text is omitted because it may quote the input.
        warnings.warn(
            f"internal error in the suggestion search ({type(error).__name__}); "
            "the verdict is not affected, but suggested fixes may be missing",
            SuggestionWarning,
            stacklevel=1,
        )


def best_effort(fix_search: Callable[_P, list[_T]]) -> Callable[_P, list[_T]]:
    """Make a search that fails issue a `SuggestionWarning` and return no fixes."""

    @wraps(fix_search)
    def guarded_search(*args: _P.args, **kwargs: _P.kwargs) -> list[_T]:
        with fix_errors():
            return fix_search(*args, **kwargs)
        return []

    return guarded_search


@contextmanager
def candidate_errors() -> Iterator[None]:
    """Abandon the `with` block that tests one candidate if it raises, so that the search can go on.

    A candidate simply is no fix if the cluster then never settles, grows too large or needs an unsupported feature.
    Any other error is a bug.
    """
    with fix_errors(), suppress(EndlessError, TooManyPodsError, UnsupportedError):
        yield
