"""Check what a fix does to the running pods that it evicts, scales down or preempts."""

from __future__ import annotations

from collections.abc import Collection

import numpy as np
from msgspec.structs import replace

from kschedctl.advice.fix import Verification
from kschedctl.advice.verifier import FixVerifier
from kschedctl.causes.steps.kinds import Risk
from kschedctl.objects.core import PodDisruptionBudget, PodDisruptionBudgetStatus
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.disruption_budgets import DisruptionBudgets, is_healthy
from kschedctl.simulation.replacement import running_pod

_MAX_MOVES = 2
_DO_NOT_EVICT_ANNOTATIONS = {
    ("karpenter.sh/do-not-disrupt", "true"),
    ("cluster-autoscaler.kubernetes.io/safe-to-evict", "false"),
}


def bound_pods(cluster: ClusterState, namespaces: Collection[str]) -> list[Pod]:
    """List the bound pods of some namespaces without visiting the others."""
    pod_table = cluster.pods
    node_names = cluster.nodes.names
    class_in_namespace = np.array(
        [pod_table.classes[i].namespace in namespaces for i in range(len(pod_table.classes))], bool
    )
    bound_pod_ids = np.flatnonzero(class_in_namespace[pod_table.pod_class] & (pod_table.node >= 0)).tolist()
    return [running_pod(pod_table.records[i].pod, node_names[pod_table.node[i]]) for i in bound_pod_ids]


def eviction_risk(verifier: FixVerifier, verification: Verification) -> Risk | None:
    """Rate the evictions of a fix. Return None if they violate a PDB or only swap one replica for another."""
    target_node_by_pod = dict.fromkeys(verification.victims) | {
        displacement.pod: displacement.target_node for displacement in verification.evicted_pods
    }
    if not target_node_by_pod:
        return Risk.SAFE
    cluster = verifier.session.cluster
    pods = bound_pods(cluster, {pod_full_name.partition("/")[0] for pod_full_name in target_node_by_pod})
    evicted_pods = [pod for pod in pods if pod.full_name in target_node_by_pod and not pod.is_terminating]
    api_state = ApiState([*cluster.objects, *pods])
    stranded_workloads = {
        api_state.workload_of(pod) for pod in evicted_pods if target_node_by_pod[pod.full_name] is None
    }
    if api_state.workload_of(verifier.pod) in stranded_workloads or _violates_pdb(api_state, evicted_pods):
        return None
    owners_still_serving = {
        pod.metadata.owner_references for pod in pods if pod.full_name not in target_node_by_pod and is_healthy(pod)
    }
    if (
        stranded_workloads
        or len(evicted_pods) > _MAX_MOVES
        or not all(
            _is_stateless(pod) and pod.metadata.owner_references in owners_still_serving for pod in evicted_pods
        )
    ):
        return Risk.DISRUPTIVE
    return Risk.TRADE_OFF if evicted_pods else Risk.SAFE


def _violates_pdb(api_state: ApiState, evicted_pods: list[Pod]) -> bool:
    """Check the reported statuses, and also recomputed ones, because a simulation may have outdated them."""
    if any(map(DisruptionBudgets(api_state).request_eviction, evicted_pods)):
        return True
    for pdb in api_state.all(PodDisruptionBudget):
        api_state.put(replace(pdb, status=PodDisruptionBudgetStatus()))
    return any(map(DisruptionBudgets(api_state).request_eviction, evicted_pods))


def _is_stateless(pod: Pod) -> bool:
    owner = pod.metadata.controller
    is_replicated = owner is not None and owner.kind in ("ReplicaSet", "ReplicationController")
    return (
        is_replicated
        and pod.namespace != "kube-system"
        and _DO_NOT_EVICT_ANNOTATIONS.isdisjoint(pod.metadata.annotations.items())
    )
