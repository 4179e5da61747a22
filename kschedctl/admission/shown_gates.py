"""Inference of feature gates from cluster objects.

The API server drops a field whose gate is off, so a stored field shows that its gate is on.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from kschedctl.objects.groups import CompositePodGroup, PodGroup
from kschedctl.objects.kinds import BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.resource import ResourceSlice

_Shown = tuple[str, str, Callable[[Any], object]]

_POLICY: Final[_Shown] = (
    "spec.preemptionPolicy",
    "PodGroupPreemptionPolicy",
    lambda group: group.spec.preemption_policy is not None,
)
_SHOWN_BY: Final[Mapping[type[TopLevel], tuple[_Shown, ...]]] = {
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
        _POLICY,
    ),
    CompositePodGroup: (_POLICY,),
    ResourceSlice: (
        (
            "a device with nodeAllocatableResources",
            "DRANodeAllocatableResources",
            lambda item: any(device.node_allocatable_resources for device in item.spec.devices),
        ),
    ),
}
"""For each kind, its gated fields: the field path, the feature gate, and a test for whether the field is set."""

SHOWN: Final = frozenset(gate for shown in _SHOWN_BY.values() for _, gate, _ in shown)
"""The feature gates that can be inferred."""


def shown_gates(objects: Iterable[TopLevel]) -> dict[str, str]:
    """Return the inferred feature gates, each with its evidence: `Pod default/a has spec.x`."""
    found: dict[str, str] = {}
    for obj in objects:
        for field, gate, has_it in _SHOWN_BY.get(type(obj), ()):
            if gate not in found and has_it(obj):
                kind = BY_TYPE[type(obj)]
                found[gate] = f"{kind.kind} {obj.full_name if kind.namespaced else obj.name} has {field}"
    return found
