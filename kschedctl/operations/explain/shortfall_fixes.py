"""Search for the fixes of pods that are not created or do not start. Only the first few of a list get a search."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.advice.best_effort import best_effort
from kschedctl.operations.cluster import Cluster
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.fixes.model import FixReport
from kschedctl.simulation.pods.pod_start import MULTI_ATTACH_RULE, UNBOUND_CLAIM_RULE
from kschedctl.simulation.stages import BlockCode, BlockReason
from kschedctl.whatif.stuck_revisions import OLD_REVISION

if TYPE_CHECKING:
    from kschedctl.diagnosis.advice.fix import Fix
    from kschedctl.reports.diagnostic.advice_results import AdviceResults

_FIXABLE_RULES: Final = (OLD_REVISION, MULTI_ATTACH_RULE, UNBOUND_CLAIM_RULE)
_FIXABLE_CODES: Final = (BlockCode.KUBELET, BlockCode.NEVER_EVICTED)
_MAX_SEARCHES: Final = 5
"""For each kind of failure."""


class ShortfallSearch:
    """The searches for the reports of one list."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._search_counts = Counter[str]()
        self._fixes_by_rivals: dict[tuple[WorkloadKey, ...], list[Fix]] = {}

    def _may_search(self, kind: str) -> bool:
        self._search_counts[kind] += 1
        return self._cluster.options.fixes and self._search_counts[kind] <= _MAX_SEARCHES

    @best_effort
    def for_start(self, workload: WorkloadKey, reason: BlockReason) -> list[FixReport]:
        """Return the reports of `start_fixes`."""
        if not _is_fixable(reason) or not self._may_search("start"):
            return []
        return _reports(start_fixes(self._cluster, workload, reason))

    @best_effort
    def for_refusal(self, workload: WorkloadKey, rivals: Sequence[WorkloadKey]) -> list[FixReport]:
        """Return the fixes for a workload whose pods are refused. `rivals` include it, and share the search."""
        from kschedctl.operations.shared.fixes.pod_questions import fixes_for_all  # most reports need no simulation

        keys = tuple(dict.fromkeys(rivals))
        if keys not in self._fixes_by_rivals:
            self._fixes_by_rivals[keys] = fixes_for_all(self._cluster, (), keys) if self._may_search("refusal") else []
        return _reports([fix for fix in self._fixes_by_rivals[keys] if workload not in fix.record.blocked])

    def may_test_dead_node(self) -> bool:
        """Count a search for a pod on a dead node, and return whether it may run."""
        return self._may_search("dead node") and self._cluster.transport is None

    @best_effort
    def for_dead_node(self, workload: WorkloadKey, reason: BlockReason) -> list[FixReport]:
        """Return the fix that releases an old pod from a dead node."""
        from kschedctl.operations.shared.fixes.pod_questions import fixes_by_replacement  # rarely needed

        return _reports(fixes_by_replacement(self._cluster, workload, reason))

    def advice(self, answer: Explanation, fixes: Sequence[FixReport]) -> AdviceResults | None:
        """Test the advice for the pods that a workload of the cluster lacks."""
        if not (answer.blocked_workloads and answer.has_proposals and self._may_search("advice")):
            return None
        from kschedctl.operations.shared.fixes.pod_advice_trials import advice_results  # few reports have proposals

        return advice_results(answer, fixes, self._cluster)


def start_fixes(cluster: Cluster, workload: WorkloadKey, reason: BlockReason) -> list[Fix]:
    """Return what replaces a pod that is stuck on its node, or what lets it get its volume."""
    if not _is_fixable(reason):
        return []
    from kschedctl.operations.shared.fixes.pod_questions import fixes_by_replacement, fixes_for_all  # rarely needed

    if reason.rule != MULTI_ATTACH_RULE:
        return fixes_by_replacement(cluster, workload, reason)
    return [fix for fix in fixes_for_all(cluster, (), [workload]) if fix.is_complete]


def _is_fixable(reason: BlockReason) -> bool:
    return reason.blocker is not None and (reason.rule in _FIXABLE_RULES or reason.code in _FIXABLE_CODES)


def _reports(fixes: Sequence[Fix]) -> list[FixReport]:
    from kschedctl.reports.fixes.build import fix_report  # most reports have no fix

    return list(map(fix_report, fixes))
