"""Rate what a fix does to the running pods that it evicts, scales down or preempts.

Evicting one of a Deployment's three replicas, which then restarts on another node, is a trade-off. Evicting a
StatefulSet's pod or a workload's last healthy pod is disruptive. An eviction that a PDB forbids is no fix at all.
"""

from __future__ import annotations

from collections.abc import Collection

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.diagnosis.advice.verifier import FixVerifier
from kschedctl.diagnosis.causes.resources.idle_accelerators import idles_accelerator
from kschedctl.diagnosis.causes.steps.candidate_fix import Verification
from kschedctl.diagnosis.causes.steps.kinds import Risk
from kschedctl.objects.core import PodDisruptionBudget, PodDisruptionBudgetStatus
from kschedctl.objects.pod import Pod
from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets, is_healthy
from kschedctl.simulation.pods.replacement import running_pod
from kschedctl.simulation.state.api_state import ApiState

_MAX_MOVES = 2
_DO_NOT_EVICT_ANNOTATIONS = {
    ("karpenter.sh/do-not-disrupt", "true"),
    ("cluster-autoscaler.kubernetes.io/safe-to-evict", "false"),
}


def bound_pods(cluster: ClusterState, namespaces: Collection[str]) -> list[Pod]:
    """Return the pods of some namespaces that have a node, as running pods."""
    pods = cluster.pods
    # All pods of a pod class share a namespace, and a large cluster has far fewer classes than pods.
    is_class_selected = np.array(
        [pods.classes[index].namespace in namespaces for index in range(len(pods.classes))], bool
    )
    is_pod_selected = is_class_selected[pods.pod_class] & (pods.node >= 0)
    return [
        running_pod(pods.records[pod_id].pod, cluster.nodes.names[pods.node[pod_id]])
        for pod_id in np.flatnonzero(is_pod_selected).tolist()
    ]


def eviction_risk(verifier: FixVerifier, verification: Verification) -> Risk | None:
    """Return the risk of the evictions and preemptions that the test of a fix has shown.

    Return None if the fix must not be suggested: it violates a PDB, or it schedules the blocked pod by leaving another
    replica of the same workload without a node.
    """
    # The test does not reschedule preempted pods, so they count as getting no node.
    next_node_by_pod: dict[str, str | None] = dict.fromkeys(verification.victims)
    for displacement in verification.evicted_pods:
        next_node_by_pod[displacement.pod] = displacement.target_node
    if not next_node_by_pod:
        return Risk.SAFE

    cluster = verifier.session.cluster
    namespaces = {full_name.partition("/")[0] for full_name in next_node_by_pod}
    pods = bound_pods(cluster, namespaces)
    evicted_pods = [pod for pod in pods if pod.full_name in next_node_by_pod and not pod.is_terminating]
    scratch_state = ApiState([*cluster.objects, *pods])
    stranded_pods = [pod for pod in evicted_pods if next_node_by_pod[pod.full_name] is None]
    stranded_workloads = {scratch_state.workload_of(pod) for pod in stranded_pods}
    if scratch_state.workload_of(verifier.pod) in stranded_workloads or _violates_pdb(scratch_state, evicted_pods):
        return None
    if stranded_pods or len(evicted_pods) > _MAX_MOVES:
        return Risk.DISRUPTIVE

    staying_pods = [pod for pod in pods if pod.full_name not in next_node_by_pod]
    owners_still_serving = {pod.metadata.owner_references for pod in staying_pods if is_healthy(pod)}
    for pod in evicted_pods:
        if _is_misplaced_job(pod, verifier.pod):
            continue
        if not _is_easy_to_move(pod) or pod.metadata.owner_references not in owners_still_serving:
            return Risk.DISRUPTIVE
    return Risk.TRADE_OFF if evicted_pods else Risk.SAFE


def _violates_pdb(scratch_state: ApiState, evicted_pods: list[Pod]) -> bool:
    """Return whether a PDB refuses one of the evictions, by its reported status or by a recomputed one.

    A simulation may have outdated the reported statuses. They are cleared in `scratch_state` to get them recomputed.
    """

    def is_any_eviction_refused() -> bool:
        budgets = DisruptionBudgets(scratch_state)
        refusals = (budgets.request_eviction(pod) for pod in evicted_pods)
        return any(refusals)

    if is_any_eviction_refused():
        return True
    for pdb in scratch_state.all(PodDisruptionBudget):
        scratch_state.put(replace(pdb, status=PodDisruptionBudgetStatus()))
    return is_any_eviction_refused()


def _is_misplaced_job(pod: Pod, pending: Pod) -> bool:
    """Return whether a Job's pod keeps accelerators idle. Its restart elsewhere may cost less than more of those."""
    owner = pod.metadata.controller
    may_be_evicted = _DO_NOT_EVICT_ANNOTATIONS.isdisjoint(pod.metadata.annotations.items())
    return owner is not None and owner.kind == "Job" and may_be_evicted and idles_accelerator(pod.spec, pending.spec)


def _is_easy_to_move(pod: Pod) -> bool:
    """Return whether a pod is an interchangeable replica outside kube-system that has not opted out of evictions."""
    owner = pod.metadata.controller
    is_replicated = owner is not None and owner.kind in ("ReplicaSet", "ReplicationController")
    return (
        is_replicated
        and pod.namespace != "kube-system"
        and _DO_NOT_EVICT_ANNOTATIONS.isdisjoint(pod.metadata.annotations.items())
    )
