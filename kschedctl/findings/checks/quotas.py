"""Check for a single pod that a ResourceQuota would reject. A simulation does not create such pods."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.quota import (
    first_exceeded_entry,
    matches_scopes,
    missing_required_resources,
    total_usage,
    usage_outside_input,
)
from kschedctl.findings.finding import Finding, Weight
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import (
    SinglePod,
)
from kschedctl.objects.core import ResourceQuota
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.simulation.stages import Stage
from kschedctl.workloads import workload_key

QUOTA_EXCEEDED = register(
    "quota-exceeded",
    Stage.CREATE,
    Weight.BLOCKER,
    "A ResourceQuota would reject the pod.",
    "{} would reject the pod",
    "Raise the ResourceQuota to what is used plus what the blocked pods request, or change the pods' requests and "
    "limits to satisfy it (kubectl describe resourcequota -A shows its usage)",
)


@runs_on(SinglePod)
def quota_of_pod(single: SinglePod) -> Iterable[Finding]:
    """Check a pod that the scheduler evaluated."""
    return () if single.decision is None else exceeded_quotas([single.decision.pod], single.decision.cluster)


def exceeded_quotas(pods: Iterable[PodRecord], cluster: ClusterState) -> Iterator[Finding]:
    """Yield a finding for each quota that would reject those `pods` that do not exist yet."""
    by_namespace: dict[str, list[PodRecord]] = {}
    for record in pods:
        if not record.pod.metadata.creation_timestamp:
            by_namespace.setdefault(record.namespace, []).append(record)
    for (namespace, _), quota in cluster.objects.all(ResourceQuota).items():
        new_pods = by_namespace.get(namespace)
        if new_pods and (reason := _refusal(quota, new_pods, cluster)):
            yield QUOTA_EXCEEDED.finding(reason, [workload_key(quota)])


def _refusal(quota: ResourceQuota, new_pods: list[PodRecord], cluster: ClusterState) -> str:
    """Say why a quota rejects the pods, or return an empty string."""
    charged = [record.pod for record in new_pods if matches_scopes(quota, record.pod)]
    for pod in charged:
        for name, container in missing_required_resources(quota, pod.spec):
            return (
                f"ResourceQuota {quota.full_name} requires {name} on every container. The API server would "
                f"reject {pod.full_name} because container {container} does not set it"
            )
    new, node = {record.id for record in new_pods}, cluster.pods.node
    known: list[AdmittedPod] = []
    existing: list[AdmittedPod] = []
    for record in cluster.pods.records:
        if record.namespace == quota.namespace and record.id not in new:
            known.append(record.pod)
            if node[record.id] >= 0 or record.pod.metadata.creation_timestamp:
                existing.append(record.pod)
    unseen, used = usage_outside_input(quota, known), total_usage(quota, existing)
    short = first_exceeded_entry(
        quota, {name: used[name] + unseen[name] for name in used}, total_usage(quota, charged)
    )
    if short is None:
        return ""
    subject = (
        charged[0].full_name if len(charged) == 1 else f"{charged[0].full_name} and {len(charged) - 1} more"
    )
    allowed, in_use, wanted = short.formatted_amounts
    return (
        f"The API server would reject {subject} for exceeding ResourceQuota {quota.full_name} "
        f"({short.name}: {in_use} of {allowed} used, {wanted} requested)"
    )
