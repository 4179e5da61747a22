"""Find the fixes for `check`, and verify them and its advice by running the check again."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence
from typing import Final, Protocol

from msgspec.structs import replace

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.advice.question import STILL_FAILS, FixOutcome
from kschedctl.diagnosis.advice.search.proof import limited_by
from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.diagnosis.causes.steps.fix_keys import FixKey, joined_fixes
from kschedctl.diagnosis.findings.checks.orders import ORDER_DEPENDENT
from kschedctl.operations.check.risk_fixes import fixes_for_group
from kschedctl.operations.check.risks import ClusterRisks, FoundRisk
from kschedctl.operations.shared.fixes.advice_trials import AdviceTrials
from kschedctl.operations.shared.fixes.questions import fix_for_all_parts
from kschedctl.reports.check.model import Check, WorkloadRisk
from kschedctl.reports.check.rows import has_shared_shortage, risk_rows, timing_doubt
from kschedctl.reports.check.sentences import risk_state
from kschedctl.reports.check.with_fixes import CheckFixes, advised_risk
from kschedctl.reports.diagnostic.advice_results import AdviceResults
from kschedctl.reports.diagnostic.subject import Answer
from kschedctl.reports.fixes.build import fix_report
from kschedctl.reports.model import Blocked
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.risks.effects import DisruptionKind, RiskEffect

_MAX_SMALL_CLUSTER_PODS: Final = 3000
_FIXED_GROUPS: Final = 8
_FIXED_GROUPS_IF_LARGE: Final = 3
_CYCLES_FOR_ALL_POOLS: Final = 20_000

_FixesByGroup = dict[int, list[Fix]]
"""The fixes by the index of their group. The group of the first step comes first."""


class CheckWith(Protocol):
    """Runs the check again, and searches for no fixes."""

    def __call__(
        self, changes: Sequence[Change], tried: Sequence[DisruptionKind], *, only_verdict: bool = False
    ) -> Check:
        """Try some kinds of disruption after some changes. With `only_verdict`, stop at the first that fails."""


def find_check_fixes(
    report: Check,
    open_groups: Sequence[Sequence[FoundRisk]],
    risks: ClusterRisks,
    check_with: CheckWith,
    *,
    only_first_step: bool,
) -> CheckFixes:
    """Find the fixes of the first groups. The open groups lead the report, in the same order.

    The first step is found and tested before all others, so it is the same with `only_first_step`.
    """
    if risks.cluster.transport is not None:  # extenders would get new calls
        return CheckFixes()
    first = risk_rows(report)[0].first
    if only_first_step and timing_doubt(report, first) and not first.pools:
        return CheckFixes()
    is_small = len(risks.cluster.session.loaded_pods) <= _MAX_SMALL_CLUSTER_PODS
    count = min(_FIXED_GROUPS if is_small else _FIXED_GROUPS_IF_LARGE, len(open_groups))
    fixes_by_group: _FixesByGroup = {}
    unpatched: _FixesByGroup = {}
    advice = AdviceResults()
    shared = _fixes_for_all_pools(risks, open_groups, first.group)
    for index in dict.fromkeys([first.group, *range(count)]):
        if index not in shared and any(fixes_by_group.values()) and current_budget().cuts_search():
            continue
        fixes = shared[index] if index in shared else fixes_for_group(risks, open_groups[index])
        unpatched[index] = [limited_by(fix, STILL_FAILS) for fix in fixes if fix.lacks_patch]
        fixes = [fix for fix in fixes if not fix.lacks_patch]
        if is_small and not fixes:
            results = _advice_results(report, index, advice, risks, check_with)
            advice = AdviceResults([*advice.results, *results.results])
            fixes = results.fixes
        fixes_by_group[index] = fixes
        if only_first_step and not _may_all_merge(report, fixes_by_group):
            break
    fixes_by_group |= {index: fixes for index, fixes in shared.items() if index not in fixes_by_group}
    fixes_by_group = _with_tested_claims(report, open_groups, fixes_by_group)
    combined = None
    for parts in _parts_to_combine(report, fixes_by_group, only_first_step=only_first_step) if is_small else ():
        combined = _combined_fix(report, parts, check_with)
        if combined is not None and combined.is_complete:
            fixes_by_group = {
                index: [combined if fix.key == combined.key else fix for fix in fixes]
                for index, fixes in fixes_by_group.items()
            }
    # A script must be able to apply the report's own fixes, so those without a patch stay in their groups.
    own_fixes = joined_fixes(filter(None, [combined]), *fixes_by_group.values())
    shown = {index: fixes or unpatched.get(index, []) for index, fixes in fixes_by_group.items()}
    return CheckFixes(
        fixes=list(map(fix_report, own_fixes)),
        by_group={index: list(map(fix_report, fixes)) for index, fixes in shown.items()},
        merge_keys=_merge_keys(fixes_by_group, apart=shared if len(shared) > 1 else ()),
        advice=advice,
    )


def _short_event(group: Sequence[FoundRisk]) -> DisruptionKind | None:
    """Return the loss or drain for which a group lacks spare nodes, if that is its cause."""
    first = min(group, key=lambda risk: list(DisruptionKind).index(risk.kind))
    return first.kind if first.lacks_spare_nodes else None


def _fixes_for_all_pools(
    risks: ClusterRisks, open_groups: Sequence[Sequence[FoundRisk]], leading: int
) -> _FixesByGroup:
    """If the leading group lacks spare nodes, search once for all groups that the same event leaves short."""
    if (event := _short_event(open_groups[leading])) is None:
        return {}
    indexes = [index for index, group in enumerate(open_groups) if _short_event(group) is event]
    fixes = fixes_for_group(risks, [risk for index in indexes for risk in open_groups[index]], _CYCLES_FOR_ALL_POOLS)
    # If nothing helps one of the pools, a complete fix for the leading one is of more use than a partial one for all.
    return dict.fromkeys(indexes, fixes) if len(indexes) <= 1 or (fixes and fixes[0].removes_cause) else {}


def _with_tested_claims(
    report: Check, open_groups: Sequence[Sequence[FoundRisk]], fixes_by_group: _FixesByGroup
) -> _FixesByGroup:
    """Let each fix claim only the groups that it was tested for, although its trials may block other workloads."""

    def limited(fix: Fix) -> Fix:
        served = [index for index, own in fixes_by_group.items() if any(each.key == fix.key for each in own)]
        workloads = {risk.workload for index in served for risk in open_groups[index]}
        tested = frozenset(cause for cause in fix.record.sought_for if cause.workload in workloads)
        fix = replace(fix, record=fix.record._replace(sought_for=tested))
        return limited_by(fix, STILL_FAILS) if report.failing or len(served) < len(open_groups) else fix

    return {index: list(map(limited, fixes)) for index, fixes in fixes_by_group.items()}


def _may_all_merge(report: Check, fixes_by_group: _FixesByGroup) -> bool:
    """Return whether one fix may yet prove to remove every cause, which the summary then states as one problem."""
    keys = set(map(_merge_key, fixes_by_group.values()))
    return len(keys) == 1 and all(keys) and not has_shared_shortage(report)


def _parts_to_combine(report: Check, fixes_by_group: _FixesByGroup, *, only_first_step: bool) -> list[dict[int, Fix]]:
    """Return the first fix of the leading group, and then those of all groups, as far as they fail the check."""
    failing = sorted({risk.group for risk in report.failing})
    of_all = {index: fix for index in failing for fix in fixes_by_group.get(index, [])[:1]}
    leading_keys = [fix.key for fix in next(iter(fixes_by_group.values()))[:1]]
    of_leading = {index: fix for index, fix in of_all.items() if fix.key in leading_keys}
    needs_all = not only_first_step or _may_all_merge(report, fixes_by_group)
    if not of_leading:  # A fix for the others must not displace the first step.
        return []
    return [of_leading, of_all] if needs_all and len(of_all) > len(of_leading) else [of_leading]


def _advice_results(
    report: Check, group: int, earlier: AdviceResults, risks: ClusterRisks, check_with: CheckWith
) -> AdviceResults:
    """Test the advice for a group. Its workloads must come back after its events, and no other may get stuck."""
    own_risks = [advised_risk(risk, earlier) for risk in report.risks if risk.group == group and risk.is_open]
    events = {(risk.workload, risk.event) for risk in own_risks}
    stuck = {risk.workload for risk in report.risks if risk.event is DisruptionKind.NOW}

    def counts(risk: WorkloadRisk) -> bool:
        is_newly_stuck = risk.event is DisruptionKind.NOW and risk.workload not in stuck
        return not risk.expected and (is_newly_stuck or (risk.workload, risk.event) in events)

    def ask_with(changes: Sequence[Change]) -> Answer:
        current_budget().charge_question()
        return _answer_of(filter(counts, check_with(changes, list(DisruptionKind)).risks))

    return AdviceTrials(risks.cluster, ManifestSet(), ask_with).run(_answer_of(own_risks))


def _answer_of(risks: Iterable[WorkloadRisk]) -> Answer:
    """Return an answer in which the risks are blocked workloads, and each cause names its event."""
    entries = []
    for risk in risks:
        cause = replace(risk.cause, reason=f"{risk_state(risk)}: {risk.cause.reason}", names_workload=True)
        entries.append(Blocked(workload=risk.workload, cause=cause, root=risk.root))
    return Answer(simulated="no" if entries else "yes", blocked=entries)


def _combined_fix(report: Check, parts: Mapping[int, Fix], check_with: CheckWith) -> Fix | None:
    """Combine one fix for each of some groups, and verify them by running the whole check again."""
    # The worst that a drain can do is to block maintenance.
    counts_drains = RiskEffect.BLOCKS_MAINTENANCE.rank <= report.fail_on.rank
    kinds = [kind for kind in DisruptionKind if counts_drains or kind is not DisruptionKind.DRAIN]
    # A kind in which a risk has no fix is the likeliest to fail again. Later risks build on the first two kinds.
    unfixed = {risk.event for risk in report.failing if risk.group not in parts}
    kinds.sort(key=lambda kind: kind not in (DisruptionKind.NOW, DisruptionKind.POD_DELETION, *unfixed))

    def ask(changes: Sequence[Change]) -> FixOutcome:
        after = check_with(changes, kinds, only_verdict=True)
        has_race = any(caveat.code == ORDER_DEPENDENT.id for caveat in after.cluster.caveats)
        return FixOutcome(is_blocked=after.verdict == "no", depends_on_order=has_race)

    return fix_for_all_parts(list(parts.values()), ask)


def _merge_key(fixes: Sequence[Fix]) -> FixKey:
    return fixes[0].key if fixes and fixes[0].removes_cause else ()


def _merge_keys(fixes_by_group: _FixesByGroup, apart: Container[int]) -> dict[int, FixKey]:
    """Return the fix that removes each group's cause. Shortages stay `apart`, although one step adds all nodes."""
    keys = {index: _merge_key(fixes) for index, fixes in fixes_by_group.items() if index not in apart}
    return {index: key for index, key in keys.items() if key}
