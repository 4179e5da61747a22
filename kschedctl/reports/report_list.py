"""The top level of a List: what its reports say together."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from functools import cached_property
from typing import Annotated, Any

from msgspec.structs import replace

from kschedctl.reports.model import Report, ReportObject, Verdict, VerdictName, doc
from kschedctl.reports.suggest.fixes import FixReport


class ListSummary(ReportObject, frozen=True, kw_only=True):
    """The keys that a List has beside its items."""

    verdict: Verdict = "yes"
    fixes: Annotated[list[FixReport], doc("A fix for all items together, if there is one, and then their own.")] = []


class ReportList:
    """Passes reports to a writer one at a time, and keeps only what they say together.

    `find_shared_fixes` searches for what makes all of them pass. It is called only if several fail.
    """

    def __init__(self, reports: Iterable[Any], find_shared_fixes: Callable[[], list[FixReport]] = list) -> None:
        self._reports, self._find_shared_fixes = reports, find_shared_fixes
        self._verdicts, self._own_fixes = Counter[str](), list[FixReport]()

    def __iter__(self) -> Iterator[Any]:
        for report in self._reports:
            if isinstance(report, Report):
                self._verdicts[getattr(report, "verdict")] += 1  # noqa: B009
                self._own_fixes += getattr(report, "fixes")  # noqa: B009
            yield report

    @cached_property
    def summary(self) -> ListSummary:
        """The summary. Read it after all reports."""
        verdict: VerdictName = "no" if self._verdicts["no"] else "unknown" if self._verdicts["unknown"] else "yes"
        if self._verdicts["no"] < 2:
            return ListSummary(verdict=verdict, fixes=self._own_fixes)
        # A fix for one item leaves the others as they are.
        own = (fix if fix.proof == "one-pod" else replace(fix, proof="partial") for fix in self._own_fixes)
        fixes: dict[str, FixReport] = {}
        for fix in (*self._find_shared_fixes(), *own):
            fixes.setdefault(repr([change.entry for change in fix.changes]), fix)
        return ListSummary(verdict=verdict, fixes=list(fixes.values()))
