"""Node pools that an autoscaler does not grow for a pod."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import asdict, replace

from kschedctl.autoscaling.results import AutoscalerName, NoScaleUpCode, NoScaleUpReason, pool_title
from kschedctl.causes.base import BlockCause, ComparisonCause, Remark, named
from kschedctl.causes.comparisons.nodes import allocatable_amount, request_fields
from kschedctl.causes.facts import PodFacts, is_movable
from kschedctl.causes.inherited import FieldSources
from kschedctl.causes.naming import listed
from kschedctl.causes.nodes.missing_nodes import NODES_DOWN
from kschedctl.causes.owners import in_workload
from kschedctl.causes.reasons import SHORTAGES
from kschedctl.causes.rejection import FilterRejection
from kschedctl.causes.steps.candidate import CandidateStep, patch_candidate
from kschedctl.causes.steps.edits import PodPatch
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.json_patch import add_op, split_pointer
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.phrases import format_names, lower_first
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_requests import CPU
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.objects.units import amount_phrase, format_quantity, format_resource_amount
from kschedctl.products.autoscaler_events import NO_GROUP_CONSIDERED
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.store import Store
from kschedctl.whatif.own_nodes import node_demands
from kschedctl.whatif.own_pools import OwnPools, is_at_limit, own_pools

NODE_CHANGES: Final = frozenset(
    {FixKind.LABEL_NODE, FixKind.NEW_NODE, FixKind.TAINT, FixKind.SELECTOR_DROP, FixKind.SELECTOR_RELAX}
)
"""The kinds of fix that put a pod on other nodes than those that are meant for it."""
_NEARLY: Final = 0.95
_SELECTIONS: Final = (CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY)


class PoolDoesNotGrow(ComparisonCause, frozen=True, kw_only=True):
    """A setting keeps the pod's own pool from growing. `symptom` is what the existing nodes lack."""

    code: str = "NodePool"
    is_decisive: bool = True
    rules_out: frozenset[str] = NODE_CHANGES
    reason: NoScaleUpReason
    symptom: BlockCause
    is_pool_empty: bool = False

    def text(self) -> str:
        """See `BlockCause.text`."""
        return self.symptom.text() if _has_faulty_nodes(self.symptom) else self._pool_text()

    def _pool_text(self) -> str:
        reason = self.reason
        pool = pool_title(reason.autoscaler, reason.pool)
        if not reason.limits:
            return _refusal_text(reason)
        limit = reason.limits[0]
        if limit.cluster_wide:
            return (
                f"{reason.autoscaler} adds no node, "
                f"because of its cluster-wide limit of {limit.plain_maximum} {limit.resource}"
            )
        if reason.autoscaler != AutoscalerName.KARPENTER:
            return f"{pool} is at its maximum size of {limit.maximum}, so {reason.autoscaler} adds no node"
        maximum = format_quantity(limit.resource, limit.maximum)
        return f"{pool} has limits.{limit.resource} set to {maximum}, too low for Karpenter to add a node"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        reason = self.reason
        if _has_faulty_nodes(self.symptom):
            yield Remark("NoScaleUp", self._pool_text())
        if reason.limits and reason.autoscaler == AutoscalerName.KARPENTER:
            first, *others = reason.limits
            yield Remark("PoolLimit", f"the NodePool already uses {first.used} {first.resource}")
            for limit in others:
                maximum = format_quantity(limit.resource, limit.maximum)
                yield Remark(
                    "PoolLimit",
                    f"its limits.{limit.resource} of {maximum} is too low as well, with {limit.used} in use",
                )
        facts = self.symptom.facts()
        if self.is_pool_empty and self.symptom.code in _SELECTIONS:  # the labels of other pools do not matter
            yield Remark("EmptyPool", f"{pool_title(reason.autoscaler, reason.pool)} has no nodes yet")
            yield from (replace(fact, is_aside=True) for fact in facts)
            return
        # One sentence says why the pod needs a new node.
        need = next((fact for fact in facts[1:2] if fact.code == self.symptom.code), facts[0])
        yield from (replace(fact, is_aside=fact is not need) for fact in facts)

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        if not is_at_limit(self.reason):
            return self.reason.remedy
        limit = self.reason.limits[0]
        pool = pool_title(self.reason.autoscaler, self.reason.pool)
        if limit.cluster_wide:
            return f"Raise the cluster-wide limit on {limit.resource} above {limit.plain_maximum}"
        is_karpenter = self.reason.autoscaler == AutoscalerName.KARPENTER
        setting = f"spec.limits.{limit.resource}" if is_karpenter else "the maximum size"
        return f"Raise {setting} of {pool} above {limit.maximum}"


