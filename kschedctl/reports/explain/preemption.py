"""Build the preemption section of an `explain` report."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.preemption.result import Candidate, PreemptionResult
from kschedctl.reports.explain.preemption_model import (
    PreemptionCandidate,
    PreemptionFailure,
    PreemptionReport,
    SparedPod,
    Victim,
)
from kschedctl.reports.layout.node_names import natural_key
from kschedctl.reports.model import rejection_code


def preemption_report(decision: Decision) -> PreemptionReport | None:
    """Convert the preemption result, or return None if preemption did not run."""
    preemption = decision.preemption
    if preemption is None:
        return None
    node_names = decision.cluster.nodes.names
    tried_rows = sorted({*preemption.candidates, *preemption.failed}, key=lambda row: natural_key(node_names[row]))
    return PreemptionReport(
        eligible=preemption.eligible,
        nominated=None if preemption.nominated is None else node_names[preemption.nominated],
        chosen=[node_names[row] for row in preemption.best_rows],
        candidates=[
            PreemptionCandidate(
                node=node_names[row],
                victims=_victim_reports(candidate, decision),
                pdb_violations=candidate.num_pdb_violations,
                lost_by=preemption.eliminated_by.get(row),
            )
            for row in tried_rows
            if (candidate := preemption.candidates.get(row)) is not None
        ],
        failed=[
            PreemptionFailure(
                node=node_names[row],
                plugin=status.plugin,
                code=rejection_code(status.code),
                reasons=list(status.reasons),
            )
            for row in tried_rows
            if (status := preemption.failed.get(row)) is not None
        ],
        message=preemption.message,
        spared=list(islice(_pdb_protected_pods(preemption, decision), 2)),
    )


def _victim_reports(candidate: Candidate, decision: Decision) -> list[Victim]:
    victim_records = [decision.cluster.pods.records[pod] for pod in candidate.victims]
    return [
        Victim(
            namespace=pod_record.namespace,
            name=pod_record.name,
            priority=pod_record.priority,
            breaks_budget=pod_record.id in candidate.violating_victims,
            unmanaged=pod_record.pod.metadata.controller is None,
            controller_kind=owner.kind if (owner := pod_record.pod.metadata.controller) else "",
        )
        for pod_record in victim_records
    ]


def _pdb_protected_pods(preemption: PreemptionResult, decision: Decision) -> Iterator[SparedPod]:
    """Yield PDB-protected pods that rank below a victim, starting on the nominated node."""
    from kschedctl.control_plane.scheduler.preemption.pdb_index import PdbIndex

    nominated = None if preemption.nominated is None else preemption.candidates.get(preemption.nominated)
    if nominated is None or not nominated.victims or nominated.num_pdb_violations:
        return
    cluster = decision.cluster
    pdb_index = PdbIndex.for_cluster(cluster)
    pods = cluster.pods
    highest_victim_priority = max(pods.records[pod].priority for pod in nominated.victims)
    pdb_violating_pods = [
        pod for candidate in preemption.candidates.values() for pod in sorted(candidate.violating_victims)
    ]
    for pod in (*cluster.usage.pods[nominated.row], *pdb_violating_pods):
        pod_record = pods.records[pod]
        node = cluster.nodes.names[pods.node[pod]]
        exhausted_pdbs = [
            position
            for position in pdb_index.matching_pdbs(pods.classes.group[pods.pod_class[pod]])
            if pdb_index.disruptions_allowed[position] <= 0
        ]
        if exhausted_pdbs and pod_record.priority < highest_victim_priority and pod not in nominated.victims:
            pdb = pdb_index.pdbs[exhausted_pdbs[0]].full_name
            yield SparedPod(pod=pod_record.full_name, node=node, priority=pod_record.priority, pdb=pdb)
