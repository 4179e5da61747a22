"""Translate pod patches into pod template patches."""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from typing import Any

from kschedctl.objects.json_patch import (
    Operation,
    add_with_parents,
    apply_operation,
    pointer,
    split_pointer,
    to_document,
)
from kschedctl.objects.pod import Pod
from kschedctl.workloads import Workload
from kschedctl.workloads.workload import pod_template

_SET_BY_ADMISSION = frozenset({"/spec/priority", "/spec/preemptionPolicy"})
"""Fields that admission sets, so that a template may not have them."""


def translate_patches(patches: Sequence[Sequence[Operation]], pod: Any, template: Any) -> list[list[Operation]] | None:
    """Translate a pod's patches for its template, or return None if the template lacks a patched entry.

    Admission and controllers add tolerations and volumes to a pod, so list indexes can differ.
    """
    pod_document = deepcopy(pod)
    template_copy = deepcopy(template)
    translated_patches: list[list[Operation]] = []
    try:
        for patch in patches:
            translated_patches.append([])
            for operation in patch:
                is_optional = operation["op"] == "remove" and operation["path"] in _SET_BY_ADMISSION
                if not is_optional or split_pointer(operation["path"])[-1] in template_copy.get("spec", ()):
                    translated_patches[-1].append(_translate_operation(operation, pod_document, template_copy))
                    apply_operation(template_copy, translated_patches[-1][-1])
                apply_operation(pod_document, operation)
    except LookupError:
        return None
    return translated_patches


def _translate_operation(operation: Operation, pod: Any, template: Any) -> Operation:
    """Translate one operation. Raise LookupError if the template lacks its target."""
    path_tokens: list[str | int] = []
    pod_value = pod
    template_value = template
    *parent_tokens, last_token = split_pointer(operation["path"])
    for path_token in parent_tokens:
        path_tokens.append(_index_in_template(path_token, pod_value, template_value))
        pod_value = _child_value(pod_value, path_token)
        template_value = _child_value(template_value, path_tokens[-1])
    if operation["op"] != "remove" and (last_token == "-" or not isinstance(pod_value, list)):
        return add_with_parents(template, operation["value"], *path_tokens, last_token)
    return {**operation, "path": pointer(*path_tokens, _index_in_template(last_token, pod_value, template_value))}


def _index_in_template(path_token: str, pod_value: Any, template_value: Any) -> str | int:
    """Map a list index from the pod to the template. Keys are unchanged."""
    if not isinstance(pod_value, list):
        return path_token
    if template_value is None:
        raise LookupError(path_token)
    pod_element = pod_value[int(path_token)]
    element_name = pod_element.get("name") if isinstance(pod_element, dict) else None
    for index, template_element in enumerate(template_value):
        if template_element == pod_element or (
            element_name is not None
            and isinstance(template_element, dict)
            and template_element.get("name") == element_name
        ):
            return index
    raise LookupError(path_token)


def _child_value(parent_value: Any, path_token: str | int) -> Any:
    if parent_value is None:
        return None
    return parent_value[int(path_token)] if isinstance(parent_value, list) else parent_value.get(path_token)


def template_document(workload: Workload) -> Any:
    """Return a workload's pod template as JSON-like data."""
    template = pod_template(workload)
    return to_document(Pod(metadata=template.metadata, spec=template.spec))
