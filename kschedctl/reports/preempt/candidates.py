"""Rank preemption candidates and explain why each one lost."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodTable
from kschedctl.control_plane.scheduler.cache.start_times import NO_START_TIME, parse_start_time
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.preemption.result import Candidate
from kschedctl.reports.preempt.model import CandidateNode, Loss


def candidate_nodes(decision: Decision) -> list[CandidateNode]:
    """List the nominated node, then those tied with it, then the rest from best to worst."""
    preemption = decision.preemption
    node_names = decision.cluster.nodes.names
    if preemption is None or preemption.nominated is None:
        return []
    nodes = {
        row: _candidate_report(decision.cluster.pods, node_names[row], candidate)
        for row, candidate in preemption.candidates.items()
    }
    nominated = nodes[preemption.nominated]
    for row, node in nodes.items():
        if (criterion := preemption.eliminated_by.get(row)) is not None:
            nodes[row] = replace(node, lost=Loss(criterion=criterion, text=_loss_reason_text(node, nominated)))
    return sorted(
        nodes.values(), key=lambda node: (node.lost is not None, node.node != nominated.node, *_ranking_key(node))
    )


def _candidate_report(pod_table: PodTable, node_name: str, candidate: Candidate) -> CandidateNode:
    victim_records = [pod_table.records[pod] for pod in candidate.victims]
    victim_priorities = [record.priority for record in victim_records]
    highest_priority = max(victim_priorities)
    start_times = [record.pod.status.start_time for record in victim_records if record.priority == highest_priority]
    return CandidateNode(
        node=node_name,
        victims=[record.full_name for record in victim_records],
        pdb_violations=candidate.num_pdb_violations,
        highest_priority=highest_priority,
        priority_sum=sum(victim_priorities),
        start_time=min(start_times, key=parse_start_time),
        lost=None,
    )


def _ranking_key(node: CandidateNode) -> tuple[int, int, int, int, int, str]:
    """Return a sort key that follows upstream's pickOneNodeForPreemption. Smaller is better."""
    victim_count = len(node.victims)
    start_time_nanos = NO_START_TIME if node.start_time is None else parse_start_time(node.start_time)
    return (
        node.pdb_violations,
        node.highest_priority,
        node.priority_sum + victim_count * 2**31,
        victim_count,
        -start_time_nanos,
        node.node,
    )


def _loss_reason_text(node: CandidateNode, nominated: CandidateNode) -> str:
    """Describe the first criterion on which a node is worse than the best."""
    if node.pdb_violations != nominated.pdb_violations:
        return "more PDB violations" if nominated.pdb_violations else "violates a PDB"
    if node.highest_priority != nominated.highest_priority:
        return "a victim has a higher priority"
    if len(node.victims) != len(nominated.victims):
        return "more victims"  # The sum adds 2^31 per victim, so the victim count dominates it.
    if node.priority_sum != nominated.priority_sum:
        return "a higher sum of priorities"
    return "older victim"
