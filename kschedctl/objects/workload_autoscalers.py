"""Workload autoscalers: HorizontalPodAutoscaler, KEDA's ScaledObject and VerticalPodAutoscaler."""

from __future__ import annotations

import re
from typing import Final

from msgspec import field

from kschedctl.objects.meta import (
    Int32,
    KubeObject,
    LabelSelector,
    OpaqueField,
    RawQuantity,
    ResourceList,
    TimedCondition,
    TopLevel,
)

KEDA_PAUSED: Final = "autoscaling.keda.sh/paused"
KEDA_PAUSED_REPLICAS: Final = "autoscaling.keda.sh/paused-replicas"
KEDA_DEFAULT_MAX: Final = 100
THRESHOLD: Final = re.compile(r"[0-9]{1,12}(\.[0-9]{1,9})?(m|k|[MG]|[KMG]i)?")


class AutoscalerTarget(KubeObject, frozen=True):
    """The workload that an autoscaler manages, in the autoscaler's namespace."""

    kind: str = ""
    name: str = ""

    unread_fields = "apiVersion envSourceContainerName"


class MetricValue(OpaqueField, frozen=True):
    """The target or the current value of a metric. Only a utilization depends on the requests."""

    average_utilization: Int32 | None = None
    average_value: RawQuantity | None = None
    value: RawQuantity | None = None

    unread_fields = "type"


class ResourceMetric(OpaqueField, frozen=True):
    """A metric of cpu or memory, for whole pods unless it names a container."""

    name: str = ""
    container: str = ""
    target: MetricValue = MetricValue()
    current: MetricValue = MetricValue()


class MetricIdentifier(OpaqueField, frozen=True):
    """The name and the labels of a time series."""

    name: str = ""
    selector: LabelSelector | None = None


class CustomMetric(OpaqueField, frozen=True):
    """A metric of the type External, Pods or Object, whose value does not depend on the requests."""

    metric: MetricIdentifier = MetricIdentifier()
    described_object: AutoscalerTarget = AutoscalerTarget()
    target: MetricValue = MetricValue()
    current: MetricValue = MetricValue()


class AutoscalerMetric(OpaqueField, frozen=True):
    """One entry of `spec.metrics` or `status.currentMetrics`."""

    resource: ResourceMetric | None = None
    container_resource: ResourceMetric | None = None
    external: CustomMetric | None = None
    pods: CustomMetric | None = None
    object: CustomMetric | None = None

    unread_fields = "type"


class ScalingRules(OpaqueField, frozen=True):
    """`spec.behavior.scaleUp`. Its policies and its window only delay the result."""

    select_policy: str = ""
    tolerance: RawQuantity = "0.1"

    unread_fields = "policies stabilizationWindowSeconds"


class ScalingBehavior(OpaqueField, frozen=True):
    """`spec.behavior`."""

    scale_up: ScalingRules = ScalingRules()

    unread_fields = "scaleDown"


class HorizontalPodAutoscalerStatus(KubeObject, frozen=True):
    """`status` of a HorizontalPodAutoscaler."""

    current_metrics: tuple[AutoscalerMetric, ...] | None = None
    current_cpu_utilization_percentage: Int32 | None = field(default=None, name="currentCPUUtilizationPercentage")
    conditions: tuple[TimedCondition, ...] = ()


class HorizontalPodAutoscalerSpec(KubeObject, frozen=True):
    """`spec` of a HorizontalPodAutoscaler."""

    scale_target_ref: AutoscalerTarget = AutoscalerTarget()
    min_replicas: Int32 = 1
    max_replicas: Int32 = 0
    metrics: tuple[AutoscalerMetric, ...] = ()
    behavior: ScalingBehavior = ScalingBehavior()
    target_cpu_utilization_percentage: Int32 | None = field(default=None, name="targetCPUUtilizationPercentage")


class HorizontalPodAutoscaler(TopLevel, frozen=True):
    """autoscaling/v1 or v2 HorizontalPodAutoscaler."""

    spec: HorizontalPodAutoscalerSpec = HorizontalPodAutoscalerSpec()
    status: HorizontalPodAutoscalerStatus = HorizontalPodAutoscalerStatus()


class KedaFallback(KubeObject, frozen=True):
    """`spec.fallback`: the replica count while a trigger fails."""

    replicas: Int32 = 0
    behavior: str = ""

    unread_fields = "failureThreshold"

    @property
    def can_scale_up(self) -> bool:
        """Whether it can raise the count to `replicas`."""
        return self.behavior not in ("currentReplicas", "currentReplicasIfLower", "scalingModifiers")


