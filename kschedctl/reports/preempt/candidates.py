"""Rank preemption candidates and explain why each one lost."""

from __future__ import annotations

from kschedctl.objects.phrases import plural
from kschedctl.reports.preempt.model import CandidateNode, Loss
from kschedctl.scheduler.cache.pod_table import PodTable
from kschedctl.scheduler.cache.start_times import NO_START_TIME, parse_start_time
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.scheduler.preemption.result import Candidate


def candidate_nodes(decision: Decision) -> list[CandidateNode]:
    """List the nominated node, then those tied with it, then the rest from best to worst."""
    preemption, names = decision.preemption, decision.cluster.nodes.names
    if preemption is None or preemption.nominated is None:
        return []
    table = decision.cluster.pods
    best = _candidate_report(table, names[preemption.nominated], preemption.candidates[preemption.nominated])
    nodes = [
        _candidate_report(table, names[row], candidate) for row, candidate in preemption.candidates.items()
    ]
    ranked = [
        node
        if (criterion := preemption.eliminated_by.get(row)) is None
        else _with_loss_reason(node, best, criterion)
        for row, node in zip(preemption.candidates, nodes, strict=True)
    ]
    return sorted(
        ranked, key=lambda node: (node.lost is not None, node.node != best.node, *_ranking_key(node))
    )


def _candidate_report(table: PodTable, name: str, candidate: Candidate) -> CandidateNode:
    records = [table.records[pod] for pod in candidate.victims]
    priorities = [record.priority for record in records]
    highest = max(priorities)
    starts = [record.pod.status.start_time for record in records if record.priority == highest]
    return CandidateNode(
        node=name,
        victims=[record.full_name for record in records],
        pdb_violations=candidate.num_pdb_violations,
        highest_priority=highest,
        priority_sum=sum(priorities),
        start_time=min(starts, key=parse_start_time),
        lost=None,
    )


def _ranking_key(node: CandidateNode) -> tuple[int, int, int, int, int, str]:
    """Return a sort key that follows upstream's pickOneNodeForPreemption. Smaller is better."""
    count = len(node.victims)
    start = NO_START_TIME if node.start_time is None else parse_start_time(node.start_time)
    return (
        node.pdb_violations,
        node.highest_priority,
        node.priority_sum + count * 2**31,
        count,
        -start,
        node.node,
    )


def _with_loss_reason(node: CandidateNode, best: CandidateNode, criterion: str) -> CandidateNode:
    return CandidateNode(
        node=node.node,
        victims=node.victims,
        pdb_violations=node.pdb_violations,
        highest_priority=node.highest_priority,
        priority_sum=node.priority_sum,
        start_time=node.start_time,
        lost=Loss(criterion=criterion, text=_loss_reason_text(node, best)),
    )


def _loss_reason_text(node: CandidateNode, best: CandidateNode) -> str:
    """Describe the first criterion on which a node is worse than the best."""
    if node.pdb_violations != best.pdb_violations:
        best_text = f" > {best.pdb_violations}" if best.pdb_violations else ""
        return plural(node.pdb_violations, "PDB violation") + best_text
    if node.highest_priority != best.highest_priority:
        return f"highest priority {node.highest_priority} > {best.highest_priority}"
    if len(node.victims) != len(best.victims):
        count_text = f"{len(node.victims)} victims > {len(best.victims)}"
        # The sum adds 2^31 per victim, so the victim count dominates it.
        has_lower_sum = node.priority_sum < best.priority_sum
        return f"{count_text}, which outweighs the sum of priorities" if has_lower_sum else count_text
    if node.priority_sum != best.priority_sum:
        return f"sum of priorities {node.priority_sum} > {best.priority_sum}"
    return "earlier start"
