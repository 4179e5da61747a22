"""What a gate counts in a pool's figures, and `capacity` does not."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from typing import Annotated

from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.whatif.changes.pool_names import pool_rows
from kschedctl.whatif.simulate import SimulationResult


class PoolCounting(ReportObject, frozen=True):
    """Why a pool's figures differ from those of `capacity`, apart from the change."""

    cron_jobs: Annotated[list[str], doc("The applied CronJobs whose simulated run has pods in the pool.")]
    run_requests: Annotated[dict[str, int], doc("What those pods request, in the units of the pool's figures.")]
    is_split: Annotated[bool, doc("Whether `capacity` has several rows for it, as for nodes with other taints.")]


def pool_counting(result: SimulationResult, nodes: Collection[str]) -> PoolCounting:
    """Describe the figures of some nodes at the end of a simulation."""
    cluster = result.session.cluster
    rows = {cluster.nodes.row_of[name] for name in nodes}
    cron_jobs = set[str]()
    requests = Counter[str]()
    for task in result.tasks:
        is_run = task.origin is PodOrigin.NEW and task.workload.kind == "CronJob"
        if is_run and task.record and cluster.pods.node[task.record.id] in rows:
            cron_jobs.add(task.workload.full_name)
            amounts = cluster.pods.classes.requests[task.record.pod_class.index].tolist()
            requests.update(dict(zip(cluster.resources.names, amounts, strict=True)))
    return PoolCounting(sorted(cron_jobs), dict(+requests), is_split=len(pool_rows(cluster, rows)) > 1)
