"""Which Events of a bound pod no longer hold, because the pod has since got past what they report."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from kschedctl.objects.events import ATTACHED, PULLING, SETUP_REASONS, CoreEvent
from kschedctl.objects.pod import STARTING_REASONS, Pod
from kschedctl.objects.times import epoch_seconds

_AFTER_VOLUMES: Final = ("FailedCreatePodSandBox", PULLING)
"""The kubelet's SyncPod waits for all volumes, then creates the sandbox, and then pulls the images."""
_UNMOUNTED_VOLUMES: Final = re.compile(r"unmounted volumes=\[([^\]]*)\]")


def has_ended(event: CoreEvent, pod: Pod, events: Sequence[CoreEvent], pv_names: Sequence[str]) -> bool:
    """Return whether a pod's containers, or a later one of its `events`, show that an Event no longer holds."""
    if event.image:
        return _has_image(pod, event.image)
    if event.reason not in SETUP_REASONS:
        return event.reason in ("FailedScheduling", ATTACHED)
    statuses = pod.status.all_container_statuses
    if pod.status.phase == "Pending" and any(status.is_running or status.failure_reason for status in statuses):
        return True
    time = epoch_seconds(event.last_seen)
    later_events = (other for other in events if time and (epoch_seconds(other.last_seen) or 0) >= time)
    return any(_ends(later, event, pv_names) for later in later_events)


def _ends(later: CoreEvent, failure: CoreEvent, pv_names: Sequence[str]) -> bool:
    if later.reason == ATTACHED:
        # A redacted Event does not name its volume.
        is_same_volume = later.volume == failure.volume if failure.volume else len(pv_names) == 1
        return is_same_volume and failure.reason == "FailedAttachVolume"
    if failure.reason == "FailedMount" and (unmounted := _UNMOUNTED_VOLUMES.search(later.message)):
        # That list has the names in the pod's spec, so it says nothing about a failure that names a PV.
        return failure.volume not in ("", *pv_names, *unmounted[1].split())
    return later.reason in _AFTER_VOLUMES and later.reason != failure.reason


def _has_image(pod: Pod, image: str) -> bool:
    """Return whether no container still waits for an image. A snapshot omits the state of most that do not wait."""
    names = {container.name for container in pod.spec.all_containers if container.image == image}
    statuses = pod.status.all_container_statuses
    reasons = (status.waiting_reason for status in statuses if status.name in names or not names)
    is_waiting = any(reason in STARTING_REASONS or is_image_failure(reason) for reason in reasons)
    return not is_waiting and (bool(statuses) or pod.status.phase != "Pending")


def is_image_failure(waiting_reason: str) -> bool:
    """Return whether a waiting reason is one of the errors in the kubelet's `images` package."""
    return "Image" in waiting_reason or waiting_reason in ("RegistryUnavailable", "SignatureValidationFailed")
