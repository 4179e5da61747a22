"""Name in a word or two what keeps a pod pending, for a table or a clause."""

from __future__ import annotations

from collections.abc import Container
from typing import Final

from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.pods.tracked_pod import TrackedPod

_NAME_BY_CODE: Final = {
    CauseCode.TOO_MANY_PODS: "pod limit",
    CauseCode.VOLUME_ATTACH_LIMIT: "attach limit",
    CauseCode.POD_ANTI_AFFINITY: "anti-affinity",
    CauseCode.EXISTING_POD_ANTI_AFFINITY: "anti-affinity",
    CauseCode.HOST_PORT: "host ports",
    CauseCode.SPREAD_SKEW: "topology spread",
    CauseCode.SPREAD_LABEL: "topology spread",
}
_NAME_BY_SELECTING_CODE: Final = {
    CauseCode.VOLUME_TOPOLOGY: "volumes",
    CauseCode.NO_MATCHING_VOLUME: "volumes",
    CauseCode.VOLUME_IN_USE: "volumes",
    CauseCode.NODE_SELECTOR: "node selector",
    CauseCode.UNTOLERATED_TAINT: "taints",
}
"""These also rule out the nodes of other pools and zones, so they count only alone."""


def limit_names(pod: TrackedPod, scarce: Container[str] = ()) -> list[str]:
    """Return what keeps a pod pending: the resources first, or only the `scarce` ones, and then the rules."""
    codes = {cause.code for cause in pod.reason_codes}
    resources = [name for name in pod.lacking_resources if name in scarce] or pod.lacking_resources
    rules = dict.fromkeys(name for code, name in _NAME_BY_CODE.items() if code in codes)
    return [*resources, *rules] or [name for code, name in _NAME_BY_SELECTING_CODE.items() if code in codes][:1]
