"""Advise restoring a label or an allocatable resource that an object has lost.

A pending pod selects `disk=ssd`, and no node has that label. The usual hint is to correct the selector. But if a pod
with the same selector runs on node n1, then n1 must have had the label once. The selector is right, so the advice
becomes "Restore the label disk=ssd on Node n1".
"""

from __future__ import annotations

from typing import Final, NamedTuple

from kschedctl.diagnosis.causes.naming import kubectl_command
from kschedctl.objects.patches.json_patch import split_pointer
from kschedctl.objects.reporting.mismatch import Mismatch
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.well_known import REGION, ZONE

_KUBELET_CHECK_BY_RESOURCE: Final = {
    "ephemeral-storage": "localStorageCapacityIsolation is true and the reserved storage is not too high",
    "pods": "maxPods and podsPerCore are high enough",
}


class RestorationAdvice(NamedTuple):
    """An instruction to restore a lost value, and the commands that show whether the value is back."""

    instruction: str
    commands: list[str]


def restoration_advice(mismatch: Mismatch) -> RestorationAdvice | None:
    """Return how to restore the label or resource that a pod needs, or None if nothing shows that one was lost."""
    setting = mismatch.has
    # A setting has a `source` only if something, such as a running pod, shows that its value has changed.
    if not (setting and setting.source and setting.object):
        return None
    if setting.path.startswith("/metadata/labels/"):
        return _restore_label(setting.object, label=split_pointer(setting.path)[2], old_value=setting.before)
    if setting.path.startswith("/status/allocatable/"):
        return _restore_allocatable(setting.object, resource=split_pointer(setting.path)[2])
    return None


def _restore_label(target: NamedObject, label: str, old_value: str | None) -> RestorationAdvice:
    """Advise putting a label back. If the old zone or region is unknown, the user has to look it up."""
    title = f"{target.kind} {target.name}"
    if old_value:
        instruction = f"Restore the label {label}={old_value} on {title}"
    elif label in (ZONE, REGION):
        zone_or_region = label.rpartition("/")[2]
        instruction = f"Look up the {zone_or_region} in which {title} runs, and restore its label {label}"
    else:
        instruction = f"Restore the label {label} on {title}"
    return RestorationAdvice(instruction, [_kubectl_get(target, "--show-labels")])


def _restore_allocatable(node: NamedObject, resource: str) -> RestorationAdvice:
    """Advise repairing whatever provides a resource: the kernel, a device plugin or the kubelet."""
    title = f"{node.kind} {node.name}"
    is_extended_resource = "/" in resource
    if resource.startswith("hugepages-"):
        instruction = (
            f"Restore the {resource} of {title} with nr_hugepages under /sys/kernel/mm/hugepages, "
            "and restart its kubelet"
        )
    elif is_extended_resource:
        instruction = f"Read the log of the device plugin for {resource} on {title}, and restart that plugin's pod"
    else:
        check = _KUBELET_CHECK_BY_RESOURCE.get(resource, "kubeReserved and systemReserved are not too high")
        instruction = (
            f"Check that {check} in the kubelet configuration of {title}, "
            f"and restart the kubelet to restore its allocatable {resource}"
        )
    show_allocatable = _kubectl_get(node, "-o", "jsonpath={.status.allocatable}")
    if is_extended_resource:
        find_plugin_pod = kubectl_command("get", "pods", "-A", f"--field-selector=spec.nodeName={node.name}")
        return RestorationAdvice(instruction, [find_plugin_pod, show_allocatable])
    return RestorationAdvice(instruction, [show_allocatable])


def _kubectl_get(target: NamedObject, *flags: str) -> str:
    return kubectl_command("get", target.kind.lower(), target.name, *flags, namespace=target.namespace)
