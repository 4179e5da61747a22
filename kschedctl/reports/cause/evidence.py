"""Sharpen a cause with what node autoscalers decided and what the cluster recorded."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.autoscaling.results import AutoscalerName, pool_title
from kschedctl.objects.phrases import format_names
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.explain.model import RecordReport
from kschedctl.reports.model import NamedObject, PoolReason
from kschedctl.scheduler.framework.rejection_cause import CauseCode

_NODE_CHANGES: Final = frozenset({"label-node", "new-node", "taint", "selector-drop", "selector-relax"})
_SELECTIONS: Final = (CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY)
_REQUIREMENTS: Final = "spec.template.spec.requirements"
_LARGER_NODES: Final = "Lower the pod's requests, or give {} an instance type that fits them"
_WORKAROUNDS: Final = {
    "NodePool": _NODE_CHANGES,
    "NodeAgent": _NODE_CHANGES | {"toleration"},
    "MislabeledNodes": frozenset({"new-node", "request", "scale-down", "selector-drop", "priority", "uncordon"}),
    "Provisioning": frozenset({"storage-class", "new-volume", "new-class"}),
    "StaticBinding": frozenset({"storage-class"}),
}
"""The kinds of fix that defeat the intent behind a cause instead of repairing it."""


def with_pool_reasons(cause: RootCause, reasons: Sequence[PoolReason]) -> RootCause:
    """Name the setting that keeps the pod's own pool from growing. Pools that the pod does not suit are no cause."""
    fixable = [reason for reason in reasons if reason.code in ("limit", "unavailable") or reason.remedy]
    if not fixable and cause.code in _SELECTIONS:  # a selector that matches an empty pool is correct
        fixable = [
            replace(reason, remedy=_LARGER_NODES.format(pool_title(reason.autoscaler, reason.pool or "")))
            for reason in reasons
            if reason.too_small
        ]
    unknown_pools = [reason.pool for reason in reasons if reason.code == "unknown" and reason.pool]
    empty_groups = [
        reason.pool
        for reason in reasons
        if reason.code == "unknown" and reason.pool and reason.autoscaler != AutoscalerName.KARPENTER.value
    ]
    if unknown_pools and not (cause.decisive or fixable) and cause.code in _SELECTIONS:
        step = (
            f"If the pod is meant for node group {format_names(empty_groups, 2)}, check that the group's cloud tags "
            "or template declare every label and resource that the pod needs. Cluster Autoscaler knows an empty "
            "group only from those"
            if empty_groups
            else f"If the pod is meant for NodePool {format_names(unknown_pools, 2)}, check that its requirements "
            "allow an instance type that fits the pod"
        )
        return replace(cause, next_step=f"{step}. Otherwise: {cause.next_step[:1].lower()}{cause.next_step[1:]}")
    if cause.decisive or not fixable:
        return cause
    reason = min(fixable, key=lambda reason: (reason.code != "limit", not reason.remedy))
    pool, step = pool_title(reason.autoscaler, reason.pool or ""), reason.remedy
    is_karpenter = reason.autoscaler == AutoscalerName.KARPENTER.value
    if reason.code == "limit" and reason.limits:
        limit = reason.limits[0]
        setting = f"spec.limits.{limit.resource} of {pool}" if is_karpenter else f"the maximum size of {pool}"
        setting = f"the cluster-wide limit on {limit.resource}" if limit.cluster_wide else setting
        step = f"Raise {setting} (now {limit.maximum})"
    refusal = f"{pool} adds no node: {reason.message}"
    if not step:
        return replace(cause, text=f"{cause.text}; {refusal}")
    return RootCause(
        code="NodePool",
        summary=refusal,
        text=f"{refusal}. On the existing nodes, {cause.text}",
        next_step=step,
        object=NamedObject(kind="NodePool", name=reason.pool) if is_karpenter and reason.pool else None,
        field="spec.limits" if is_karpenter and reason.limits else _REQUIREMENTS * bool(reason.requirement),
        decisive=True,
    )


def with_records(cause: RootCause, records: Sequence[RecordReport], reasons: Sequence[PoolReason]) -> RootCause:
    """Prefer a provisioner's own failure, and add an autoscaler's refusal that the simulation cannot explain."""
    for record in records:
        # The PV controller also records this for a class that needs no provisioner, whenever no PV matches.
        if record.reason == "ProvisioningFailed" and cause.code != "StaticBinding":
            claim = record.object
            return RootCause(
                code="Provisioning",
                summary="a volume cannot be provisioned",
                text=f"PVC {claim.name} cannot be provisioned" + f": {record.message}" * bool(record.message),
                next_step=f"Resolve the recorded failure of PVC {claim.name} in its StorageClass or provisioner",
                object=claim,
                decisive=True,
            )
    if cause.decisive or all(record.reason != "NotTriggerScaleUp" for record in records):
        return cause
    cause = replace(cause, text=f"{cause.text}, and Cluster Autoscaler declined to add a node")
    if groups := [reason.pool for reason in reasons if reason.code == "unknown" and reason.pool]:
        step = (
            f"Check node group {format_names(groups, 2)} against the recorded reason. Cluster Autoscaler knows an "
            "empty group only from its cloud tags or template, not from a real node"
        )
        return replace(cause, code="NodePool", next_step=step, decisive=True)
    return cause


def workarounds(cause: RootCause | None) -> frozenset[str]:
    """Return the kinds of fix that contradict a cause."""
    kinds = _WORKAROUNDS.get(cause.code, frozenset()) if cause else frozenset()
    is_installed = cause and cause.object and cause.object.kind == "DaemonSet"
    return kinds | {"device-plugin"} if is_installed else kinds
