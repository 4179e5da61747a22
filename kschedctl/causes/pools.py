"""Node pools that an autoscaler does not grow for a pod."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.autoscaling.results import AutoscalerName, NoScaleUpCode, NoScaleUpReason, pool_title
from kschedctl.causes.base import BlockCause, Remark
from kschedctl.causes.facts import PodFacts
from kschedctl.objects.phrases import format_names, lower_first
from kschedctl.objects.report_object import NamedObject
from kschedctl.scheduler.framework.rejection_cause import CauseCode

NODE_CHANGES: Final = frozenset({"label-node", "new-node", "taint", "selector-drop", "selector-relax"})
"""The kinds of fix that put a pod on other nodes than those that are meant for it."""
_SELECTIONS: Final = (CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY)


class PoolDoesNotGrow(BlockCause, frozen=True, kw_only=True):
    """A setting keeps the pod's own pool from growing. `symptom` is what the existing nodes lack."""

    code: str = "NodePool"
    is_decisive: bool = True
    rules_out: frozenset[str] = NODE_CHANGES
    reason: NoScaleUpReason
    symptom: BlockCause

    def text(self) -> str:
        """See `BlockCause.text`."""
        return _refusal_text(self.reason)

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        return self.symptom.facts_after("on the existing nodes")

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        if self.reason.code != NoScaleUpCode.LIMIT or not self.reason.limits:
            return self.reason.remedy
        limit, pool = self.reason.limits[0], pool_title(self.reason.autoscaler, self.reason.pool)
        if limit.cluster_wide:
            return f"Raise the cluster-wide limit on {limit.resource} (now {limit.plain_maximum})"
        is_karpenter = self.reason.autoscaler == AutoscalerName.KARPENTER
        setting = f"spec.limits.{limit.resource}" if is_karpenter else "the maximum size"
        return f"Raise {setting} of {pool} (now {limit.maximum})"


def _refusal_text(reason: NoScaleUpReason) -> str:
    return f"{pool_title(reason.autoscaler, reason.pool)} adds no node: {reason.message}"


def with_pool_reasons(cause: BlockCause, reasons: Sequence[NoScaleUpReason]) -> BlockCause:
    """Name the setting that keeps the pod's own pool from growing. Pools that the pod does not suit are no cause."""
    if cause.is_decisive:
        return cause
    if not (fixable := _fixable(cause, reasons)):
        return _with_unknown_pools(cause, reasons)
    reason = min(fixable, key=lambda reason: (reason.code != NoScaleUpCode.LIMIT, not reason.remedy))
    is_karpenter = reason.autoscaler == AutoscalerName.KARPENTER
    field = "spec.template.spec.requirements" if reason.requirement else ""
    pool_cause = PoolDoesNotGrow(
        owner=NamedObject(kind="NodePool", name=reason.pool) if is_karpenter and reason.pool else None,
        field=("spec.limits" if reason.limits else field) if is_karpenter else "",
        reason=reason,
        symptom=cause,
    )
    return pool_cause if pool_cause.hint() else cause.with_remarks(Remark("NoScaleUp", _refusal_text(reason)))


def _fixable(cause: BlockCause, reasons: Sequence[NoScaleUpReason]) -> list[NoScaleUpReason]:
    codes = (NoScaleUpCode.LIMIT, NoScaleUpCode.UNAVAILABLE)
    if (fixable := [each for each in reasons if each.code in codes or each.remedy]) or cause.code not in _SELECTIONS:
        return fixable
    # A selector that matches an empty pool is correct.
    remedy = "Lower the pod's requests, or give {} an instance type that fits them"
    too_small = (each for each in reasons if each.is_too_small)
    return [replace(each, remedy=remedy.format(pool_title(each.autoscaler, each.pool))) for each in too_small]


def _unknown_pools(reasons: Iterable[NoScaleUpReason]) -> list[str]:
    return [each.pool for each in reasons if each.code == NoScaleUpCode.UNKNOWN and each.pool]


def _with_unknown_pools(cause: BlockCause, reasons: Sequence[NoScaleUpReason]) -> BlockCause:
    if cause.code not in _SELECTIONS or not (pools := _unknown_pools(reasons)):
        return cause
    hint = (
        f"If the pod is meant for NodePool {format_names(pools, 2)}, check that its requirements allow an instance "
        "type that fits the pod"
    )
    if groups := _unknown_pools(each for each in reasons if each.autoscaler != AutoscalerName.KARPENTER):
        hint = (
            f"If the pod is meant for node group {format_names(groups, 2)}, check that the group's cloud tags or "
            "template declare every label and resource that the pod needs. Cluster Autoscaler knows an empty group "
            "only from those"
        )
    return cause.with_remarks(Remark("UnknownPool", "", f"{hint}. Otherwise: {lower_first(cause.hint())}"))


def with_scale_up(cause: BlockCause, facts: PodFacts) -> BlockCause:
    """Add what the autoscalers decide, and a recorded refusal that the simulation cannot explain."""
    cause = with_pool_reasons(cause, facts.pool_reasons)
    if cause.is_decisive or all(record.reason != "NotTriggerScaleUp" for record in facts.records):
        return cause
    remark = Remark("ScaleUpDeclined", "Cluster Autoscaler declined to add a node")
    if not (groups := _unknown_pools(facts.pool_reasons)):
        return cause.with_remarks(remark)
    hint = (
        f"Check node group {format_names(groups, 2)} against the recorded reason. Cluster Autoscaler knows an empty "
        "group only from its cloud tags or template, not from a real node"
    )
    cause = replace(cause, code="NodePool", is_decisive=True, rules_out=NODE_CHANGES, needs_pod_deletion=False)
    return cause.with_remarks(replace(remark, hint=hint))
