"""Turn a message of the cluster's API server into the data that the simulated one returns."""

from __future__ import annotations

import re
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.pod_security_standards import ENFORCE_LABEL
from kschedctl.admission.quota import QuotaShortage
from kschedctl.apiserver.plugins.pod_security import host_access_step
from kschedctl.objects.quantity import parse_quantity
from kschedctl.simulation.stages import BlockCode, BlockReason
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.workload import setting_of

_NAME: Final = r"(?P<name>[\w.-]{1,253})"
_RULES: Final = (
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
"""A part of a message of kube-apiserver 1.34, its rule, and the kind of the object that it names."""
_QUOTA_AMOUNTS: Final = r"exceeded quota: \S+, requested: (\S+), used: (\S+), limited: (\S+)$"
_HOST_ACCESS: Final = r'(?:hostPath volumes|host namespaces|hostPort|privileged) \(|volume type "hostPath"'


def with_recorded_rule(reason: BlockReason, message: str, namespace: str) -> BlockReason:
    """Add the rule and the object that the `message` of an Event, a condition or a dry run names."""
    for pattern, rule, kind in _RULES:
        if match := re.search(pattern, message):
            is_namespaced = kind in ("ResourceQuota", "ServiceAccount")
            culprit = WorkloadKey(kind, namespace if is_namespaced else "", match["name"]) if kind else None
            reason = replace(reason, rule=rule, blocker=reason.blocker or culprit)
            return _with_details(reason, message[match.end() :], namespace)
    return reason


def _with_details(reason: BlockReason, details: str, namespace: str) -> BlockReason:
    if reason.rule == "pod-security":
        label = setting_of(WorkloadKey("Namespace", "", namespace), "metadata", "labels", ENFORCE_LABEL)
        settings = (*reason.settings[:1], label, *reason.settings[1:])
        next_step = host_access_step(namespace) if re.search(_HOST_ACCESS, details) else ""
        return replace(reason, settings=settings, next_step=next_step)
    if reason.rule == BlockCode.QUOTA and (unset := details.partition(": must specify ")[2]):
        entries = [entry.partition(" for: ") for entry in unset.split("; ")]
        names = dict.fromkeys(name for *_, containers in entries for name in containers.split(",") if name)
        unset_in = " and ".join(f"container {name}" for name in names)
        return replace(
            reason, unset_fields=tuple(entry[0] for entry in entries), unset_in=unset_in, unset_containers=tuple(names)
        )
    return reason


def recorded_shortages(message: str) -> tuple[QuotaShortage, ...]:
    """Return the limits that a refused pod exceeds. Empty if the message is cut off, or about something else."""
    if (match := re.search(_QUOTA_AMOUNTS, message)) is None:
        return ()
    try:
        requested, used, hard = (
            {name: parse_quantity(amount) for name, _, amount in (entry.partition("=") for entry in text.split(","))}
            for text in match.groups()
        )
    except ValueError:
        return ()
    if not requested.keys() == used.keys() == hard.keys():
        return ()
    return tuple(QuotaShortage(name, hard[name], used[name], requested[name]) for name in hard)
