"""Compare the simulated reasons for pending pods with those that the cluster recorded."""

from __future__ import annotations

from collections.abc import Mapping

from kschedctl.objects.pod import Pod
from kschedctl.reports.snapshot.info import SelfCheck
from kschedctl.scheduler.framework.recorded_message import has_same_reasons, recorded_scheduler_message
from kschedctl.sources.load import LoadedObjects


def recorded_messages(loaded: LoadedObjects) -> dict[str, str]:
    """Map each pending pod's `namespace/name` to the message that kube-scheduler recorded, if any."""
    pending = (obj for obj in loaded.objects if isinstance(obj, Pod) and not obj.spec.node_name)
    return {
        p.full_name: text for p in pending if not p.is_terminating and (text := recorded_scheduler_message(p))
    }


def self_check(recorded: Mapping[str, str], simulated: Mapping[str, str]) -> SelfCheck:
    """Compare the reasons in each simulated message with those in the pod's recorded message."""
    different = sorted(pod for pod, text in simulated.items() if not has_same_reasons(recorded[pod], text))
    return SelfCheck(compared=len(simulated), same=len(simulated) - len(different), different=different)
