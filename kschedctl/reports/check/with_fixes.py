"""Build the report of `check` from the one without fixes, and from what the search has found."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.reports.check.model import Check, RiskGroup, WorkloadRisk
from kschedctl.reports.diagnostic.advice_results import AdviceResults
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.model import Caveat
from kschedctl.reports.summaries import with_caveats


class CheckFixes(Struct, frozen=True, kw_only=True):
    """What the search has found. A group is named by its index in the report without fixes.

    Attributes:
        fixes: The fixes of the whole report.
        by_group: Those of each group that was searched. The group of the first step comes first.
        merge_keys: Groups with the same key become one, since they show different symptoms of one cause.
        advice: The results of testing the advice of the groups that have no other fix.
        notes: The changes that `--since` blames, and whether the search was cut.
    """

    fixes: Sequence[FixReport] = ()
    by_group: Mapping[int, Sequence[FixReport]] = {}
    merge_keys: Mapping[int, Hashable] = {}
    advice: AdviceResults = AdviceResults()
    notes: Sequence[Caveat] = ()


def advised_risk(risk: WorkloadRisk, advice: AdviceResults) -> WorkloadRisk:
    """Return a risk with the advice that the tests support."""
    return replace(risk, cause=advice.revised(risk.cause), root=advice.revised_root(risk.root))


def check_with_fixes(report: Check, found: CheckFixes) -> Check:
    """Return the final report. A merged group has the facts of its first member, and the fixes of the first step."""
    summary = with_caveats(report.cluster, *found.notes) if found.notes else report.cluster
    if not found.by_group:
        return replace(report, cluster=summary)
    summary = found.advice.revised_summary(summary)
    blocked = found.advice.revised_entries(report.blocked_workloads)

    keys = [found.merge_keys.get(index, index) for index in range(len(report.groups))]
    first_step_group = next(iter(found.by_group))
    groups: list[RiskGroup] = []
    new_indexes: dict[Hashable, int] = {}
    for index, key in enumerate(keys):
        if key in new_indexes:
            continue
        new_indexes[key] = len(groups)
        fixed_group = first_step_group if key == keys[first_step_group] else index
        groups.append(replace(report.groups[index], fixes=list(found.by_group.get(fixed_group, ()))))
    risks = [replace(advised_risk(risk, found.advice), group=new_indexes[keys[risk.group]]) for risk in report.risks]
    return replace(
        report, cluster=summary, blocked_workloads=blocked, risks=risks, groups=groups, fixes=list(found.fixes)
    )
