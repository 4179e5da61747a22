"""Find the pods that are pending only until their own rollout has gone further. They are no failure.

For example, a surge pod on a full cluster waits for an old pod that the Deployment deletes in its next step.
"""

from __future__ import annotations

from collections.abc import Iterable

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.template_digest import ROLLOUT_KINDS
from kschedctl.objects.wording import Wording
from kschedctl.operations.cluster import Cluster
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.simulation.records import SILENT_GRACE, Records
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.whatif.missing_pods import Shortfall
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.readiness import revision_of


def progressing_rollouts(cluster: Cluster, pending: Iterable[PodRecord]) -> list[Shortfall]:
    """Return the pending pods of each workload whose rollout ends by itself in a simulation."""
    records = cluster.records
    by_workload = group_pairs((records.store.workload_of(pod.pod.source), pod) for pod in pending if pod.pod.source)
    keys = [key for key, pods in by_workload.items() if _is_moving(key, records) and _lacks_node(pods[0], cluster)]
    if not keys:
        return []
    from kschedctl.whatif.stalled_rollouts import rollouts_that_end  # most reports need no simulation

    return [_shortfall(key, by_workload[key]) for key in sorted(rollouts_that_end(cluster.session, keys))]


def _is_moving(key: WorkloadKey, records: Records) -> bool:
    """Return whether a workload has pods of several revisions, and the input does not show that it has stopped."""
    workload = records.store.ownership.workload(key)
    if not isinstance(workload, ROLLOUT_KINDS) or records.condition(workload, "Progressing", "False"):
        return False
    pods = records.store.pods_of(workload)
    times = [pod.metadata.deletion_timestamp or pod.metadata.creation_timestamp for pod in pods]
    return len(set(map(revision_of, pods))) > 1 and not records.is_older(SILENT_GRACE, *times)


def _lacks_node(pod: PodRecord, cluster: Cluster) -> bool:
    """A pod that fits now waits for something else than its rollout, which its own report shows."""
    with cluster.session.deciding(pod) as decision:
        return decision.outcome is Outcome.UNSCHEDULABLE and not decision.nominated_by_preemption


def _shortfall(key: WorkloadKey, pod_records: list[PodRecord]) -> Shortfall:
    pods = tuple(record.pod.source for record in pod_records if record.pod.source)
    wording = Wording(
        f"The rollout of {key.full_name} is in progress, and all its new pods will fit",
        (f"Pod {pods[0].name} is pending only until the rollout has removed more old pods.",),
    )
    reason = BlockReason(Stage.SCHEDULE, BlockCode.ROLLOUT_IN_PROGRESS, key, wording.reason, wording=wording)
    return Shortfall(key, reason, len(pods), pods, is_certain=False, is_transient=True)
