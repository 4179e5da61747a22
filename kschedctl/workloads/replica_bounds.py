"""The replica counts that HorizontalPodAutoscalers and KEDA ScaledObjects allow."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from kschedctl.objects.workload_autoscalers import (
    KEDA_PAUSED,
    KEDA_PAUSED_REPLICAS,
    HorizontalPodAutoscaler,
    ScaledObject,
)
from kschedctl.workloads.workload import WorkloadKey, workload_key

Autoscaler = HorizontalPodAutoscaler | ScaledObject


class ReplicaBounds(Struct, frozen=True):
    """An autoscaler's range.

    Attributes:
        source: The autoscaler.
        minimum: The lowest count while it is active.
        maximum: The highest count.
        stays_at_zero: Whether a workload with no replicas stays so without load.
        scales_from_zero: Whether load starts a workload with no replicas.
        paused: Whether it leaves the count alone.
        has_default_maximum: Whether the maximum is only KEDA's default.
    """

    source: Autoscaler
    minimum: int
    maximum: int
    stays_at_zero: bool = False
    scales_from_zero: bool = True
    paused: bool = False
    has_default_maximum: bool = False

    def clamp(self, replicas: int) -> int:
        """Return the count that the autoscaler enforces regardless of metrics."""
        if self.paused or (replicas == 0 and self.stays_at_zero):
            return replicas
        return min(max(replicas, self.minimum), self.maximum)

    def is_active(self, replicas: int) -> bool:
        """Return whether load can change this count."""
        return not self.paused and (replicas > 0 or self.scales_from_zero)

    def __str__(self) -> str:
        default = ", KEDA's default maximum" if self.has_default_maximum else ""
        return f"{workload_key(self.source)} ({self.minimum} to {self.maximum}{default})"


def scale_target_key(autoscaler: Autoscaler) -> WorkloadKey:
    """Return the workload that an autoscaler scales."""
    reference = autoscaler.spec.scale_target_ref
    return WorkloadKey(reference.kind or "Deployment", autoscaler.namespace, reference.name)


def bounds_by_target(autoscalers: Iterable[Autoscaler]) -> dict[WorkloadKey, ReplicaBounds]:
    """Return one range per workload. A ScaledObject overrides its generated HPA; otherwise the highest wins."""
    ranked = sorted(
        map(_replica_bounds, autoscalers),
        key=lambda b: (isinstance(b.source, ScaledObject), b.minimum, b.maximum),
    )
    return dict(sorted({scale_target_key(bounds.source): bounds for bounds in ranked}.items()))


def _replica_bounds(source: Autoscaler) -> ReplicaBounds:
    if isinstance(source, HorizontalPodAutoscaler):
        owner, minimum = source.metadata.controller, source.spec.min_replicas
        from_zero = minimum == 0 or (owner is not None and owner.kind == "ScaledObject")
        return ReplicaBounds(
            source, minimum, source.spec.max_replicas, stays_at_zero=True, scales_from_zero=from_zero
        )
    spec, annotations = source.spec, source.metadata.annotations
    if (fixed := annotations.get(KEDA_PAUSED_REPLICAS, "")).isdecimal():
        return ReplicaBounds(source, int(fixed), int(fixed))
    return ReplicaBounds(
        source,
        spec.min_replica_count,
        spec.maximum,
        stays_at_zero=spec.idle_replica_count == 0,
        paused=annotations.get(KEDA_PAUSED, "false").lower() not in ("false", "f", "0"),
        has_default_maximum=spec.max_replica_count is None,
    )
