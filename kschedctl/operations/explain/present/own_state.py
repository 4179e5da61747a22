"""Put the state of a named pod or workload in front of what the scheduler would do with a new pod."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.control_plane.workloads.controllers import is_static_pod
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.diagnosis.findings.checks.waits import waiting_finding
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.reports.blocked_by import blocked_by, workload_of_pod
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.present_model import OwnState
from kschedctl.reports.explain.shortfalls import record_report
from kschedctl.reports.summaries import caveat_of, with_caveats
from kschedctl.simulation.recorded.slow_starts import slow_pod_wording
from kschedctl.simulation.recorded.young_symptoms import are_recovering
from kschedctl.whatif.missing_pods import Shortfall


def with_pod_state(report: Explanation, cluster: Cluster, pod: Pod, shortfall: Shortfall | None) -> Explanation:
    """Add the state of a pod of the cluster. `shortfall` is why it does not run, and makes the verdict no."""
    state = _pod_state(pod, is_stuck=shortfall is not None)
    if state is None:
        return report
    if shortfall is None:
        if slow := slow_pod_wording(cluster.records, pod):
            finding = waiting_finding(key_of(pod), slow, is_recovering=are_recovering(cluster.records, [pod]))
            caveat = caveat_of(finding, cluster.allowed_caveats)
            report = replace(report, cluster=with_caveats(report.cluster, caveat))
        return replace(report, state=state)
    from kschedctl.diagnosis.causes.stages.registry import cause_of_reason  # only a failure needs these
    from kschedctl.operations.shared.diagnosis import blocked

    # kube-scheduler skips a terminating pod, which says nothing about a new one.
    if_recreated = [] if report.evaluated_outcome == "Terminating" else report.blocked_workloads
    state = replace(state, name="failed" if pod.is_terminal else "stuck", blocked_by=blocked_by(shortfall.reason))
    report = replace(report, state=state, records=[record_report(shortfall.record)] if shortfall.record else [])
    entry = cause_of_reason(shortfall.reason, shortfall.workload).entry(1, pod)
    # The findings about a recreated pod are no cause of this one's state.
    own = blocked.with_blocked(replace(report, cluster=cluster.summary), blocked.blocked_cluster(cluster), [entry])
    return replace(report, blocked_workloads=[*own.blocked_workloads, *if_recreated])


def _pod_state(pod: Pod, *, is_stuck: bool) -> OwnState | None:
    name = pod.full_name
    place = f" on {pod.spec.node_name}" if pod.spec.node_name else ""
    if pod.status.phase == "Succeeded":
        return OwnState(name="completed", text=f"{name} has completed{place}")
    if pod.is_terminal:
        return OwnState(name="failed", text=f"{name} has failed{place}")
    if is_stuck:
        return OwnState(name="stuck", text=f"{name} is unavailable")
    if pod.is_terminating:
        return OwnState(name="terminating", text=f"{name} is terminating{place}")
    if not is_ready(pod):
        return OwnState(name="unready", text=f"{name} is not ready{place}")
    if is_static_pod(pod):
        text = f"{name} runs{place} as a static pod, which kube-scheduler does not place"
        return OwnState(name="static", text=text)
    return None


def with_job_state(report: Explanation, cluster: Cluster) -> Explanation:
    """Add that the named Job has completed, if it has."""
    key = workload_of_pod(report.pod)
    job = cluster.records.store.ownership.workload(key)
    if job is None or cluster.records.condition(job, "Complete") is None:
        return report
    return replace(report, state=OwnState(name="completed", text=f"{key.in_words} has completed"))
