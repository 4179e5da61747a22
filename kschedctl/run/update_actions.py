"""Classify node and pod updates into the actions that the scheduling queue distinguishes."""

from __future__ import annotations

from kschedctl.cluster.pod_table import PodRecord
from kschedctl.framework.cluster_event import Action
from kschedctl.objects.meta import Condition
from kschedctl.objects.node import Node
from kschedctl.objects.quantity import Quantity, parse_quantity


def node_scheduling_properties_change(old: Node, new: Node) -> list[Action]:
    """Return the actions of a node update, in the order in which the queue receives them."""
    was_uncordoned = old.spec.unschedulable and not new.spec.unschedulable
    checks = [
        # Upstream reports an uncordon as a taint change.
        (Action.UPDATE_NODE_TAINT, was_uncordoned),
        (Action.UPDATE_NODE_ALLOCATABLE, _allocatable(old) != _allocatable(new)),
        (Action.UPDATE_NODE_LABEL, old.metadata.labels != new.metadata.labels),
        (Action.UPDATE_NODE_TAINT, old.spec.taints != new.spec.taints),
        (
            Action.UPDATE_NODE_CONDITION,
            _condition_statuses(old.status.conditions) != _condition_statuses(new.status.conditions),
        ),
        (Action.UPDATE_NODE_ANNOTATION, old.metadata.annotations != new.metadata.annotations),
        (
            Action.UPDATE_NODE_DECLARED_FEATURE,
            old.status.declared_features != new.status.declared_features,
        ),
        (
            Action.UPDATE_NODE_PREEMPTION_POLICY,
            old.spec.pod_preemption_policy != new.spec.pod_preemption_policy,
        ),
    ]
    return [action for action, changed in checks if changed]


def _allocatable(node: Node) -> dict[str, Quantity]:
    return {name: parse_quantity(raw) for name, raw in node.status.allocatable.items()}


def _condition_statuses(conditions: tuple[Condition, ...]) -> dict[str, str]:
    return {condition.type: condition.status for condition in conditions}


def pod_scheduling_properties_change(old: PodRecord, new: PodRecord) -> list[Action]:
    """Return the actions of a pod update in delivery order, or a generic update if none applies."""
    before, after = old.pod, new.pod
    checks = [
        (Action.UPDATE_POD_LABEL, before.labels != after.labels),
        (Action.UPDATE_POD_SCALE_DOWN, _is_scale_down(old, new)),
        (
            Action.UPDATE_POD_SCHEDULING_GATES_ELIMINATED,
            bool(before.spec.scheduling_gates) and not after.spec.scheduling_gates,
        ),
        # Upstream compares only the number of tolerations.
        (Action.UPDATE_POD_TOLERATION, len(before.spec.tolerations) != len(after.spec.tolerations)),
        (Action.UPDATE_POD_GENERATED_RESOURCE_CLAIM, _claim_statuses(old) != _claim_statuses(new)),
    ]
    return [action for action, changed in checks if changed] or [Action.UPDATE]


def _is_scale_down(old: PodRecord, new: PodRecord) -> bool:
    if old.pod_class.demand is new.pod_class.demand:
        return False
    after = new.pod_class.quantities
    return any(
        name not in after or before.milli_value() > after[name].milli_value()
        for name, before in old.pod_class.quantities.items()
    )


def _claim_statuses(record: PodRecord) -> tuple[object, object]:
    status = record.pod.status
    return status.resource_claim_statuses, status.extended_resource_claim_status
