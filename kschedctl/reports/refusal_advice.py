"""What to change if pods do not reach the scheduler, whether the simulation or the cluster shows that."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.apiserver.plugins.pod_security import host_access_step
from kschedctl.causes.refusals import find_refusal
from kschedctl.products.sidecar_injectors import injector_of
from kschedctl.reports.blocked_by import BlockedBy
from kschedctl.reports.quota_increases import QuotaIncrease, quota_advice, unset_fields_advice
from kschedctl.simulation.stages import BlockCode

TOLERATION_ADVICE: Final = (
    "In the pod template, tolerate only named taints, and set tolerationSeconds for node.kubernetes.io/unreachable "
    "and node.kubernetes.io/not-ready"
)


def refusal_hint(
    reason: BlockedBy, namespace: str, increases: Sequence[QuotaIncrease] = (), *, in_rollout: bool = False
) -> str:
    """Return the advice for a refusal, or for pods that no controller replaces. Empty for other reasons."""
    refusal = find_refusal(reason.message) if reason.stage == "create" else None
    lacks_resources = bool(reason.unset_fields or (refusal and refusal.lacks_resources))
    if reason.kind == "Container":
        return _injected_container_hint(reason.name or "", lacks_resources=lacks_resources)
    if reason.kind == "LimitRange":
        return (
            f"Set explicit requests and limits in the template that LimitRange {reason.name} allows, with each limit "
            "at least its request, or change that field of the LimitRange"
        )
    if lacks_resources:
        return unset_fields_advice(reason.unset_fields)
    if BlockCode.QUOTA in (reason.code, refusal and refusal.code):
        return quota_advice(increases, in_rollout=in_rollout)
    if refusal is not None:
        is_pod_security = refusal.code == "pod-security"
        return (host_access_step(reason.message, namespace) if is_pod_security else "") or refusal.next_step
    if reason.code == BlockCode.ADMISSION:
        return "Update the template to satisfy the current LimitRanges and PriorityClasses, or change those first"
    return TOLERATION_ADVICE if reason.code == BlockCode.NEVER_EVICTED else ""


def _injected_container_hint(container: str, *, lacks_resources: bool) -> str:
    if not lacks_resources:
        return f"Change {container} in its injector's settings; the template cannot set its fields"
    step = f"Set requests and limits for {container} in its injector's settings"
    if injector := injector_of(container):
        keys = ", ".join([*injector.request_annotations.values(), *injector.limit_annotations.values()])
        step = f"Annotate the pod template with {keys}"
    return f"{step}, or add a LimitRange with defaults to the namespace"
