"""The top level of a List: what its reports say together."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import Annotated, Any

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.diagnosis.causes.steps.fix_keys import joined_fixes
from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, doc
from kschedctl.reports.answer_summary import SummaryField
from kschedctl.reports.command_target import addressed, target_cluster
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.masking import masked
from kschedctl.reports.model import Blocked, BlockedList, Caveat, ClusterSummary, PodSummary, Verdict, VerdictName


class ListSummary(ReportObject, frozen=True, kw_only=True):
    """The keys that a List has beside its items."""

    verdict: Verdict = "yes"
    summary: SummaryField = None
    findings: Annotated[list[Caveat], doc("What makes the items uncertain, or may hide one from the input.")] = []
    outcome: Annotated[str | None, doc("That of the first item whose verdict is no, or else of the first.")] = None
    blocked: BlockedList = []
    fixes: Annotated[list[FixReport], doc("A fix for all items together, if there is one, and then their own.")] = []


class SharedFixes(Struct, frozen=True):
    """What makes all reports of a list pass. It may follow the last of them."""

    fixes: Sequence[FixReport]


class ReportList:
    """Passes reports to a writer one at a time, and keeps only what they say together.

    Their commands get the options for their cluster here.
    `caveats` limit an empty list, and `scope` says where nothing was found, such as `namespace shop`.
    """

    def __init__(self, reports: Iterable[Any], caveats: Sequence[Caveat] = (), scope: str = "") -> None:
        self.scope = scope
        self._reports = reports
        self._shared_fixes: Sequence[FixReport] = ()
        self._caveats = dict.fromkeys(caveats)
        self._verdicts = Counter[str]("unknown" for caveat in caveats if caveat.is_open)
        self._own_fixes = list[Sequence[FixReport]]()
        self._outcomes = dict[bool, str | None]()
        self._cluster: ClusterSummary | None = None
        self._blocked = dict[NamedObject, Blocked]()
        self._is_about_manifests = False

    def __iter__(self) -> Iterator[Any]:
        for index, report in enumerate(self._reports):
            if isinstance(report, SharedFixes):
                self._shared_fixes = report.fixes
                continue
            if index == 0:  # All items are about one cluster.
                self._cluster = target_cluster(report)
                pod = getattr(report, "pod", None)
                self._is_about_manifests = isinstance(pod, PodSummary) and pod.is_from_manifest
            if self._cluster is not None:
                report = addressed(report, self._cluster)
            if verdict := getattr(report, "verdict", None):
                self._verdicts[verdict] += 1
                self._own_fixes.append(report.fixes)
                self._caveats |= dict.fromkeys(finding for finding in report.findings if finding.is_open)
                self._outcomes.setdefault(verdict == "no", getattr(report, "outcome", None))
                for entry in report.blocked_workloads:
                    self._blocked.setdefault(entry.workload, entry.brief())
            yield report

    @cached_property
    def summary(self) -> ListSummary:
        """The summary. Read it after all reports."""
        return self.summary_with(self._shared_fixes)

    @property
    def has_several_failures(self) -> bool:
        """Whether no report's own fix can make the list pass. Read it after all reports."""
        return self._verdicts["no"] > 1

    def summary_with(self, shared_fixes: Sequence[FixReport]) -> ListSummary:
        """Return the summary with the fixes for all reports together, which count only if several fail."""
        verdict: VerdictName = "no" if self._verdicts["no"] else "unknown" if self._verdicts["unknown"] else "yes"
        outcome = self._outcomes.get(True, self._outcomes.get(False))
        summary = ListSummary(
            verdict=verdict, findings=list(self._caveats), outcome=outcome, blocked=list(self._blocked.values())
        )
        if not self.has_several_failures:
            return replace(summary, fixes=joined_fixes(*self._own_fixes))
        from kschedctl.diagnosis.advice.search.proof import beside_other_failures  # only failures need it

        # The other manifests would take the nodes that were counted for one alone.
        counted = {key for fix in shared_fixes for key in fix.helps if self._is_about_manifests}
        own = [
            [fix for fix in fixes if "new-node" not in fix.kinds or counted.isdisjoint(fix.helps)]
            for fixes in self._own_fixes
        ]
        # A fix for one item leaves the others as they are.
        own = [[beside_other_failures(fix, fix.proof) for fix in fixes] for fixes in own]
        # So does a shared one, if its simulation does not show that item's failure.
        shared = (
            fix if self._blocked.keys() <= set(fix.helps) else beside_other_failures(fix, fix.proof)
            for fix in addressed(list(shared_fixes), self._cluster)
        )
        # The search for all stops at its first partial fix. If that helps only one item, the item's own ranks better.
        helped = {key for fix in shared_fixes for key in fix.helps}
        is_partial = helped and not (self._is_about_manifests or any(fix.is_complete for fix in shared_fixes))
        leading = (fixes for fixes in own if is_partial and fixes and helped <= set(fixes[0].helps))
        return replace(summary, fixes=joined_fixes(*leading, shared, *own))


class MaskedList(ReportList):
    """A list as every output shows it. The list itself keeps its fixes whole, for `--save-fix`."""

    def __init__(self, reports: ReportList) -> None:
        super().__init__((), scope=reports.scope)
        self._whole = reports

    def __iter__(self) -> Iterator[Any]:
        return map(masked, self._whole)

    @cached_property
    def summary(self) -> ListSummary:
        """The summary. Read it after all reports."""
        return masked(self._whole.summary)
