"""Turn an error message of the real API server into the data that the simulated API server returns.

A ReplicaSet's FailedCreate Event may say `exceeded quota: compute, requested: cpu=2, used: cpu=7, limited: cpu=8`.
This module reads the rule (`quota-exceeded`), the object (ResourceQuota compute) and the amounts from that text. A
recorded refusal then gets the same cause and fixes as a simulated one.
"""

from __future__ import annotations

import re
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.pod_security_standards import ENFORCE_LABEL
from kschedctl.control_plane.apiserver.plugins.pod_security import host_access_step
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.workload import setting_of
from kschedctl.simulation.stages import BlockCode, BlockReason

_NAME: Final = r"(?P<name>[\w.-]{1,253})"
_MESSAGE_PATTERNS: Final = (
    ("insufficient quota to match these scopes", "quota-scope", ""),
    (f"(?:exceeded|failed) quota: {_NAME}", "quota-exceeded", "ResourceQuota"),
    ("violates PodSecurity", "pod-security", ""),
    (f"no PriorityClass with name {_NAME}", "priority-class-missing", "PriorityClass"),
    (f'RuntimeClass "{_NAME}" not found', "runtime-class-missing", "RuntimeClass"),
    (rf"error looking up service account [\w-]+/{_NAME}", "service-account-missing", "ServiceAccount"),
    (f"ValidatingAdmissionPolicy '{_NAME}' with binding", "admission-policy", "ValidatingAdmissionPolicy"),
    ("failed calling webhook", "webhook-unavailable", ""),
    (" (?:usage|request ratio) per ", "limit-range-rejected", ""),
)
"""Each row has a pattern for a message of kube-apiserver 1.34, the rule, and the kind of object that is named."""

_HOST_ACCESS: Final = r'(?:hostPath volumes|host namespaces|hostPort|privileged) \(|volume type "hostPath"'


def with_recorded_rule(reason: BlockReason, message: str, namespace: str) -> BlockReason:
    """Add the rule and the object that the `message` of an Event, a condition or a dry run names, if it is known."""
    for pattern, rule, kind in _MESSAGE_PATTERNS:
        match = re.search(pattern, message)
        if match is None:
            continue
        is_namespaced = kind in ("ResourceQuota", "ServiceAccount")
        named_object = WorkloadKey(kind, namespace if is_namespaced else "", match["name"]) if kind else None
        reason = replace(reason, rule=rule, blocker=reason.blocker or named_object)
        rest_of_message = message[match.end() :]
        if rule == "pod-security":
            return _with_pod_security_label(reason, rest_of_message, namespace)
        if rule == BlockCode.QUOTA:
            return _with_unset_resources(reason, rest_of_message)
        return reason
    return reason


def _with_pod_security_label(reason: BlockReason, violations: str, namespace: str) -> BlockReason:
    """Name the namespace's enforce label as the second likeliest setting, with advice if the pod needs host access."""
    label = setting_of(WorkloadKey("Namespace", "", namespace), "metadata", "labels", ENFORCE_LABEL)
    settings = (*reason.settings[:1], label, *reason.settings[1:])
    next_step = host_access_step(namespace) if re.search(_HOST_ACCESS, violations) else ""
    return replace(reason, settings=settings, next_step=next_step)


def _with_unset_resources(reason: BlockReason, message: str) -> BlockReason:
    """Add what a quota requires in `: must specify limits.cpu for: app,proxy; limits.memory for: app`."""
    _, _, requirements = message.partition(": must specify ")
    if not requirements:
        return reason
    fields = []
    container_names: list[str] = []
    for requirement in requirements.split("; "):
        field, _, names = requirement.partition(" for: ")
        fields.append(field)
        container_names.extend(name for name in names.split(",") if name)
    containers = tuple(dict.fromkeys(container_names))
    unset_in = " and ".join(f"container {name}" for name in containers)
    return replace(reason, unset_fields=tuple(fields), unset_in=unset_in, unset_containers=containers)
