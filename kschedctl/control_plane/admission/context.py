"""The cluster state that admission depends on."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from msgspec import Struct, field

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.objects.core import LimitRange, PriorityClass, RuntimeClass
from kschedctl.objects.meta import ObjectMeta


def _system_class(name: str, value: int) -> PriorityClass:
    return PriorityClass(metadata=ObjectMeta(name=name), value=value)


SYSTEM_PRIORITY_CLASSES = (
    _system_class("system-node-critical", 2_000_001_000),
    _system_class("system-cluster-critical", 2_000_000_000),
)
"""The PriorityClasses that exist in every cluster, even if the input does not list them."""


class AdmissionContext(Struct, frozen=True):
    """The cluster objects and API server feature gates that affect a new pod."""

    gates: AdmissionGates
    priority_classes: Mapping[str, PriorityClass] = field(default_factory=dict)
    """PriorityClasses by name, including the two system classes."""
    default_priority_class: PriorityClass | None = None
    """The `globalDefault` class, if any."""
    runtime_classes: Mapping[str, RuntimeClass] = field(default_factory=dict)
    """RuntimeClasses by name."""
    limit_ranges: Mapping[str, tuple[LimitRange, ...]] = field(default_factory=dict)
    """LimitRanges by namespace, sorted by name."""
    missing_classes_refuse: bool = True
    """Whether to reject a pod whose PriorityClass or RuntimeClass is missing, rather than ignore the name."""

    @classmethod
    def of(
        cls,
        gates: AdmissionGates,
        *,
        priority_classes: Iterable[PriorityClass] = (),
        runtime_classes: Iterable[RuntimeClass] = (),
        limit_ranges: Iterable[LimitRange] = (),
        missing_classes_refuse: bool = True,
    ) -> AdmissionContext:
        """Build the context from a cluster's objects.

        If several PriorityClasses set `globalDefault`, the lowest value wins. The API server's choice among
        equal values, and among LimitRanges, is arbitrary; here the first by name wins.
        """
        sorted_classes = sorted(
            (*SYSTEM_PRIORITY_CLASSES, *priority_classes), key=lambda priority_class: priority_class.name
        )
        default_classes = [priority_class for priority_class in sorted_classes if priority_class.global_default]
        ranges_by_namespace: dict[str, tuple[LimitRange, ...]] = {}
        for limit_range in sorted(limit_ranges, key=lambda limit_range: limit_range.name):
            namespace = limit_range.namespace
            ranges_by_namespace[namespace] = (*ranges_by_namespace.get(namespace, ()), limit_range)
        return cls(
            gates,
            priority_classes={priority_class.name: priority_class for priority_class in sorted_classes},
            default_priority_class=min(default_classes, key=lambda priority_class: priority_class.value, default=None),
            runtime_classes={runtime_class.name: runtime_class for runtime_class in runtime_classes},
            limit_ranges=ranges_by_namespace,
            missing_classes_refuse=missing_classes_refuse,
        )
