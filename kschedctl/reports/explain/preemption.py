"""Build the preemption section of an `explain` report."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

from kschedctl.preemption.budget_index import BudgetIndex
from kschedctl.preemption.result import Candidate, PreemptionResult
from kschedctl.reports.explain.model import (
    PreemptionCandidate,
    PreemptionFailure,
    PreemptionReport,
    SparedPod,
    Victim,
)
from kschedctl.reports.explain.reasons import natural_key
from kschedctl.reports.model import rejection_code
from kschedctl.scheduling.decision import Decision


def preemption_report(decision: Decision) -> PreemptionReport | None:
    """Convert the preemption result, or return None if preemption did not run."""
    found = decision.preemption
    if found is None:
        return None
    names = decision.cluster.nodes.names
    tried = sorted({*found.candidates, *found.failed}, key=lambda row: natural_key(names[row]))
    return PreemptionReport(
        eligible=found.eligible,
        nominated=None if found.nominated is None else names[found.nominated],
        chosen=[names[row] for row in found.chosen],
        candidates=[
            PreemptionCandidate(
                node=names[row],
                victims=_victims(candidate, decision),
                pdb_violations=candidate.violations,
                lost_by=found.criteria.get(row),
            )
            for row in tried
            if (candidate := found.candidates.get(row)) is not None
        ],
        failed=[
            PreemptionFailure(
                node=names[row],
                plugin=status.plugin,
                code=rejection_code(status.code),
                reasons=list(status.reasons),
            )
            for row in tried
            if (status := found.failed.get(row)) is not None
        ],
        message=found.message,
        spared=list(islice(_spared(found, decision), 2)),
    )


def _victims(candidate: Candidate, decision: Decision) -> list[Victim]:
    records = [decision.cluster.pods.records[pod] for pod in candidate.victims]
    return [
        Victim(
            namespace=record.namespace,
            name=record.name,
            priority=record.priority,
            breaks_budget=record.id in candidate.breaking,
            unmanaged=record.pod.metadata.controller is None,
            controller_kind=owner.kind if (owner := record.pod.metadata.controller) else "",
        )
        for record in records
    ]


def _spared(result: PreemptionResult, decision: Decision) -> Iterator[SparedPod]:
    """Yield PDB-protected pods that rank below a victim, starting on the nominated node."""
    chosen = None if result.nominated is None else result.candidates.get(result.nominated)
    if chosen is None or not chosen.victims or chosen.violations:
        return
    cluster = decision.cluster
    index, pods = BudgetIndex.of(cluster), cluster.pods
    highest = max(pods.records[pod].priority for pod in chosen.victims)
    elsewhere = [pod for candidate in result.candidates.values() for pod in sorted(candidate.breaking)]
    for pod in (*cluster.usage.pods[chosen.row], *elsewhere):
        record, node = pods.records[pod], cluster.nodes.names[pods.node[pod]]
        pdbs = [n for n in index.covering(pods.classes.group[pods.pod_class[pod]]) if index.allowed[n] <= 0]
        if pdbs and record.priority < highest and pod not in chosen.victims:
            pdb = index.budgets[pdbs[0]].full_name
            yield SparedPod(pod=record.full_name, node=node, priority=record.priority, pdb=pdb)
