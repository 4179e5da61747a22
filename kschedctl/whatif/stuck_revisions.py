"""Bound pods that fail with an outdated revision, and that their controller does not replace."""

from __future__ import annotations

import re
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import stateful_set_update
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.stateful_set import REVISION_LABEL, pod_ordinal
from kschedctl.control_plane.workloads.workload import is_status_outdated, key_of, uses_on_delete_strategy
from kschedctl.objects.apps import DaemonSet, StatefulSet
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.times import epoch_seconds
from kschedctl.simulation.recorded.records import SILENT_GRACE, Record, Records, created_after
from kschedctl.simulation.recorded.start_wording import start_wording
from kschedctl.simulation.stages import BlockReason, Stage

OLD_REVISION: Final = "OldRevision"
"""The rule of such a reason. A pending pod's cause has the same code."""

_NEXT_REVISION: Final = "(next)"
_IMAGE_FAILURE: Final = re.compile(r"Image|Registry|Signature")
_SPEC_FAILURE: Final = re.compile(
    r"^(?:CrashLoopBackOff|Error:|OOMKilled|CreateContainer|RunContainer|PodInitializing)"
    r"|(?:secret|configmap)s? \S+ not found"
)
"""The failures that a template can cause. A new pod would meet those of the node or a volume again."""


def stuck_revision(
    records: Records, pod: Pod, failure: Record | None, updated: StatefulSet | None = None
) -> BlockReason | None:
    """Return the reason for a pod that is not ready, if the current template may not have its fault.

    `updated` is its StatefulSet with a template that the question has changed.
    """
    controller = records.owner(pod)
    if not isinstance(controller, StatefulSet | DaemonSet) or is_status_outdated(controller):
        return None
    if updated is not None:
        controller = replace(
            updated, status=replace(updated.status, update_revision=_NEXT_REVISION, kschedctl_changed_at=None)
        )
    if not _is_left_behind(pod, controller) or not _may_be_corrected(records, pod, controller, failure):
        return None
    purpose = " after applying the template" if updated else ", so that it is recreated from the current template"
    kind = type(controller).__name__
    state = failure.reason if failure else "not ready"
    symptom = f"The pod is in {state}: {start_wording(pod, failure).reason}." if failure else "The pod is not ready."
    reference = NamedObject(kind="Pod", namespace=pod.namespace, name=pod.name)
    return BlockReason(
        Stage.START,
        "not-started",
        key_of(pod),
        f"{pod.name} ({state}) is from an old revision, and {kind} {controller.name} does not replace it",
        settings=(Setting(object=reference, path=pointer("metadata", "labels", REVISION_LABEL)),),
        rule=OLD_REVISION,
        next_step=f"Delete pod {pod.full_name}{purpose}",
        wording=Wording(
            f"pod {pod.name} fails with an old revision, and its {kind} does not replace it",
            (symptom, "Only a recreated pod gets the current template."),
        ),
    )


def _is_left_behind(pod: Pod, controller: StatefulSet | DaemonSet) -> bool:
    if isinstance(controller, DaemonSet):  # its status names no revision
        return uses_on_delete_strategy(controller) and bool(_new_images(pod, controller.spec.template.spec))
    latest = controller.status.update_revision
    if not latest or pod.metadata.labels.get(REVISION_LABEL, latest) == latest:
        return False
    if uses_on_delete_strategy(controller):
        return True
    is_updated = stateful_set_update.is_deleted_by_update(controller, pod_ordinal(pod.name))
    return is_updated and stateful_set_update.keeps_pending_pods(controller)


def _may_be_corrected(records: Records, pod: Pod, controller: StatefulSet | DaemonSet, failure: Record | None) -> bool:
    if failure is None:
        return isinstance(controller, StatefulSet) and _has_never_become_ready(records, pod, controller)
    if not _IMAGE_FAILURE.search(failure.reason):
        return bool(_SPEC_FAILURE.search(failure.text))
    statuses = pod.status.all_container_statuses
    failing = {status.name for status in statuses if _IMAGE_FAILURE.search(status.waiting_reason)}
    images = {container.image for container in pod.spec.all_containers if container.name in failing}
    return images.isdisjoint(container.image for container in controller.spec.template.spec.all_containers)


def _has_never_become_ready(records: Records, pod: Pod, stateful_set: StatefulSet) -> bool:
    """A probe may fail only briefly, so require a revision that works nowhere and was reverted or long replaced."""
    ready = group_pairs(
        (other.metadata.labels.get(REVISION_LABEL), other)
        for other in records.store.pods_of(stateful_set)
        if is_ready(other)
    )
    if pod.metadata.labels[REVISION_LABEL] in ready or not records.is_older(
        SILENT_GRACE, pod.metadata.creation_timestamp
    ):
        return False
    if current := ready.get(stateful_set.status.update_revision):
        return any(created_after([pod], epoch_seconds(other.metadata.creation_timestamp)) for other in current)
    return records.is_older(SILENT_GRACE, stateful_set.status.kschedctl_changed_at)


def _new_images(pod: Pod, template: PodSpec) -> set[str]:
    """Ignore the registry and the digest, which webhooks rewrite."""

    def names(spec: PodSpec) -> set[str]:
        return {container.image.rpartition("/")[2].partition("@")[0] for container in spec.all_containers}

    return names(template) - names(pod.spec)
