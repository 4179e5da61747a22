"""Report on a pod that is blocked by its own workload's previous revision."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from kschedctl.objects.apps import Deployment
from kschedctl.reports.explain.model import Predecessors
from kschedctl.reports.sentences import join_names
from kschedctl.workloads import replica_count

if TYPE_CHECKING:
    from kschedctl.advice.rollout_surge import OldPods


def rollout_notes(predecessors: Predecessors) -> Iterator[str]:
    """Yield the cause, and what the workload's update strategy does about it."""
    predecessor_noun, be_verb = ("predecessor", "is") if len(predecessors.pods) == 1 else ("predecessors", "are")
    yield (
        f"This {'new' if predecessors.max_surge == 0 else 'surge'} pod is blocked by its own {predecessor_noun}: "
        f"it fits on {predecessors.node} once {join_names(predecessors.pods, 2)} {be_verb} gone."
    )
    workload_title = f"{predecessors.kind} {predecessors.name}"
    if predecessors.terminating:
        yield f"The {predecessor_noun} {be_verb} already terminating, so waiting is enough."
    elif predecessors.max_unavailable:
        yield (
            f"{workload_title} may remove {predecessors.max_unavailable} of "
            f"{predecessors.replicas} replicas first, so this may be "
            "temporary. Check the whole rollout with kschedctl simulate."
        )
    elif predecessors.max_unavailable == 0:
        yield "maxUnavailable resolves to 0, so no ready old pod is removed."
    else:
        downtime_note = (
            " (causes downtime)"
            if predecessors.replicas is not None and predecessors.replicas <= len(predecessors.pods)
            else ""
        )
        yield (
            "To remove old pods first, set maxSurge: 0 and maxUnavailable: "
            f"{len(predecessors.pods)} on {workload_title}{downtime_note}."
        )


def predecessors_report(old_pods: OldPods) -> Predecessors:
    """Describe the blocking pods and their workload's update limits."""
    max_surge, max_unavailable = (
        _surge_limits(old_pods.workload) if isinstance(old_pods.workload, Deployment) else (None, None)
    )
    return Predecessors(
        kind=old_pods.key.kind,
        name=old_pods.key.name,
        pods=sorted(pod_record.name for pod_record in old_pods.pods),
        node=old_pods.node,
        terminating=all(pod_record.pod.is_terminating for pod_record in old_pods.pods),
        replicas=None if old_pods.workload is None else replica_count(old_pods.workload),
        max_surge=max_surge,
        max_unavailable=max_unavailable,
    )


def _surge_limits(deployment: Deployment) -> tuple[int, int]:
    from kschedctl.simulation.controllers.deployment import resolve_fenceposts

    replicas, strategy = replica_count(deployment) or 0, deployment.spec.strategy
    if strategy is not None and strategy.type == "Recreate":
        return 0, replicas
    return resolve_fenceposts(deployment, replicas)
