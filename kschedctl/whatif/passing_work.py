"""Work that comes and goes: short Jobs, and the runs of CronJobs. It must fit, but keeps no capacity."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.objects.apps import CronJob, Job
from kschedctl.objects.meta import TopLevel
from kschedctl.simulation.pods.tracked_pod import FreedBy
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import pod_key
from kschedctl.sources.operators.embedded_template import embedded_template_path

MAX_SHORT_SECONDS: Final = 600


def is_short_job(obj: TopLevel | None) -> bool:
    """Return whether the Job controller ends a Job soon. A deadline in the pod template only ends one attempt."""
    if not isinstance(obj, Job) or embedded_template_path(obj) is not None:
        return False
    return obj.spec.active_deadline_seconds is not None and obj.spec.active_deadline_seconds <= MAX_SHORT_SECONDS


def short_jobs(objects: Iterable[TopLevel]) -> frozenset[WorkloadKey]:
    """Return the Jobs among some manifests that end soon."""
    return frozenset(map(workload_key, filter(is_short_job, objects)))


def without_next_runs(manifests: ManifestSet, cron_jobs: Collection[WorkloadKey]) -> ManifestSet:
    """Suspend some CronJobs, since applying one starts its next run."""

    def suspended(obj: TopLevel) -> TopLevel:
        if isinstance(obj, CronJob) and workload_key(obj) in cron_jobs:
            return replace(obj, spec=replace(obj.spec, suspend=True))
        return obj

    objects, restarted = (tuple(map(suspended, part)) for part in (manifests.objects, manifests.restarted))
    return replace(manifests, objects=objects, restarted=restarted)


def end_passing_work(keys: Collection[WorkloadKey], api_state: ApiState) -> None:
    """Finish the pods of some short Jobs and CronJobs in a settled cluster.

    A new Job stays if another new pod waits, which might as well have taken its place, or if it got its own node.
    """
    tasks = api_state.tracked_by_key
    has_rivals = any(
        task.pending or (task.blocked is not None and task.blocked.exceeds_quota)
        for task in tasks.values()
        if not (task.placed or task.was_pending)
    )
    new_nodes = {new_node.node.name for new_node in api_state.scale_up.nodes}
    for key in sorted(keys):
        has_deadline = is_short_job(api_state.ownership.workload(key))
        for pod in api_state.descendant_pods(key) if has_deadline or key.kind == "CronJob" else ():
            is_kept = pod_key(pod) in tasks and (has_rivals or pod.spec.node_name in new_nodes)
            is_bound = bool(pod.spec.node_name) and pod_key(pod) not in api_state.uncreated_pods
            # Without a deadline, a run that cannot start never ends.
            ends = is_bound and (has_deadline or api_state.is_available(pod))
            if ends and not (is_kept or pod.is_terminal or pod.is_terminating):
                api_state.freed_by[pod_key(pod)] = FreedBy.COMPLETION
                api_state.finish_pod(pod)
