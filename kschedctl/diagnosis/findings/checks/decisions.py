"""Checks for decisions that kube-scheduler would not carry out as shown, or that rest on missing requests."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.node_search import num_feasible_nodes_to_find
from kschedctl.control_plane.scheduler.cycle.options import Sampling
from kschedctl.control_plane.scheduler.cycle.post_filter import SKIP_POST_FILTER
from kschedctl.control_plane.scheduler.framework.configuration import DefaultPreemptionArgs
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Prominence, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import CreatedPods, Disruptions, SinglePod
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import Stage

NO_REQUESTS = register(
    "no-requests",
    Stage.SCHEDULE,
    Weight.NOTE,
    "Pods fit, pile up on a node or get no new node because they request no cpu or memory.",
    "the pods of {} request no cpu or memory",
    asks_for_edit=True,
)
ALL_NODES_SCORED = register(
    "all-nodes-scored",
    Stage.SCHEDULE,
    Weight.NOTE,
    "kube-scheduler would score only a sample of the feasible nodes.",
    prominence=Prominence.BACKGROUND,
)
ALL_CANDIDATES_COMPARED = register(
    "all-candidates-compared",
    Stage.SCHEDULE,
    Weight.NOTE,
    "kube-scheduler would compare only a sample of the preemption candidates.",
    prominence=Prominence.BACKGROUND,
)
MADE_UP_NODE = register(
    "made-up-node",
    Stage.START,
    Weight.BLOCKER,
    "An extender returned a node that does not exist. A note if the pod is not bound to it.",
    "the selected node is not in the cluster",
    "Correct the extender, so that it returns only the nodes that it is given",
    excuse=Excuse.SHARED,
)
NODE_NAME_SET = register(
    "node-name-set",
    Stage.START,
    Weight.UNKNOWN,
    "The pod sets `spec.nodeName` and bypasses kube-scheduler.",
    "the kubelet decides",
    "Run kschedctl simulate on the same manifest, which applies the kubelet's checks",
    excuse=Excuse.SHARED,
)
PENDING_AHEAD = register(
    "pending-ahead",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A new pod fits only if it gets a node before pending pods that are ahead of it in the scheduling queue.",
    "pending pods are ahead of it",
    "Run kschedctl simulate on the same manifest, which schedules the pending pods first",
    can_change="yes",
    excuse=Excuse.SHARED,
)


@runs_on(SinglePod)
def sampling(single_pod: SinglePod) -> Iterator[Finding]:
    """Report that kube-scheduler would look at fewer nodes than this result did."""
    decision = single_pod.decision
    cluster = single_pod.cluster
    if decision is None or decision.framework is None or cluster.options.sampling is not Sampling.OFF:
        return
    profile = decision.framework.profile
    if single_pod.victims is None:
        percentage = profile.percentage_of_nodes_to_score
        if percentage is None:
            percentage = cluster.scheduler.percentage_of_nodes_to_score
        yield from scored_nodes(decision, percentage)
    elif decision.preemption:
        preemption_args = profile.args_by_type(DefaultPreemptionArgs)
        candidate_count = len(decision.preemption.candidates)
        potential_nodes = candidate_count + len(decision.preemption.failed)
        max_candidates = max(
            potential_nodes * preemption_args.min_candidate_nodes_percentage // 100,
            preemption_args.min_candidate_nodes_absolute,
        )
        if candidate_count > max_candidates:
            yield ALL_CANDIDATES_COMPARED.finding(
                f"kube-scheduler starts at a random node and stops after {max_candidates} candidates, so it may "
                f"choose another node; all {candidate_count} were compared here (--sampling off)"
            )


def scored_nodes(decision: Decision, percentage: int) -> Iterator[Finding]:
    """Yield a finding if kube-scheduler would stop earlier, given its percentageOfNodesToScore."""
    feasible_node_limit = num_feasible_nodes_to_find(decision.cluster.nodes.count, percentage)
    if decision.feasible is not None and len(decision.feasible) > feasible_node_limit:
        yield ALL_NODES_SCORED.finding(
            f"kube-scheduler stops at {feasible_node_limit} feasible nodes (percentageOfNodesToScore) and may not see "
            f"the best; this result scores all {len(decision.feasible)} (--sampling off)"
        )


@runs_on(SinglePod)
def made_up_nodes(single_pod: SinglePod) -> Iterator[Finding]:
    """Report each unknown node from an extender, which kube-scheduler treats as an empty node."""
    if (decision := single_pod.decision) is None:
        return
    for node, extender_url in decision.unknown_nodes.items():
        message = f"extender {extender_url} returned unknown node {node}"
        if node == decision.selected_node:
            evidence = "The scheduler treats that node as empty and binds the pod to it, so the pod cannot run."
            yield MADE_UP_NODE.finding(message, evidence=[evidence])
        else:
            yield MADE_UP_NODE.finding(f"{message}, which kube-scheduler treats as empty", weight=Weight.NOTE)


@runs_on(SinglePod)
def node_name(single_pod: SinglePod) -> Iterator[Finding]:
    """Report a new pod that bypasses kube-scheduler. A simulation asks the kubelet instead."""
    if isinstance(single_pod.pod, Pod) and (node := single_pod.pod.spec.node_name):
        yield NODE_NAME_SET.finding(
            f"spec.nodeName is set to {node}, so kube-scheduler never sees this pod",
            evidence=[f"The kubelet of {node} admits or rejects it."],
        )


@runs_on(SinglePod)
def pending_ahead(single_pod: SinglePod) -> Iterator[Finding]:
    """Report the pods that the scheduler has yet to try, if they would leave no node for a new pod."""
    decision = single_pod.decision
    session = single_pod.cluster.session
    if decision is None or not isinstance(single_pod.pod, Pod) or decision.outcome is not Outcome.SCHEDULED:
        return
    if decision.cluster is not session.cluster or single_pod.with_groups or single_pod.cluster.calls_extenders:
        return
    pod = decision.pod
    ahead = [
        other
        for other in session.pending()
        if other.priority >= pod.priority and other.full_name != pod.full_name
        if not (other.pod.status.conditions or other.pod.is_terminating)
    ]
    if ahead and (placed := _placed_at_the_cost_of(pod, ahead, session)):
        names = format_names([other.full_name for other in placed])
        yield PENDING_AHEAD.finding(
            f"the decision does not count {plural(len(placed), 'pending pod')} that the scheduler tries first",
            evidence=[f"With {names} scheduled, no node has room for this pod."],
        )


def _placed_at_the_cost_of(pod: PodRecord, ahead: Sequence[PodRecord], session: Session) -> list[PodRecord]:
    """Return those of the pods `ahead` that get a node, or nothing if `pod` still gets one afterward."""
    cluster = session.cluster
    decide = partial(session.scheduler.decide, cluster=cluster, post_filter=SKIP_POST_FILTER)
    placed = []
    undo_mark = cluster.mark()
    try:
        for other in sorted(ahead, key=lambda other: -other.priority):
            if (row := cluster.row_of(decide(other).selected_node or "")) is not None:
                cluster.assume(other.id, row)
                placed.append(other)
        return placed if placed and decide(pod).outcome is not Outcome.SCHEDULED else []
    finally:
        cluster.undo_to(undo_mark)


@runs_on(SinglePod)
def single_pod_without_requests(single_pod: SinglePod) -> Iterable[Finding]:
    """Note missing requests that matter on the pod's node, or on those of its running replicas."""
    decision = single_pod.decision
    if decision is None or any(decision.pod.pod_class.requests.values()):
        return ()
    cluster = decision.cluster
    owner = decision.pod.pod_class.controller
    replicas = [
        pod
        for pod in (cluster.pods.records if owner else ())
        if pod.namespace == decision.pod.namespace and _controller_name(pod) == _controller_name(decision.pod)
    ]
    placed = [(int(cluster.pods.node[pod.id]), pod) for pod in replicas]
    current_node = single_pod.pod.pod.node_name if isinstance(single_pod.pod, PodRecord) else ""
    if (row := cluster.row_of(current_node or decision.selected_node or "")) is not None:
        placed.append((row, single_pod.pod if isinstance(single_pod.pod, PodRecord) else decision.pod))
    return _without_requests(single_pod.cluster.session, placed)


