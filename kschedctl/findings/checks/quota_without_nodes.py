"""Check rollouts against their quotas if the input has no Nodes.

No new pod starts then, so the simulation stops at a rollout's first step. But on any nodes, its last pod can be
created only if the quota holds all new pods at once.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.quota import total_usage
from kschedctl.admission.refused_fields import quota_settings
from kschedctl.findings.checks.quotas import QUOTA_EXCEEDED
from kschedctl.findings.finding import Finding
from kschedctl.findings.registry import runs_on
from kschedctl.findings.subjects import SettledCluster
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.pod import Pod
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.objects.template_digest import ROLLOUT_KINDS
from kschedctl.objects.units import format_quantity
from kschedctl.simulation.quota import multiply
from kschedctl.workloads import Workload, WorkloadKey, replica_count, workload_key
from kschedctl.workloads.deployment import is_rolling_update, resolve_fenceposts
from kschedctl.workloads.readiness import is_ready
from kschedctl.workloads.stateful_set_update import update_partition

if TYPE_CHECKING:
    from kschedctl.whatif.simulate import SimulationResult


@runs_on(SettledCluster)
def rollouts_beyond_quota(settled: SettledCluster) -> Iterator[Finding]:
    """Report the rollouts that wait for Nodes, and that a quota would stop later."""
    result = settled.result
    if not (result.stuck_rollouts and settled.cluster.lacks_nodes(result.session)):
        return
    steps = result.api_state.release_steps
    if any(step.pruned or any(isinstance(obj, ROLLOUT_KINDS) for obj in step.objects) for step in steps):
        return  # the rest of the release may free quota
    stalled = {rollout.workload for rollout in result.stuck_rollouts}
    new_pods = {
        task.workload: task.record.pod
        for task in result.unscheduled
        if task.workload in stalled and task.name in settled.unevaluated and task.record and not task.was_pending
        if _replaces_all_pods(result.api_state.ownership.workload(task.workload))
    }
    for namespace in sorted({key.namespace for key in new_pods}):
        own_pods = {key: pod for key, pod in new_pods.items() if key.namespace == namespace}
        passing_pods = _passing_pods(result, namespace, stalled)
        for quota in result.session.quotas.quotas_in(namespace):
            if finding := _exceeded_quota(result, quota, own_pods, passing_pods):
                yield finding


def _replaces_all_pods(workload: Workload | None) -> bool:
    return isinstance(workload, Deployment) or (isinstance(workload, StatefulSet) and not update_partition(workload))


def _passing_pods(result: SimulationResult, namespace: str, stalled: set[WorkloadKey]) -> list[AdmittedPod]:
    """Return the pods that may be gone by the end of the rollouts."""
    api_state = result.api_state

    def may_end(pod: Pod) -> bool:
        may_finish = pod.spec.restart_policy in ("Never", "OnFailure")
        return may_finish or pod.is_terminating or api_state.workload_of(pod) in stalled

    pods = (pod for pod in api_state.all(Pod) if pod.namespace == namespace and not pod.is_terminal and may_end(pod))
    return list(map(result.session.admission.admit_existing, pods))


def _exceeded_quota(
    result: SimulationResult,
    quota: ResourceQuota,
    new_pods: Mapping[WorkloadKey, AdmittedPod],
    passing_pods: Sequence[AdmittedPod],
) -> Finding | None:
    """Report a quota that is exceeded whichever of its namespace's rollouts finishes last."""
    workloads = {key: workload for key in new_pods if (workload := result.api_state.ownership.workload(key))}
    counts = {key: replica_count(workload) or 0 for key, workload in workloads.items()}
    usage_per_pod = {key: total_usage(quota, [new_pods[key]]) for key in workloads}
    freed = total_usage(quota, passing_pods)
    for name, used in result.session.quotas.used(quota).items():
        keys = [key for key in workloads if counts[key] and usage_per_pod[key][name] > ZERO]
        if not keys:
            continue
        overlap = min(_last_old_usage(result, workloads[key], quota, name) for key in keys)
        needed = sum((multiply(usage_per_pod[key][name], counts[key]) for key in keys), used - freed[name] + overlap)
        hard_limit = parse_quantity(quota.spec.hard[name])
        if needed > max(hard_limit, used):
            pods = plural(sum(counts[key] for key in keys), "new pod") + " and the last old one" * (overlap > ZERO)
            amount = f"{name}: {format_quantity(name, str(needed))}"
            names = format_names([key.full_name for key in keys])
            return QUOTA_EXCEEDED.finding(
                f"ResourceQuota {quota.full_name} would stop the rollout of {names} partway",
                [workload_key(quota)],
                blocks=keys,
                evidence=[
                    f"With {pods}, the namespace needs {amount}, but the quota allows "
                    f"{format_quantity(name, str(hard_limit))}."
                ],
                next_step=f"Raise ResourceQuota {quota.full_name} to at least {amount}, or lower the requests",
                settings=quota_settings(quota, [name], new_pods[keys[0]].spec),
            )
    return None


def _last_old_usage(result: SimulationResult, workload: Workload, quota: ResourceQuota, name: str) -> Quantity:
    """Return the least that old pods use when the last new pod is created. With maxUnavailable: 0, one still runs."""
    if not (isinstance(workload, Deployment) and is_rolling_update(workload)):
        return ZERO
    replicas = replica_count(workload) or 0
    _, max_unavailable = resolve_fenceposts(workload, replicas)
    old_pods = [pod for pod in result.api_state.pods_of(workload) if pod.spec.node_name and not pod.is_terminating]
    if max_unavailable or len(old_pods) < replicas or not all(map(is_ready, old_pods)):
        return ZERO
    return min(total_usage(quota, [result.session.admission.admit_existing(pod)])[name] for pod in old_pods)
