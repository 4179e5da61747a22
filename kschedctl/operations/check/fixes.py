"""Add the fixes to the report of `check`, and verify them and its advice by running the check again."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import chain
from typing import Final, Protocol

from msgspec.structs import replace

from kschedctl.advice.fix import Fix
from kschedctl.advice.question import STILL_FAILS, FixOutcome
from kschedctl.advice.search.proof import limited_by
from kschedctl.findings.checks.orders import ORDER_DEPENDENT
from kschedctl.operations.check.risk_fixes import fixes_for_group
from kschedctl.operations.check.risks import ClusterRisks, FoundRisk
from kschedctl.operations.shared.fixes.advice_results import AdviceResults
from kschedctl.operations.shared.fixes.advice_trials import AdviceTrials
from kschedctl.operations.shared.fixes.questions import fix_for_all_parts
from kschedctl.reports.check.model import Check, WorkloadRisk
from kschedctl.reports.check.sentences import risk_state
from kschedctl.reports.diagnostic.subject import Answer
from kschedctl.reports.grouping import grouped
from kschedctl.reports.model import Blocked
from kschedctl.reports.suggest.build import fix_report
from kschedctl.reports.suggest.compat_keys import with_risk_fixes
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.risks.effects import DisruptionKind, RiskEffect
from kschedctl.workloads.manifest_set import ManifestSet

_MAX_SMALL_CLUSTER_PODS: Final = 3000
_FIXED_GROUPS: Final = 8
_FIXED_GROUPS_IF_LARGE: Final = 3


class CheckWith(Protocol):
    """Runs the check again, and searches for no fixes."""

    def __call__(
        self, changes: Sequence[Change], tried: Sequence[DisruptionKind], *, only_verdict: bool = False
    ) -> Check:
        """Try some kinds of disruption after some changes. With `only_verdict`, stop at the first that fails."""


def with_fixes(
    report: Check, open_groups: Sequence[Sequence[FoundRisk]], risks: ClusterRisks, check_with: CheckWith
) -> Check:
    """Add the fixes of the first groups. The open groups lead the report, in the same order."""
    is_small = len(risks.cluster.session.loaded_pods) <= _MAX_SMALL_CLUSTER_PODS
    count = (_FIXED_GROUPS if is_small else _FIXED_GROUPS_IF_LARGE) if risks.cluster.transport is None else 0
    fixes_by_group = [fixes_for_group(risks, group) for group in open_groups[:count]]
    for index, group_fixes in enumerate(fixes_by_group):
        if is_small and not group_fixes:
            results = _advice_results(report, index, risks, check_with)
            report = _with_revised_advice(report, results)
            fixes_by_group[index] = results.fixes
    if report.failing:
        fixes_by_group = [[limited_by(fix, STILL_FAILS) for fix in group_fixes] for group_fixes in fixes_by_group]
    combined = _combined_fix(report, fixes_by_group, check_with) if is_small else None
    if combined is not None and combined.is_complete:
        fixes_by_group = [
            [combined if fix.changes == combined.changes else fix for fix in group_fixes]
            for group_fixes in fixes_by_group
        ]
    all_fixes = chain(filter(None, [combined]), *fixes_by_group)
    fixes = [duplicates[0] for duplicates in grouped(all_fixes, lambda fix: repr(fix.changes))]
    groups = [
        with_risk_fixes(group, group_fixes, check_fails=bool(report.failing))
        for group, group_fixes in zip(report.groups, fixes_by_group, strict=False)
    ]
    report = replace(report, groups=[*groups, *report.groups[len(groups) :]])
    return replace(_merged_by_fix(report, fixes_by_group), fixes=list(map(fix_report, fixes)))


def _advice_results(report: Check, group: int, risks: ClusterRisks, check_with: CheckWith) -> AdviceResults:
    """Test the advice for a group. Its workloads must come back after its events, and no other may get stuck."""
    own_risks = [risk for risk in report.risks if risk.group == group and risk.is_open]
    events = {(risk.workload, risk.event) for risk in own_risks}
    stuck = {risk.workload for risk in report.risks if risk.event is DisruptionKind.NOW}

    def counts(risk: WorkloadRisk) -> bool:
        is_newly_stuck = risk.event is DisruptionKind.NOW and risk.workload not in stuck
        return not risk.expected and (is_newly_stuck or (risk.workload, risk.event) in events)

    def ask_with(changes: Sequence[Change]) -> Answer:
        return _answer_of(filter(counts, check_with(changes, list(DisruptionKind)).risks))

    return AdviceTrials(risks.cluster, ManifestSet(), ask_with).run(_answer_of(own_risks))


def _answer_of(risks: Iterable[WorkloadRisk]) -> Answer:
    """Return an answer in which the risks are blocked workloads, and each cause names its event."""
    entries = []
    for risk in risks:
        cause = replace(risk.cause, reason=f"{risk_state(risk)}: {risk.cause.reason}", names_workload=True)
        entries.append(Blocked(workload=risk.workload, cause=cause, root=risk.root))
    return Answer(simulated="no" if entries else "yes", blocked=entries)


def _with_revised_advice(report: Check, results: AdviceResults) -> Check:
    risks = [
        replace(risk, cause=results.revised(risk.cause), root=results.revised_root(risk.root)) for risk in report.risks
    ]
    return replace(results.revised_report(report), risks=risks)


def _combined_fix(report: Check, fixes_by_group: Sequence[Sequence[Fix]], check_with: CheckWith) -> Fix | None:
    """Combine the first fixes of the failing groups, and verify them by running the whole check again."""
    # The worst that a drain can do is to block maintenance.
    counts_drains = RiskEffect.BLOCKS_MAINTENANCE.rank <= report.fail_on.rank
    kinds = [kind for kind in DisruptionKind if counts_drains or kind is not DisruptionKind.DRAIN]
    # A kind in which a risk has no fix is the likeliest to fail again. Later risks build on the first two kinds.
    fixed_groups = {index for index, fixes in enumerate(fixes_by_group) if fixes}
    unfixed = {risk.event for risk in report.failing if risk.group not in fixed_groups}
    kinds.sort(key=lambda kind: kind not in (DisruptionKind.NOW, DisruptionKind.POD_DELETION, *unfixed))

    def ask(changes: Sequence[Change]) -> FixOutcome:
        after = check_with(changes, kinds, only_verdict=True)
        has_race = any(caveat.code == ORDER_DEPENDENT.id for caveat in after.cluster.caveats)
        return FixOutcome(is_blocked=after.verdict == "no", depends_on_order=has_race)

    failing_groups = {risk.group for risk in report.failing}
    first_fixes = [fixes[0] for index, fixes in enumerate(fixes_by_group) if fixes and index in failing_groups]
    return fix_for_all_parts(first_fixes, ask)


def _merged_by_fix(report: Check, fixes_by_group: Sequence[Sequence[Fix]]) -> Check:
    """Merge the groups that the same changes fix. They show different symptoms of one cause."""
    keys = [
        repr(group_fixes[0].changes) if group_fixes and group_fixes[0].removes_cause else index
        for index, group_fixes in enumerate(fixes_by_group)
    ]
    keys += range(len(fixes_by_group), len(report.groups))
    new_indexes = {key: index for index, key in enumerate(dict.fromkeys(keys))}
    return replace(
        report,
        risks=[replace(risk, group=new_indexes[keys[risk.group]]) for risk in report.risks],
        groups=[report.groups[keys.index(key)] for key in new_indexes],
    )
