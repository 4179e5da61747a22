"""The remedy for pending pods that keep what admission gave them before a change."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.advice.remedy_parts import Failures, RemedyStep
from kschedctl.advice.risk import Risk
from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.pod import Pod
from kschedctl.whatif.changes.changes import Delete

_KINDS = ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet")
"""A Job is left out, because a deleted pod counts against its `backoffLimit`."""


def stale_pod_steps(failures: Failures) -> Iterator[tuple[RemedyStep, ...]]:
    """Delete the pending pods whose LimitRanges or RuntimeClass the question changes."""
    before, after = failures.session.admission.context, failures.results[0].session.admission.context

    def is_stale(pod: Pod) -> bool:
        name = pod.spec.runtime_class_name or ""
        old, new = ((each.limit_ranges.get(pod.namespace), each.runtime_classes.get(name)) for each in (before, after))
        return old != new

    stale = {
        pod.key: pod for pod in failures.pods if pod.was_pending and pod.workload.kind in _KINDS and is_stale(pod.pod)
    }
    if stale:
        workloads = format_names(sorted({str(pod.workload) for pod in stale.values()}))
        yield (
            RemedyStep(
                "move",
                f"Delete the {plural(len(stale), 'pending pod')} of {workloads} after the change, "
                "because admission applies it only to new pods",
                tuple(Delete(f"{namespace}/Pod/{name}") for namespace, name in stale),
                risk=Risk.SAFE,
            ),
        )
