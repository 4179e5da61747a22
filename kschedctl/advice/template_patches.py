"""Translate pod patches into pod template patches."""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from typing import Any

from kschedctl.advice.json_patch import (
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


def translate_patches(
    patches: Sequence[Sequence[Operation]], pod: Any, template: Any
) -> list[list[Operation]] | None:
    """Translate a pod's patches for its template, or return None if the template lacks a patched entry.

    Admission and controllers add tolerations and volumes to a pod, so list indexes can differ.
    """
    source, target = deepcopy(pod), deepcopy(template)
    translated: list[list[Operation]] = []
    try:
        for patch in patches:
            translated.append([])
            for operation in patch:
                optional = operation["op"] == "remove" and operation["path"] in _SET_BY_ADMISSION
                if not optional or split_pointer(operation["path"])[-1] in target.get("spec", ()):
                    translated[-1].append(_translate_operation(operation, source, target))
                    apply_operation(target, translated[-1][-1])
                apply_operation(source, operation)
    except LookupError:
        return None
    return translated


def _translate_operation(operation: Operation, pod: Any, template: Any) -> Operation:
    """Translate one operation. Raise LookupError if the template lacks its target."""
    tokens: list[str | int] = []
    source, target = pod, template
    *parents, last = split_pointer(operation["path"])
    for token in parents:
        tokens.append(_index_in_template(token, source, target))
        source, target = _child(source, token), _child(target, tokens[-1])
    if operation["op"] != "remove" and (last == "-" or not isinstance(source, list)):
        return add_with_parents(template, operation["value"], *tokens, last)
    return {**operation, "path": pointer(*tokens, _index_in_template(last, source, target))}


def _index_in_template(token: str, source: Any, target: Any) -> str | int:
    """Map a list index from the pod to the template. Keys are unchanged."""
    if not isinstance(source, list):
        return token
    if target is None:
        raise LookupError(token)
    entry = source[int(token)]
    name = entry.get("name") if isinstance(entry, dict) else None
    for index, other in enumerate(target):
        if other == entry or (name is not None and isinstance(other, dict) and other.get("name") == name):
            return index
    raise LookupError(token)


def _child(data: Any, token: str | int) -> Any:
    if data is None:
        return None
    return data[int(token)] if isinstance(data, list) else data.get(token)


def template_document(workload: Workload) -> Any:
    """Return a workload's pod template as JSON-like data."""
    template = pod_template(workload)
    return to_document(Pod(metadata=template.metadata, spec=template.spec))
