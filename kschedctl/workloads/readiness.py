"""Pod availability, as workload controllers evaluate it."""

from __future__ import annotations

from kschedctl.objects.pod import Pod


def is_ready(pod: Pod) -> bool:
    """Return whether a pod is running, ready and not terminating.

    A missing phase or Ready condition counts as ready, because hand-written manifests rarely have a status.
    """
    if pod.is_terminating or pod.status.phase not in ("", "Running"):
        return False
    return all(condition.status == "True" for condition in pod.status.conditions if condition.type == "Ready")
