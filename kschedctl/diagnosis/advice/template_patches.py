"""Translate JSON Patches of a pod into patches of the pod template that it was created from.

A fix is tested on a pod, but the user must edit the template. The two differ, because admission and controllers add
tolerations, volumes and containers. If a sidecar was injected in front of the app, `/spec/containers/1/resources` in
the pod is `/spec/containers/0/resources` in the template, and a patch of the sidecar has no translation at all.
"""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from typing import Any

from kschedctl.control_plane.workloads import Workload
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.objects.patches.json_patch import (
    Operation,
    add_with_parents,
    apply_operation,
    pointer,
    split_pointer,
    to_document,
)
from kschedctl.objects.pod import Pod

_SET_BY_ADMISSION = frozenset({"/spec/priority", "/spec/preemptionPolicy"})
"""Fields that admission sets, so that a template may not have them."""


def translate_patches(patches: Sequence[Sequence[Operation]], pod: Any, template: Any) -> list[list[Operation]] | None:
    """Return one template patch for each pod patch, or None if the template lacks something that they edit.

    `pod` and `template` are JSON-like data, and stay unchanged.
    """
    # Each operation builds on the earlier ones, so both copies are patched along the way.
    pod_copy = deepcopy(pod)
    template_copy = deepcopy(template)
    template_patches = []
    try:
        for pod_patch in patches:
            template_patch = []
            for operation in pod_patch:
                if not _removes_field_set_by_admission(operation, template_copy):
                    translated_operation = _translate_operation(operation, pod_copy, template_copy)
                    apply_operation(template_copy, translated_operation)
                    template_patch.append(translated_operation)
                apply_operation(pod_copy, operation)
            template_patches.append(template_patch)
    except LookupError:
        return None
    return template_patches


def _removes_field_set_by_admission(operation: Operation, template: Any) -> bool:
    """Return whether an operation removes a field that admission gave the pod, so that the template needs no edit."""
    if operation["op"] != "remove" or operation["path"] not in _SET_BY_ADMISSION:
        return False
    field = split_pointer(operation["path"])[-1]
    return field not in template.get("spec", ())


def _translate_operation(operation: Operation, pod: Any, template: Any) -> Operation:
    """Return an operation with the template's list indexes. Raise LookupError if the template lacks such an entry."""
    template_tokens: list[str | int] = []
    pod_parent = pod
    template_parent = template
    *parent_tokens, last_token = split_pointer(operation["path"])
    for pod_token in parent_tokens:
        template_token = _token_in_template(pod_token, pod_parent, template_parent)
        template_tokens.append(template_token)
        pod_parent = _child_value(pod_parent, pod_token)
        template_parent = _child_value(template_parent, template_token)
    ends_in_index = isinstance(pod_parent, list) and last_token != "-"
    if operation["op"] == "remove" or ends_in_index:
        template_tokens.append(_token_in_template(last_token, pod_parent, template_parent))
        value = {"value": _as_written(operation["value"])} if "value" in operation else {}
        return {**operation, **value, "path": pointer(*template_tokens)}
    # The template may lack the field or its parents, if the pod got them as defaults.
    return add_with_parents(template, _as_written(operation["value"]), *template_tokens, last_token)


def _token_in_template(pod_token: str, pod_parent: Any, template_parent: Any) -> str | int:
    """Translate one segment of a path. A field name stays as it is.

    A list index becomes the index of the template's entry that is equal or has the same name. Raise LookupError if
    the template has no such entry.
    """
    if not isinstance(pod_parent, list):
        return pod_token
    if template_parent is None:
        raise LookupError(pod_token)
    pod_entry = pod_parent[int(pod_token)]
    name = pod_entry.get("name") if isinstance(pod_entry, dict) else None
    for index, template_entry in enumerate(template_parent):
        has_same_name = name is not None and isinstance(template_entry, dict) and template_entry.get("name") == name
        if has_same_name or _as_written(template_entry) == _as_written(pod_entry):
            return index
    raise LookupError(pod_token)


def _as_written(value: Any) -> Any:
    """Return a part of a pod without the requirements that the API server has merged into selectors for label keys.

    They have the values of one pod, such as its pod-template-hash, and so must never get into a template.
    """
    if isinstance(value, list | tuple):
        return list(map(_as_written, value))
    if not isinstance(value, dict):
        return value
    written = {name: _as_written(child) for name, child in value.items()}
    merged = {(key, "In") for key in written.get("matchLabelKeys") or ()}
    merged.update((key, "NotIn") for key in written.get("mismatchLabelKeys") or ())
    if merged and (selector := written.get("labelSelector")):
        requirements = selector.pop("matchExpressions", None) or ()
        if own := [each for each in requirements if (each.get("key"), each.get("operator")) not in merged]:
            selector["matchExpressions"] = own
    return written


def _child_value(parent_value: Any, path_token: str | int) -> Any:
    """Go one level down into a list or a mapping. A missing field gives None, and so does everything below it."""
    if parent_value is None:
        return None
    return parent_value[int(path_token)] if isinstance(parent_value, list) else parent_value.get(path_token)


def template_document(workload: Workload) -> Any:
    """Return a workload's pod template as JSON-like data in the shape of a pod, so that the same paths apply."""
    template = pod_template(workload)
    return to_document(Pod(metadata=template.metadata, spec=template.spec))