def _refusal_text(reason: NoScaleUpReason) -> str:
    return f"{pool_title(reason.autoscaler, reason.pool)} adds no node, because {reason.clause or reason.message}"


def with_pool_reasons(cause: BlockCause, pod: Pod, reasons: Sequence[NoScaleUpReason]) -> BlockCause:
    """Name the pool that does not grow for a pod whose cluster is gone, as that of a trial is. Only `reasons` tell."""
    if not reasons:
        return cause
    find = Store(()).find
    return _with_own_pool(cause, own_pools(node_demands(pod, find), reasons, (), find))


def _with_own_pool(cause: BlockCause, pools: OwnPools) -> BlockCause:
    """Name the setting that keeps the pod's own pool from growing."""
    if cause.is_decisive:
        return cause
    if (reason := next(_telling_refusals(cause, pools), None)) is None:
        return _with_unknown_pools(cause, pools)
    is_karpenter = reason.autoscaler == AutoscalerName.KARPENTER
    field = "spec.template.spec.requirements" if reason.requirement else ""
    pool_cause = PoolDoesNotGrow(
        owner=NamedObject(kind="NodePool", name=reason.pool) if is_karpenter and reason.pool else None,
        field=("spec.limits" if reason.limits else field) if is_karpenter else "",
        reason=reason,
        symptom=cause,
    )
    if pool_cause.hint():
        return pool_cause
    if not reason.pool or cause.code not in (*SHORTAGES, *_SELECTIONS) or _has_faulty_nodes(cause):
        return cause.with_remarks(Remark("NoScaleUp", _refusal_text(reason)))
    return cause.with_remarks(Remark("NoScaleUp", "", reason=_refusal_text(reason)))


def _telling_refusals(cause: BlockCause, pools: OwnPools) -> Iterator[NoScaleUpReason]:
    """Yield the refusals that say more than the existing nodes do, those with a known remedy first."""
    yield from (reason for reason in (*pools.own, *pools.near) if is_at_limit(reason) or reason.remedy)
    yield from (reason for reason in pools.own if reason.code in (NoScaleUpCode.LIMIT, NoScaleUpCode.UNAVAILABLE))
    for reason in pools.own:
        if reason.is_too_small and cause.code in _SELECTIONS:  # a selector that matches an empty pool is correct
            pool = pool_title(reason.autoscaler, reason.pool)
            yield replace(reason, remedy=f"Lower the pod's requests, or give {pool} an instance type that fits them")


def _has_faulty_nodes(symptom: BlockCause) -> bool:
    """Return whether the pod needs a new node only because its own are down, which is then said first."""
    return isinstance(symptom, FilterRejection) and any(remark.code == NODES_DOWN for remark in symptom.surroundings)


def _with_unknown_pools(cause: BlockCause, pools: OwnPools) -> BlockCause:
    """Warn that a selector which matches no node may be right, and meant for a pool of which too little is known."""
    reasons = [reason for reason in (*pools.own, *pools.unknown) if reason.code == NoScaleUpCode.UNKNOWN]
    if cause.code not in _SELECTIONS or not (names := [reason.pool for reason in reasons if reason.pool]):
        return cause
    hint = (
        f"If the pod is meant for NodePool {format_names(names, 2)}, check that its requirements allow an instance "
        "type that fits the pod"
    )
    if groups := [reason.pool for reason in pools.unknown if reason.autoscaler != AutoscalerName.KARPENTER]:
        hint = (
            f"If the pod is meant for node group {format_names(groups, 2)}, check that the group's cloud tags or "
            "template declare every label and resource that the pod needs"
        )
    return cause.with_remarks(Remark("UnknownPool", "", f"{hint}. Otherwise, {lower_first(cause.hint())}"))


