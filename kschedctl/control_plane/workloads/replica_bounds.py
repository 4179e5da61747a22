"""The replica counts that HorizontalPodAutoscalers and KEDA ScaledObjects allow."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from msgspec import Struct

from kschedctl.control_plane.workloads.workload import WorkloadKey, workload_key
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.reporting.proposal import Proposal, ProposedPatch
from kschedctl.objects.workload_autoscalers import KEDA_PAUSED_REPLICAS, HorizontalPodAutoscaler, ScaledObject
from kschedctl.products.scaling_annotations import FORCED_ACTIVATION, PAUSED, PAUSED_SCALE_IN, PAUSED_SCALE_OUT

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
        scales_out: Whether load can raise the count.
        scales_in: Whether a lack of load can lower it.
    """

    source: Autoscaler
    minimum: int
    maximum: int
    stays_at_zero: bool = False
    scales_from_zero: bool = True
    paused: bool = False
    has_default_maximum: bool = False
    scales_out: bool = True
    scales_in: bool = True

    def clamp(self, replicas: int) -> int:
        """Return the count that the autoscaler enforces regardless of metrics."""
        if self.paused or (replicas == 0 and self.stays_at_zero):
            return replicas
        return min(max(replicas, self.minimum), self.maximum)

    def at_load(self, replicas: int, *, is_peak: bool) -> int:
        """Return the count that the highest or the lowest load leads to."""
        if is_peak:
            return self.maximum if self.scales_out else self.clamp(replicas)
        return self.minimum if self.scales_in else self.clamp(replicas)

    def is_active(self, replicas: int) -> bool:
        """Return whether load can change this count."""
        return not self.paused and (replicas > 0 or self.scales_from_zero)

    def field_of(self, bound: Literal["min", "max"]) -> str:
        """Return the field in the autoscaler's spec that sets a bound."""
        return f"{bound}ReplicaCount" if isinstance(self.source, ScaledObject) else f"{bound}Replicas"

    def raised(self, bound: Literal["min", "max"], replicas: int) -> Proposal:
        """Return the proposal to raise a bound."""
        key = workload_key(self.source)
        patch = ProposedPatch.of(key, add_op(replicas, "spec", self.field_of(bound)))
        instruction = f"Raise {self.field_of(bound)} of {key.in_words} to {replicas}"
        return Proposal(instruction, "The application must support that many replicas.", [patch], names_object=True)

    def __str__(self) -> str:
        default_note = ", KEDA's default maximum" if self.has_default_maximum else ""
        return f"{workload_key(self.source)} ({self.minimum} to {self.maximum}{default_note})"


def scale_target_key(autoscaler: Autoscaler) -> WorkloadKey:
    """Return the workload that an autoscaler scales."""
    scale_target_ref = autoscaler.spec.scale_target_ref
    return WorkloadKey(scale_target_ref.kind or "Deployment", autoscaler.namespace, scale_target_ref.name)


def bounds_by_target(autoscalers: Iterable[Autoscaler]) -> dict[WorkloadKey, ReplicaBounds]:
    """Return one range per workload. A ScaledObject overrides its generated HPA; otherwise the highest wins."""
    ranked_bounds = sorted(
        map(_replica_bounds, autoscalers),
        key=lambda own: (isinstance(own.source, ScaledObject), own.minimum, own.maximum, own.source.name),
    )
    return dict(sorted({scale_target_key(bounds.source): bounds for bounds in ranked_bounds}.items()))


def _replica_bounds(autoscaler: Autoscaler) -> ReplicaBounds:
    if isinstance(autoscaler, HorizontalPodAutoscaler):
        owner = autoscaler.metadata.controller
        min_replicas = autoscaler.spec.min_replicas
        scales_from_zero = min_replicas == 0 or (owner is not None and owner.kind == "ScaledObject")
        maximum = autoscaler.spec.max_replicas
        return ReplicaBounds(autoscaler, min_replicas, maximum, stays_at_zero=True, scales_from_zero=scales_from_zero)
    spec = autoscaler.spec
    annotations = autoscaler.metadata.annotations
    if (paused_replicas := annotations.get(KEDA_PAUSED_REPLICAS, "")).isdecimal():
        return ReplicaBounds(autoscaler, int(paused_replicas), int(paused_replicas))
    scales_out = not PAUSED_SCALE_OUT.is_on(annotations)
    is_forced = scales_out and FORCED_ACTIVATION.is_on(annotations)
    return ReplicaBounds(
        autoscaler,
        max(spec.min_replica_count, int(is_forced)),
        spec.maximum,
        stays_at_zero=spec.idle_replica_count == 0 and not is_forced,
        scales_from_zero=scales_out,
        paused=PAUSED.is_on(annotations),
        has_default_maximum=spec.max_replica_count is None,
        scales_out=scales_out,
        scales_in=not PAUSED_SCALE_IN.is_on(annotations),
    )
