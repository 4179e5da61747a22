"""Build the preemption section of an `explain` report."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

from kschedctl.reports.explain.model import (
    PreemptionCandidate,
    PreemptionFailure,
    PreemptionReport,
    SparedPod,
    Victim,
)
from kschedctl.reports.explain.rejection_reasons import natural_key
from kschedctl.reports.model import rejection_code
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.scheduler.preemption.pdb_index import PdbIndex
from kschedctl.scheduler.preemption.result import Candidate, PreemptionResult


def preemption_report(decision: Decision) -> PreemptionReport | None:
    """Convert the preemption result, or return None if preemption did not run."""
    result = decision.preemption
    if result is None:
        return None
    names = decision.cluster.nodes.names
    tried_rows = sorted({*result.candidates, *result.failed}, key=lambda row: natural_key(names[row]))
    return PreemptionReport(
        eligible=result.eligible,
        nominated=None if result.nominated is None else names[result.nominated],
        chosen=[names[row] for row in result.best_rows],
        candidates=[
            PreemptionCandidate(
                node=names[row],
                victims=_victim_reports(candidate, decision),
                pdb_violations=candidate.num_pdb_violations,
                lost_by=result.eliminated_by.get(row),
            )
            for row in tried_rows
            if (candidate := result.candidates.get(row)) is not None
        ],
        failed=[
            PreemptionFailure(
                node=names[row],
                plugin=status.plugin,
                code=rejection_code(status.code),
                reasons=list(status.reasons),
            )
            for row in tried_rows
            if (status := result.failed.get(row)) is not None
        ],
        message=result.message,
        spared=list(islice(_pdb_protected_pods(result, decision), 2)),
    )


def _victim_reports(candidate: Candidate, decision: Decision) -> list[Victim]:
    records = [decision.cluster.pods.records[pod] for pod in candidate.victims]
    return [
        Victim(
            namespace=record.namespace,
            name=record.name,
            priority=record.priority,
            breaks_budget=record.id in candidate.violating_victims,
            unmanaged=record.pod.metadata.controller is None,
            controller_kind=owner.kind if (owner := record.pod.metadata.controller) else "",
        )
        for record in records
    ]


def _pdb_protected_pods(result: PreemptionResult, decision: Decision) -> Iterator[SparedPod]:
    """Yield PDB-protected pods that rank below a victim, starting on the nominated node."""
    chosen = None if result.nominated is None else result.candidates.get(result.nominated)
    if chosen is None or not chosen.victims or chosen.num_pdb_violations:
        return
    cluster = decision.cluster
    pdb_index, pods = PdbIndex.for_cluster(cluster), cluster.pods
    highest_victim_priority = max(pods.records[pod].priority for pod in chosen.victims)
    pdb_violating_pods = [
        pod for candidate in result.candidates.values() for pod in sorted(candidate.violating_victims)
    ]
    for pod in (*cluster.usage.pods[chosen.row], *pdb_violating_pods):
        record, node = pods.records[pod], cluster.nodes.names[pods.node[pod]]
        pdbs = [
            n
            for n in pdb_index.matching_pdbs(pods.classes.group[pods.pod_class[pod]])
            if pdb_index.disruptions_allowed[n] <= 0
        ]
        if pdbs and record.priority < highest_victim_priority and pod not in chosen.victims:
            pdb = pdb_index.pdbs[pdbs[0]].full_name
            yield SparedPod(pod=record.full_name, node=node, priority=record.priority, pdb=pdb)
