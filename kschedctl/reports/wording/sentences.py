"""Phrases shared by several kinds of report."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final, Protocol

from kschedctl.objects.text.phrases import count_of_total, plural, readable_count
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.layout.document import TextLines
from kschedctl.reports.model import ClusterSummary, PodSummary
from kschedctl.reports.wording.follow_up import follow_up_command, object_words

_MAX_NAMES: Final = 4
_DURATION_UNITS: Final = ((86_400, "d"), (3_600, "h"), (60, "min"), (1, "s"))


_MAX_CLOCK_SKEW: Final = 300
UNREADABLE_DEPENDENCIES_TEXT: Final = "objects that it depends on could not be read"
"""The short reason why a pod cannot be evaluated."""


class ClusterReport(Protocol):
    """A report on a cluster."""

    @property
    def cluster(self) -> ClusterSummary:
        """The cluster."""


def subject_text(pod: PodSummary) -> str:
    """Name the report's subject: `shop/web-1 and 41 equivalent pods`, `A pod of Deployment shop/api`."""
    workload = pod.workload
    if workload is None:
        equivalent_text = f" and {plural(len(pod.equal_pods), 'equivalent pod')}" if pod.equal_pods else ""
        return pod.full_name + equivalent_text
    if workload.from_cluster and workload.kind in ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet"):
        return f"An additional replica of {workload.kind} {workload.namespace}/{workload.name}"
    pod_description = f"A pod of {workload.kind} {workload.namespace}/{workload.name}"
    pod_description += f", role {workload.role}" if workload.role else ""
    if workload.pods is None:
        return pod_description
    count_text = f"{workload.pods} in parallel" if workload.kind == "Job" else plural(workload.pods, "replica")
    return f"{pod_description} ({count_text})"


def equivalent_pod_rows(
    pod: PodSummary, *, show_all: bool = False, fit_together: bool = False
) -> list[tuple[str, str]]:
    """Name the pods that share a report."""
    if not pod.equal_pods:
        return []
    names = join_names(pod.equal_pods, len(pod.equal_pods) if show_all else _MAX_NAMES)
    return [("same for", names if fit_together else f"{names} (each evaluated alone)")]


def never_preempts_text(cause: RootCause | None) -> str:
    """Say that the pod has preemptionPolicy: Never. Empty if its cause says so already."""
    is_stated = cause is not None and cause.has_fact("PreemptionDisabled")
    return "" if is_stated else "It evicts no other pod, because it has preemptionPolicy: Never"


def pod_notes(pod: PodSummary, *, show_all: bool = False, in_group: bool = False) -> list[tuple[str, str]]:
    """Return labeled notes on equivalent pods, other replicas and the pod's current node."""
    note_rows = equivalent_pod_rows(pod, show_all=show_all)
    if pod.workload is not None and pod.workload.kind == "DaemonSet" and not in_group:
        hint = "Each eligible node was checked. This is the first pod that does not fit, or else the first pod."
        note_rows.append(("note", hint))
    if pod.running_on:
        note_rows.append(("note", f"Already bound to {pod.running_on}; evaluated as if it were recreated"))
    return note_rows


def other_replicas_blocks(pod: PodSummary, cluster: ClusterSummary) -> Iterator[TextLines]:
    """Suggest the command that evaluates a workload's other replicas, if it has any."""
    workload = pod.workload
    if workload is None or workload.kind == "DaemonSet":
        return
    if workload.from_cluster:
        subject = object_words(workload.kind, workload.namespace, workload.name, cluster)
        heading = "One additional replica was evaluated. To see how many fit:"
        yield TextLines([follow_up_command(["capacity", *subject], cluster)], heading=heading, no_wrap=True)
    elif workload.pods is None or workload.pods > 1:
        heading = "Only one replica was evaluated. To schedule all of them:"
        yield TextLines([all_replicas_command(pod, cluster)], heading=heading, no_wrap=True)


def all_replicas_command(pod: PodSummary, cluster: ClusterSummary) -> str:
    """Return the command that schedules every pod of the manifest that a pod comes from."""
    manifest_file = pod.source.file if pod.source and pod.source.file else "FILE"
    return follow_up_command(["simulate"], cluster, manifests=[manifest_file])


def simulate_command(pods: Sequence[PodSummary], cluster: ClusterSummary) -> str:
    """Return the command that simulates the manifests of some pods."""
    files = {pod.source.file: None for pod in pods if pod.source and pod.source.file != ", ".join(cluster.source)}
    return follow_up_command(["simulate"], cluster, manifests=list(filter(None, files)))


def together_block(
    pods: Sequence[PodSummary], cluster: ClusterSummary, *, has_groups: bool = False, has_replicas: bool = False
) -> TextLines:
    """Say how to schedule pods together that were evaluated alone."""
    command = simulate_command(pods, cluster)
    unit = "workload" if has_replicas else "pod or pod group" if has_groups else "pod"
    return TextLines([command], heading=f"Each {unit} was evaluated alone. To schedule them together:", no_wrap=True)


def schedulable_count_text(schedulable_count: int, pod_count: int) -> str:
    """Summarize how many pods are schedulable."""
    return f"{count_of_total(schedulable_count, pod_count, 'pod')} can be scheduled individually"


def snapshot_age_text(report: ClusterReport, now: datetime | None) -> str:
    """Format the snapshot's age, such as `taken 4 min ago`. Empty if unknown."""
    taken_at = report.cluster.taken_at
    if taken_at is None:
        return ""
    if now is None or (age := int((now - datetime.fromisoformat(taken_at)).total_seconds())) < -_MAX_CLOCK_SKEW:
        return f"taken {taken_at}"
    return f"taken {format_duration(max(0, age))} ago"


def format_duration(seconds: int) -> str:
    """Format a duration in its largest unit: `9 d`, `3 h`."""
    for unit_seconds, unit in _DURATION_UNITS:
        if seconds >= unit_seconds:
            return f"{seconds // unit_seconds} {unit}"
    return "0 s"


def join_names(names: Sequence[str], max_names: int = _MAX_NAMES, unnamed_count: int = 0) -> str:
    """Join up to `max_names` names and count the rest: `n1, n2, n3 and 12 more`.

    `unnamed_count` adds items that have no name.
    """
    count = readable_count(names, max_names)
    if len(names) <= count and not unnamed_count:
        shown_names = list(names)
    else:
        count = min(count, max_names - 1, len(names))
        shown_names = [*names[:count], f"{len(names) - count + unnamed_count:,} more"]
    return shown_names[0] if len(shown_names) == 1 else f"{', '.join(shown_names[:-1])} and {shown_names[-1]}"
