"""Keep a failure in the search for fixes from hiding a command's verdict.

If `drain` has found that a node cannot be drained, and the search for a fix then hits a bug, the user still gets that
result, with a warning that fixes are missing. `best_effort` guards a whole search, and `candidate_errors` one attempt.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import wraps
from typing import ParamSpec, TypeVar

from kschedctl.errors import EndlessError, KschedError, SuggestionWarning, UnsupportedError
from kschedctl.workloads.limits import TooManyPodsError

_P = ParamSpec("_P")
_T = TypeVar("_T")


def best_effort(suggestion_search: Callable[_P, list[_T]]) -> Callable[_P, list[_T]]:
    """Make a search that fails issue a `SuggestionWarning` and return no suggestions.

    Searches change the cluster only inside forks, which the exception has undone by the time it arrives here.
    """

    @wraps(suggestion_search)
    def guarded_search(*args: _P.args, **kwargs: _P.kwargs) -> list[_T]:
        try:
            return suggestion_search(*args, **kwargs)
        except Exception as error:
            # The exception's text is omitted because it may quote the input.
            warnings.warn(
                f"internal error in the suggestion search ({type(error).__name__}); "
                "the verdict is not affected, but suggested fixes are missing",
                SuggestionWarning,
                stacklevel=1,
            )
            return []

    return guarded_search


@contextmanager
def candidate_errors() -> Iterator[None]:
    """Abandon the `with` block that tests one candidate if it raises a `KschedError`, so that the search can go on.

    A candidate that cannot be simulated simply is no fix. Any other `KschedError` means that the search built an
    invalid change, which is a bug and issues a `SuggestionWarning`.
    """
    try:
        yield
    except (EndlessError, TooManyPodsError, UnsupportedError):
        pass  # With this candidate, the cluster never settles, grows too large or needs an unsupported feature.
    except KschedError as error:
        warnings.warn(
            f"internal error in the suggestion search ({error.code}): a candidate could not be applied; "
            "the verdict is not affected, but a fix may be missing",
            SuggestionWarning,
            stacklevel=1,
        )
