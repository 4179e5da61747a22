"""Recognize why the API server refuses a pod, whether an Event recorded its message or the simulation gave it."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from kschedctl.workloads import WorkloadKey


class Refusal(NamedTuple):
    """One kind of refusal.

    Attributes:
        pattern: A part of the API server's message. Its group `name` is that of the object at fault.
        code: The cause code.
        kind: The kind of the object at fault. Empty for the pod.
        path: The field at fault.
        next_step: Advice for when no fix is verified.
        lacks_resources: Whether the pod sets no request or limit that a quota demands.
    """

    pattern: re.Pattern[str]
    code: str
    kind: str
    path: str
    next_step: str = ""
    lacks_resources: bool = False

    def culprit(self, message: str, namespace: str) -> WorkloadKey | None:
        """Return the object at fault, unless that is the pod or the message does not name it."""
        if self.kind == "Namespace":
            return WorkloadKey(self.kind, "", namespace)
        match = self.pattern.search(message)
        namespace = namespace if self.kind == "ResourceQuota" else ""
        return WorkloadKey(self.kind, namespace, match["name"]) if match and match.groupdict().get("name") else None


_REFUSALS: Final = (
    Refusal(
        re.compile("insufficient quota to match these scopes"),
        "quota-scope",
        "",
        "/spec/priorityClassName",
        "No quota is exceeded, but this cluster admits that PriorityClass only under one. Create a ResourceQuota in "
        "the namespace whose scopeSelector selects it, or use another PriorityClass",
    ),
    Refusal(
        re.compile(r"failed quota: (?P<name>[\w.-]{1,253}): must specify"),
        "quota-exceeded",
        "ResourceQuota",
        "/spec/hard",
        lacks_resources=True,
    ),
    Refusal(
        re.compile(r"(?:exceeded|failed) quota: (?P<name>[\w.-]{1,253})"),
        "quota-exceeded",
        "ResourceQuota",
        "/spec/hard",
    ),
    Refusal(
        re.compile("violates PodSecurity"),
        "pod-security",
        "Namespace",
        "/metadata/labels/pod-security.kubernetes.io~1enforce",
        "Set the fields that the message names. If the pods need those privileges, ask for a namespace whose "
        "pod-security.kubernetes.io/enforce label allows them",
    ),
    Refusal(
        re.compile("no PriorityClass with name"),
        "priority-class-missing",
        "",
        "/spec/priorityClassName",
        "Create that PriorityClass, or correct priorityClassName in the template",
    ),
    Refusal(
        re.compile(r'RuntimeClass "[^"]{1,253}" not found'), "runtime-class-missing", "", "/spec/runtimeClassName"
    ),
    Refusal(
        re.compile("error looking up service account"),
        "service-account-missing",
        "",
        "/spec/serviceAccountName",
        "Create that ServiceAccount, or correct serviceAccountName in the template",
    ),
    Refusal(
        re.compile(r"ValidatingAdmissionPolicy '(?P<name>[\w.-]{1,253})' with binding"),
        "admission-policy",
        "ValidatingAdmissionPolicy",
        "/spec/validations",
        "Change the template to meet the policy, or ask the policy's owner for an exemption",
    ),
    Refusal(
        re.compile("failed calling webhook"),
        "webhook-unavailable",
        "WebhookConfiguration",
        "",
        "Restore the Service and pods behind that webhook; the controller then retries",
    ),
    Refusal(
        re.compile(" (?:usage|request ratio) per "),
        "limit-range-rejected",
        "LimitRange",
        "/spec/limits",
        "Bring the template's requests and limits within the namespace's LimitRange, or widen it",
    ),
)
"""The messages are those of the admission plugins of kube-apiserver 1.34."""


def find_refusal(message: str) -> Refusal | None:
    """Return the kind of refusal that a message quotes."""
    return next((each for each in _REFUSALS if each.pattern.search(message)), None)


def exceeds_quota(message: str) -> bool:
    """Return whether a message quotes a ResourceQuota whose limit is too low."""
    refusal = find_refusal(message)
    return refusal is not None and refusal.kind == "ResourceQuota" and not refusal.lacks_resources
