"""Explain a pending pod if the input has only a part of its cluster.

Without the Nodes, or without the pods of other namespaces, a simulation cannot repeat kube-scheduler's decision. The
message that kube-scheduler recorded on the pod is then the answer.
"""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.framework.recorded_message import (
    has_same_reasons,
    parse_message,
    recorded_scheduler_message,
)
from kschedctl.diagnosis.causes.base import Remark
from kschedctl.diagnosis.causes.recorded.rejection import recorded_rejection
from kschedctl.diagnosis.findings.checks.cluster_input import PODS_ON_UNKNOWN_NODES
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.diagnosis.blocked import blocked_cluster, with_blocked_pod
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.reports.cause.build import cause_report
from kschedctl.reports.explain.build import ReportHeader, recorded_explanation
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.summaries import with_caveats
from kschedctl.simulation.recorded.records import is_from_scheduler
from kschedctl.sources.snapshots.snapshot import NAMESPACE_ONLY


def explain_from_record(request: PodEvaluationRequest, simulated: Explanation) -> Explanation | None:
    """Return the report that follows from a pod's record, or None if the `simulated` report knows at least as much."""
    cluster = request.cluster
    pod = request.pod.pod.source if isinstance(request.pod, PodRecord) else None
    if (
        pod is None
        or pod.spec.node_name
        or simulated.evaluated_outcome not in ("Scheduled", "Unschedulable", "NoProfile")
    ):
        return None
    message = _current_message(cluster, pod)
    if message is None or _reproduces(simulated, message):
        return None
    cause = recorded_rejection(pod, message, cluster.records, has_all_pods=bool(simulated.cluster.taken_at))
    if cluster.input.lacks_nodes(cluster.session):
        gap = cluster.input.why_no_nodes
    else:
        gap = "the input lacks the pods of other namespaces"
    cause = cause.with_remarks(Remark("PartialInput", f"no fix can be tested, because {gap}"))
    blockers = simulated.cluster.blockers
    header = ReportHeader(simulated.scheduler, with_caveats(cluster.summary, *blockers))
    report = recorded_explanation(message, pod.spec.scheduler_name, header, simulated.pod)
    report = replace(report, cause=cause_report(cause), records=simulated.records)
    return with_blocked_pod(without_capacity_doubts(report), blocked_cluster(cluster), request.pod, cause)


def without_capacity_doubts(report: Explanation) -> Explanation:
    """Turn the doubts about unread nodes and namespaces into notes, for a result that depends on neither."""
    caveats = [
        replace(caveat, weight="note", summary="", next_step="", commands=[])
        if caveat.code in (NAMESPACE_ONLY, PODS_ON_UNKNOWN_NODES.id)
        else caveat
        for caveat in report.cluster.caveats
    ]
    return replace(report, cluster=replace(report.cluster, caveats=caveats))


def _current_message(cluster: Cluster, pod: Pod) -> str | None:
    """Return the scheduler's last message about a pod, unless the question is about another state of the cluster."""
    node_count = cluster.session.cluster.nodes.count
    is_changed = cluster.objects is not cluster.session.autoscaling.loaded.objects
    if is_changed or (cluster.autoscales and node_count):
        return None
    events = (event.message for event in cluster.records.events_of(pod) if is_from_scheduler(event, pod))
    message = recorded_scheduler_message(pod) or next(events, "")
    condition = cluster.records.condition(pod, "PodScheduled", "False")
    if not message and condition is not None and condition.reason == "Unschedulable":
        message = condition.reason  # a redacted snapshot has no messages
    has_new_nodes = node_count > parse_message(message).nodes
    return message if message and not has_new_nodes else None


def _reproduces(simulated: Explanation, message: str) -> bool:
    """Return whether the simulation rejects the pod for the recorded reasons, of which it then has the details."""
    if simulated.evaluated_outcome == "NoProfile":
        return simulated.cause is not None
    if simulated.simulated_answer() != "no" or simulated.event is None:
        return False
    # A dump may only seem partial. A snapshot is known to be, so its figures for free capacity are too high.
    if simulated.room and simulated.cluster.taken_at:
        return False
    return has_same_reasons(message, simulated.event.message)
