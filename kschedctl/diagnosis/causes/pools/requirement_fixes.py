"""Propose to widen the requirement of a Karpenter NodePool that excludes every node which would suit a pod.

For example, the pod's volume is in zone c, and the NodePool requires zone `In [a, b]`. The candidate adds c to that
list. No value is ever taken away, because Karpenter would replace the nodes that have it. The caller tests each
candidate.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.patches.json_patch import Operation, add_op, remove_op

_MAX_LABELS: Final = 3
_REQUIREMENTS: Final = ("spec", "template", "spec", "requirements")
_BOUND_OFFSETS: Final = {"Lt": 1, "Lte": 0, "Gt": -1, "Gte": 0}
"""What to add to a value to get the tightest bound that allows the value."""


def requirement_fixes(pool: NodePool, labels: Sequence[tuple[str, str]]) -> Iterator[CandidateStep]:
    """Yield a candidate for each of the first `labels`, which lets the pool launch nodes with that label."""
    for key, value in labels[:_MAX_LABELS]:
        if operations := tuple(_allowing(pool, key, value)):
            yield CandidateStep(
                FixKind.SETTING,
                f"Allow {key}={value} in the requirements of NodePool {pool.name}",
                (ObjectPatch(Reference("NodePool", "", pool.name), operations),),
                consequence="Its other pods can then get such nodes too.",
                dedup_key=key,
            )


def _allowing(pool: NodePool, key: str, value: str) -> Iterator[Operation]:
    """Yield an operation for each requirement that excludes a label, the last first so that no index shifts."""
    for index, rule in reversed(list(enumerate(pool.spec.template.spec.requirements))):
        if rule.key != key:
            continue
        path = (*_REQUIREMENTS, index)
        if rule.operator == "In" and value not in rule.values:
            yield add_op(value, *path, "values", "-")
        elif rule.operator == "NotIn" and value in rule.values:
            yield remove_op(*path, "values", rule.values.index(value)) if len(rule.values) > 1 else remove_op(*path)
        elif rule.operator in _BOUND_OFFSETS and value.isdecimal():
            old_bound = int(rule.values[0])
            new_bound = int(value) + _BOUND_OFFSETS[rule.operator]
            is_wider = new_bound > old_bound if rule.operator in ("Lt", "Lte") else new_bound < old_bound
            if is_wider:
                yield add_op([str(new_bound)], *path, "values")