class KedaTriggerMetadata(OpaqueField, frozen=True):
    """The settings of a trigger. They can hold credentials, so only amounts and a container's name are read.

    Each scaler in kedacore/keda v2.20.2, pkg/scalers, has its own name for the threshold. These are the common ones.
    """

    desired_replicas: Int32 | str = 0
    container_name: str = ""
    lag_threshold: float | str = ""
    list_length: float | str = ""
    message_count: float | str = ""
    pending_entries_count: float | str = ""
    query_value: float | str = ""
    queue_length: float | str = ""
    target_metric_value: float | str = ""
    target_query_value: float | str = ""
    target_queue_size: float | str = ""
    target_value: float | str = ""
    threshold: float | str = ""
    value: float | str = ""

    @property
    def thresholds(self) -> dict[str, str]:
        """The thresholds that are set to an amount, by field."""
        texts = {name: str(getattr(self, name)).removesuffix(".0") for name in _THRESHOLD_FIELDS}
        return {name: text for name, text in texts.items() if THRESHOLD.fullmatch(text)}


_THRESHOLD_FIELDS: Final = tuple(
    name for name in KedaTriggerMetadata.__struct_fields__ if name not in ("desired_replicas", "container_name")
)


class KedaTrigger(OpaqueField, frozen=True):
    """One entry of `spec.triggers`."""

    metadata: KedaTriggerMetadata = KedaTriggerMetadata()
    type: str = ""
    metric_type: str = ""

    @property
    def desired_replicas(self) -> int:
        """The count during a cron trigger's window, or 0."""
        text = str(self.metadata.desired_replicas)
        return int(text) if text.isascii() and text.isdecimal() and len(text) < 10 else 0


class ScaledObjectSpec(KubeObject, frozen=True):
    """`spec` of a ScaledObject."""

    scale_target_ref: AutoscalerTarget = AutoscalerTarget()
    min_replica_count: Int32 = 0
    max_replica_count: Int32 | None = None
    idle_replica_count: Int32 | None = None
    fallback: KedaFallback | None = None
    triggers: tuple[KedaTrigger, ...] = ()

    unread_fields = "advanced cooldownPeriod initialCooldownPeriod pollingInterval"

    @property
    def scheduled_replicas(self) -> int:
        """The highest count that a cron trigger asks for, or 0."""
        return max((trigger.desired_replicas for trigger in self.triggers), default=0)

    @property
    def maximum(self) -> int:
        """`maxReplicaCount`, or KEDA's default."""
        return KEDA_DEFAULT_MAX if self.max_replica_count is None else self.max_replica_count


class ScaledObject(TopLevel, frozen=True):
    """keda.sh/v1alpha1 ScaledObject."""

    spec: ScaledObjectSpec = ScaledObjectSpec()


class VpaEvictionRequirement(KubeObject, frozen=True):
    """One entry of `evictionRequirements`. Only its presence is read."""

    unread_fields = "changeRequirement resources"


class VpaUpdatePolicy(KubeObject, frozen=True):
    """`spec.updatePolicy`."""

    update_mode: str = ""
    min_replicas: Int32 | None = None
    eviction_requirements: tuple[VpaEvictionRequirement, ...] = ()

    unread_fields = "evictAfterOOMSeconds"


class VpaStartupBoost(KubeObject, frozen=True):
    """`startupBoost`. Only its presence is read."""

    unread_fields = "cpu"


class VpaContainerPolicy(KubeObject, frozen=True):
    """Limits on the recommendation for one container, or for all others if the name is `*`."""

    container_name: str = ""
    mode: str = ""
    min_allowed: ResourceList = {}
    max_allowed: ResourceList = {}
    controlled_resources: tuple[str, ...] | None = None
    controlled_values: str = ""
    startup_boost: VpaStartupBoost | None = None

    unread_fields = "memoryAggregationIntervalCount memoryAggregationIntervalSeconds oomBumpUpRatio oomMinBumpUp"


class VpaResourcePolicy(KubeObject, frozen=True):
    """`spec.resourcePolicy`."""

    container_policies: tuple[VpaContainerPolicy, ...] = ()


class VpaSpec(KubeObject, frozen=True):
    """`spec` of a VerticalPodAutoscaler."""

    target_ref: AutoscalerTarget = AutoscalerTarget()
    update_policy: VpaUpdatePolicy = VpaUpdatePolicy()
    resource_policy: VpaResourcePolicy = VpaResourcePolicy()
    startup_boost: VpaStartupBoost | None = None

    unread_fields = "recommenders"


class VpaContainerRecommendation(KubeObject, frozen=True):
    """The recommended requests of one container."""

    container_name: str = ""
    target: ResourceList = {}
    lower_bound: ResourceList = {}
    upper_bound: ResourceList = {}


class VpaRecommendation(KubeObject, frozen=True):
    """`status.recommendation`."""

    container_recommendations: tuple[VpaContainerRecommendation, ...] = ()


class VpaStatus(KubeObject, frozen=True):
    """`status` of a VerticalPodAutoscaler."""

    recommendation: VpaRecommendation = VpaRecommendation()


class VerticalPodAutoscaler(TopLevel, frozen=True):
    """autoscaling.k8s.io/v1 VerticalPodAutoscaler."""

    spec: VpaSpec = VpaSpec()
    status: VpaStatus = VpaStatus()
