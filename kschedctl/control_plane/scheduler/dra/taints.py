"""Taints of devices and the tolerations of requests."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.control_plane.scheduler.dra.version_rules import AllocatorRules
from kschedctl.objects.constraints import Toleration
from kschedctl.objects.dra import DeviceTaint

_BLOCKING_EFFECTS = ("NoSchedule", "NoExecute")


def first_untolerated_taint(
    taints: Sequence[DeviceTaint], tolerations: Sequence[Toleration], rules: AllocatorRules
) -> DeviceTaint | None:
    """Return the first taint that keeps a request off a device."""
    for taint in taints:
        if not rules.every_taint_blocks and taint.effect not in _BLOCKING_EFFECTS:
            continue
        if not any(_tolerates(toleration, taint) for toleration in tolerations):
            return taint
    return None


def _tolerates(toleration: Toleration, taint: DeviceTaint) -> bool:
    if toleration.effect and toleration.effect != taint.effect:
        return False
    if toleration.key and toleration.key != taint.key:
        return False
    if toleration.operator in ("", "Equal"):
        return toleration.value == taint.value
    return toleration.operator == "Exists"
