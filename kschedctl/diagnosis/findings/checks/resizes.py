"""Check for results that leave out the preemptions of deferred resizes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import ClusterInput, CreatedPods
from kschedctl.diagnosis.findings.wording import listed
from kschedctl.simulation.stages import Stage

RESIZE_PREEMPTS = register(
    "resize-preempts",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A deferred resize will preempt pods, which the result does not include.",
    "a resize will preempt pods",
    "See which pods the resize preempts",
    excuse=Excuse.SHARED,
)


@runs_on(ClusterInput)
def evaluate_resizes(cluster: ClusterInput) -> Iterable[Finding]:
    """Evaluate the resizes now, before any new pod is added to the scheduler's cache."""
    cluster.cached(_preempting_pods)
    return ()


@runs_on(CreatedPods)
def ignored_resizes(created: CreatedPods) -> Iterator[Finding]:
    """Report the running pods whose deferred resize is about to preempt other pods."""
    if not created.with_resizes and (preempting_pod_names := created.cluster.cached(_preempting_pods)):
        yield RESIZE_PREEMPTS.finding(
            f"resizing {listed(preempting_pod_names)} will preempt pods, which this result does not include",
            next_step=f"Run kschedctl preempt {preempting_pod_names[0]} on this cluster to see which",
        )


def _preempting_pods(cluster: ClusterInput) -> list[str]:
    session = cluster.session
    cluster_state = cluster.session.cluster
    with cluster_state.fork():
        bound_pods = (pod for pod in session.deferred_resizes if cluster_state.pods.node[pod.id] >= 0)
        return [
            pod.full_name for pod in bound_pods if session.scheduler.decide(pod, cluster_state).nominated_by_preemption
        ]