def _controller_name(pod: PodRecord) -> str:
    owner = pod.pod_class.controller
    return owner.name if owner else ""


@runs_on(CreatedPods)
def created_pods_without_requests(created: CreatedPods) -> Iterable[Finding]:
    """Note missing requests that matter for the pods of a simulation."""
    return () if created.is_trial else bound_without_requests(created.session, created.pods)


@runs_on(Disruptions)
def checked_pods_without_requests(disruptions: Disruptions) -> Iterable[Finding]:
    """Note missing requests of the workloads whose risks are asked for."""
    if disruptions.restarted is None:
        return ()
    return bound_without_requests(disruptions.result.session, disruptions.displaced)


def bound_without_requests(session: Session, pods: Iterable[PodRecord]) -> Iterable[Finding]:
    """Note missing requests that matter for those of the pods that have a node."""
    rows = session.cluster.pods.node
    placed = [(int(rows[pod.id]), pod) for pod in pods if not any(pod.pod_class.requests.values())]
    return _without_requests(session, placed)


def _without_requests(session: Session, pods_with_rows: Sequence[tuple[int, PodRecord]]) -> Iterable[Finding]:
    if not (placed := [(row, pod) for row, pod in pods_with_rows if row >= 0]):
        return ()
    from kschedctl.diagnosis.findings.missing_requests import missing_request_findings  # most pods have requests

    return missing_request_findings(NO_REQUESTS, session, placed)
