"""Inference of feature gates from cluster objects.

The API server drops a field whose gate is off, so a stored field shows that its gate is on.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from kschedctl.objects.dra import ResourceSlice
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup

_GatedField = tuple[str, str, Callable[[Any], object]]

_PREEMPTION_POLICY_FIELD: Final[_GatedField] = (
    "spec.preemptionPolicy",
    "PodGroupPreemptionPolicy",
    lambda group: group.spec.preemption_policy is not None,
)
_GATED_FIELDS_BY_KIND: Final[Mapping[type[TopLevel], tuple[_GatedField, ...]]] = {
    Pod: (
        ("spec.schedulingGroup", "GenericWorkload", lambda pod: pod.spec.scheduling_group is not None),
        ("spec.workloadRef", "GenericWorkload", lambda pod: pod.spec.workload_ref is not None),
    ),
    PodGroup: (
        (
            "spec.schedulingConstraints",
            "TopologyAwareWorkloadScheduling",
            lambda group: group.spec.scheduling_constraints is not None,
        ),
        ("spec.resourceClaims", "DRAWorkloadResourceClaims", lambda group: group.spec.resource_claims),
        (
            "spec.parentCompositePodGroupName",
            "CompositePodGroup",
            lambda group: group.spec.parent_composite_pod_group_name is not None,
        ),
        _PREEMPTION_POLICY_FIELD,
    ),
    CompositePodGroup: (_PREEMPTION_POLICY_FIELD,),
    ResourceSlice: (
        (
            "a device with nodeAllocatableResources",
            "DRANodeAllocatableResources",
            lambda item: any(device.node_allocatable_resources for device in item.spec.devices),
        ),
    ),
}
"""For each kind, its gated fields: the field path, the feature gate, and a test for whether the field is set."""

INFERABLE_GATES: Final = frozenset(gate for shown in _GATED_FIELDS_BY_KIND.values() for _, gate, _ in shown)
"""The feature gates that can be inferred."""


def infer_gates(objects: Iterable[TopLevel]) -> dict[str, str]:
    """Return the inferred feature gates, each with its evidence: `Pod default/a has spec.x`."""
    evidence_by_gate: dict[str, str] = {}
    for obj in objects:
        for field, gate, is_set in _GATED_FIELDS_BY_KIND.get(type(obj), ()):
            if gate not in evidence_by_gate and is_set(obj):
                kind = KIND_BY_TYPE[type(obj)]
                evidence_by_gate[gate] = f"{kind.kind} {obj.full_name if kind.namespaced else obj.name} has {field}"
    return evidence_by_gate
