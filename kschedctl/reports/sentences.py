"""Phrases shared by several kinds of report."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from shlex import quote
from types import MappingProxyType
from typing import Final, Protocol

from kschedctl.objects.phrases import plural
from kschedctl.reports.again import ask_again
from kschedctl.reports.explain.model import OutcomeName
from kschedctl.reports.model import ClusterSummary, PodSummary, WorkloadSummary

_MOST_NAMES: Final = 4
_UNITS: Final = ((86_400, "d"), (3_600, "h"), (60, "min"), (1, "s"))

UNTRIED: Final[Mapping[OutcomeName, tuple[str, str]]] = MappingProxyType(
    {
        "Gated": (
            "is gated: kube-scheduler will not schedule it yet",
            "are gated: kube-scheduler will not schedule them yet",
        ),
        "Invalid": ("would be rejected by the API server",) * 2,
        "NotCreated": ("cannot be created",) * 2,
        "NoProfile": (
            "cannot be evaluated: it uses another scheduler",
            "cannot be evaluated: they use another scheduler",
        ),
        "Terminating": (
            "is being deleted and will not be scheduled",
            "are being deleted and will not be scheduled",
        ),
        "Error": ("cannot be evaluated: a plugin failed",) * 2,
    }
)
"""Singular and plural verdicts for pods whose scheduling cycle did not complete."""


WANTING: Final = "objects that it depends on could not be read"
"""The short reason why a pod cannot be evaluated."""


class Snapshotted(Protocol):
    """A report on a cluster."""

    @property
    def cluster(self) -> ClusterSummary:
        """The cluster."""


def subject(pod: PodSummary) -> str:
    """Name the report's subject: `shop/web-1 and 41 equivalent pods`, `A pod of Deployment shop/api`."""
    found = pod.workload
    if found is None:
        equal = f" and {plural(len(pod.equal_pods), 'equivalent pod')}" if pod.equal_pods else ""
        return pod.full_name + equal
    if found.from_cluster and found.kind in (
        "Deployment",
        "ReplicaSet",
        "ReplicationController",
        "StatefulSet",
    ):
        return f"An additional replica of {found.kind} {found.namespace}/{found.name}"
    name = f"A pod of {found.kind} {found.namespace}/{found.name}"
    if found.pods is None:
        return name
    return f"{name} ({f'{found.pods} in parallel' if found.kind == 'Job' else plural(found.pods, 'replica')})"


def pod_notes(
    pod: PodSummary, cluster: ClusterSummary, *, complete: bool = False, in_group: bool = False
) -> list[tuple[str, str]]:
    """Return labeled notes on equivalent pods, other replicas and the pod's current node."""
    rows = []
    if pod.equal_pods:
        equal = listed(pod.equal_pods, len(pod.equal_pods) if complete else _MOST_NAMES)
        rows.append(("same for", f"{equal} (each evaluated alone)"))
    if (
        pod.workload is not None
        and not in_group
        and (told := _others(pod, pod.workload, cluster)) is not None
    ):
        rows.append(("note", told))
    if pod.running_on:
        rows.append(("note", f"Already bound to {pod.running_on}; evaluated as if it were recreated"))
    return rows


def _others(pod: PodSummary, workload: WorkloadSummary, cluster: ClusterSummary) -> str | None:
    """Suggest the command that evaluates a workload's other replicas, if it has any."""
    if workload.kind == "DaemonSet":
        return (
            "Each eligible node was checked. This is the first pod that does not fit, or else the first pod."
        )
    if workload.from_cluster:
        command = f"capacity {workload.kind.lower()}/{workload.name} -n {workload.namespace}"
        return f"One additional replica was evaluated. To see how many fit: {ask_again(command, cluster)}"
    if workload.pods is not None and workload.pods <= 1:
        return None
    file = quote(pod.source.file) if pod.source and pod.source.file else "FILE"
    return f"Only one replica was evaluated. To schedule all of them: {ask_again(f'simulate -f {file}', cluster)}"


def tally(placed: int, pods: int) -> str:
    """Summarize how many pods are schedulable."""
    return f"{placed} of {plural(pods, 'pod')} can be scheduled individually"


def taken(report: Snapshotted, now: datetime | None) -> str:
    """Format the snapshot's age, such as `taken 4 min ago`. Empty if unknown."""
    at = report.cluster.taken_at
    if at is None:
        return ""
    if now is None:
        return f"taken {at}"
    seconds = max(0, int((now - datetime.fromisoformat(at)).total_seconds()))
    return f"taken {duration(seconds)} ago"


def duration(seconds: int) -> str:
    """Format a duration in its largest unit: `9 d`, `3 h`."""
    for size, unit in _UNITS:
        if seconds >= size:
            return f"{seconds // size} {unit}"
    return "0 s"


def listed(names: Sequence[str], most: int = _MOST_NAMES, counted: int = 0) -> str:
    """Join up to `most` names and count the rest: `n1, n2, n3 and 12 more`.

    `counted` adds items that have no name.
    """
    if len(names) <= most and not counted:
        shown = list(names)
    else:
        shown = [*names[: most - 1], f"{len(names) - min(most - 1, len(names)) + counted:,} more"]
    return shown[0] if len(shown) == 1 else f"{', '.join(shown[:-1])} and {shown[-1]}"