class NewNodeTooSmall(PoolDoesNotGrow, frozen=True, kw_only=True):
    """No existing node could hold the pod, and the closest that an autoscaler could add has too little as well.

    Attributes:
        request: The field that sets the request, if lowering it alone would do.
        requests: The amounts that are too large, in words.
    """

    request: Setting | None
    requests: str

    def text(self) -> str:
        """See `BlockCause.text`."""
        pool = pool_title(self.reason.autoscaler, self.reason.pool)
        return f"it requests {self.requests}, but even a new node of {pool} has only {self._amounts} free"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`. What holds the resources of the existing nodes does not matter."""
        yield from (remark for remark in self.symptom.details() if remark.code == "DefaultRequest")
        yield Remark("NoScaleUp", _refusal_text(self.reason))
        yield Remark("ExistingNodes", "no existing node has enough either, even if other pods moved away")

    @property
    def _amounts(self) -> str:
        return format_names([f"{format_resource_amount(*pair)} {pair[0]}" for pair in self.reason.shortages])

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        pool = pool_title(self.reason.autoscaler, self.reason.pool)
        return f"Give {pool} a larger instance type, or request at most {self._amounts}"

    def candidates(self) -> Iterator[CandidateStep]:
        """See `BlockCause.candidates`."""
        if self.request and self.request.object:
            amount = format_resource_amount(*self.reason.shortages[0])
            text = f"Lower the cpu request to {amount}, which a new node has free"
            operation = add_op(amount, *split_pointer(self.request.path))
            yield patch_candidate(FixKind.REQUEST, text, self.request.object, operation)


def _too_small_for_new_nodes(cause: BlockCause, facts: PodFacts) -> NewNodeTooSmall | None:
    """Detect a shortage that freeing existing nodes would not end. A request beyond every node says that itself."""
    pools = [reason for reason in facts.pools.own if reason.shortages and all(free for _, free in reason.shortages)]
    if cause.is_decisive or cause.code != CauseCode.INSUFFICIENT_RESOURCE or not pools:
        return None
    reason = min(pools, key=lambda reason: len(reason.shortages))
    if (facts.main.too_large and facts.main.cause.key in dict(reason.shortages)) or _fits_emptied_node(facts):
        return None
    is_karpenter = reason.autoscaler == AutoscalerName.KARPENTER
    return NewNodeTooSmall(
        owner=NamedObject(kind="NodePool", name=reason.pool) if is_karpenter else None,
        field="spec.template.spec.requirements" if is_karpenter else "",
        after_hint=facts.symptom.after_hint,
        reason=reason,
        symptom=cause,
        requests=listed(
            [amount_phrase(name, facts.pod.pod_class.requests.get(name, 0)) for name, _ in reason.shortages]
        ),
        request=_reducible_request(facts, reason),
    )


def _fits_emptied_node(facts: PodFacts) -> bool:
    cluster = facts.session.cluster
    requests = facts.pod.pod_class.requests

    def fits(row: int) -> bool:
        records = (cluster.pods.records[pod] for pod in cluster.usage.pods[row])
        taken = [record.pod_class.requests for record in records if not is_movable(record)]
        node = cluster.nodes.objects[row]
        return all(
            amount + sum(other.get(name, 0) for other in taken) <= allocatable_amount(node, name)
            for name, amount in requests.items()
        )

    rows = map(cluster.nodes.row_of.get, facts.narrowing.nodes)
    return any(fits(row) for row in rows if row is not None)


def _reducible_request(facts: PodFacts, reason: NoScaleUpReason) -> Setting | None:
    """Return the only cpu request, if a modest cut is all that it takes. Less memory could kill the pod."""
    (resource, free), *others = reason.shortages
    objects = facts.session.cluster.objects
    fields = request_fields(facts.pod.pod, resource, objects)
    if others or resource != CPU or len(fields) != 1 or 2 * free < facts.pod.pod_class.requests[CPU]:
        return None
    if (facts.main.cause.key == CPU) and (facts.main.closest_free or 0) >= _NEARLY * free:
        return None  # the general fix has nearly the same value, and needs no new node
    is_written = FieldSources(facts.pod.pod, objects).source_of(fields[0]) == fields[0]
    request = in_workload(fields[0], named(facts.workload)) if is_written else None
    return request if request and request.path else None


class GroupHasOtherLabel(PoolDoesNotGrow, frozen=True, kw_only=True):
    """The pod tolerates the taints of an empty node group, but selects another value of one of its labels."""

    label: str
    selected: str
    offered: str

    def text(self) -> str:
        """See `BlockCause.text`."""
        return f"its nodeSelector asks for {self.selected}, but node group {self.reason.pool} has {self.offered}"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        yield Remark(
            "NoScaleUp",
            f"the group is at 0 nodes, and gets one only if its label {self.label} matches the pod's nodeSelector",
        )

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return (
            f"Set {self.label} to {self.offered} in the nodeSelector, if the pod can use such a node. "
            f"Otherwise, add a node group with {self.selected}"
        )

    def candidates(self) -> Iterator[CandidateStep]:
        """See `BlockCause.candidates`."""
        patch = PodPatch((add_op(self.offered, "spec", "nodeSelector", self.label),))
        yield CandidateStep(
            FixKind.SETTING,
            f"Select {self.offered}",
            (patch,),
            consequence="Check that the pod can run on such a node.",
        )


def _with_group_label(cause: BlockCause, facts: PodFacts) -> BlockCause:
    if type(cause) is not PoolDoesNotGrow:
        return cause
    labels = dict(cause.reason.template_labels)
    for key, value in (facts.written_spec.node_selector or {}).items():
        if labels.get(key, value) != value:
            return GroupHasOtherLabel(**asdict(cause), label=key, selected=value, offered=labels[key])
    return cause


def with_scale_up(cause: BlockCause, facts: PodFacts) -> BlockCause:
    """Add what the autoscalers decide, and a recorded refusal that the simulation cannot explain."""
    cause = _with_group_label(_with_own_pool(cause, facts.pools), facts)
    cause = _too_small_for_new_nodes(cause, facts) or cause
    if type(cause) is PoolDoesNotGrow and cause.owner and cause.reason in facts.pools.own:
        used_pools = {node.metadata.labels.get(NODE_POOL) for node in facts.session.cluster.nodes.objects}
        cause = replace(cause, is_pool_empty=cause.reason.pool not in used_pools)
    refusal = next((record for record in facts.records if record.reason == "NotTriggerScaleUp"), None)
    if cause.is_decisive or refusal is None:
        return cause
    remark = Remark("ScaleUpDeclined", "Cluster Autoscaler declined to add a node")
    if any(other.code == "NoScaleUp" and other.reason for other in cause.remarks):
        return cause.with_remarks(replace(remark, is_detail=True))
    quote = f"Cluster Autoscaler reports {refusal.text}" if refusal.message else ""
    if NO_GROUP_CONSIDERED.targets(refusal.message):
        quote = "Cluster Autoscaler considered no node group for the pod"
    if not (groups := [reason.pool for reason in facts.pools.unknown]):
        return cause.with_remarks(replace(remark, text=quote or remark.text))
    hint = (
        f"Check that the cloud tags or template of node group {format_names(groups, 2)} declare every label and "
        "resource that the pod needs. Cluster Autoscaler knows an empty group only from those"
    )
    cause = replace(cause, code="NodePool", is_decisive=True, rules_out=NODE_CHANGES, after_hint="")
    return cause.with_remarks(
        replace(remark, text=quote, hint=hint, reason=remark.text + ", although a node group is empty")
    )
