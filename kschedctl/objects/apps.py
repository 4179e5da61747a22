"""Workloads: the objects whose controllers create pods."""

from kschedctl.objects.cluster_autoscaler import AutoscalerCommand
from kschedctl.objects.int_or_percent import IntOrPercent
from kschedctl.objects.meta import (
    Int32,
    Int64,
    KubeObject,
    LabelSelector,
    ObjectMeta,
    OpaqueField,
    TimedCondition,
    TopLevel,
)
from kschedctl.objects.pod import PodTemplateSpec
from kschedctl.objects.storage import PersistentVolumeClaim


class WorkloadStatus(KubeObject, frozen=True):
    """`status` of a workload that keeps a number of pods running."""

    observed_generation: Int64 = 0
    replicas: Int32 = 0
    conditions: tuple[TimedCondition, ...] = ()
    kschedctl_changed_at: str | None = None
    """When the template was last written, if `managedFields` show it."""


class ReplicaSetSpec(KubeObject, frozen=True):
    """`spec` of a ReplicaSet."""

    replicas: Int32 | None = None
    selector: LabelSelector | None = None
    template: PodTemplateSpec = PodTemplateSpec()

    unread_fields = "minReadySeconds"


class ReplicaSet(TopLevel, frozen=True):
    """apps/v1 ReplicaSet."""

    spec: ReplicaSetSpec = ReplicaSetSpec()
    status: WorkloadStatus = WorkloadStatus()


class ReplicationControllerSpec(KubeObject, frozen=True):
    """`spec` of a ReplicationController."""

    replicas: Int32 | None = None
    selector: dict[str, str] | None = None
    template: PodTemplateSpec = PodTemplateSpec()

    unread_fields = "minReadySeconds"


class ReplicationController(TopLevel, frozen=True):
    """v1 ReplicationController."""

    spec: ReplicationControllerSpec = ReplicationControllerSpec()
    status: WorkloadStatus = WorkloadStatus()


class RollingUpdateDeployment(KubeObject, frozen=True):
    """The surge and unavailability limits of a Deployment's rolling update."""

    max_unavailable: IntOrPercent | None = None
    max_surge: IntOrPercent | None = None


class DeploymentStrategy(KubeObject, frozen=True):
    """`spec.strategy`."""

    type: str = ""
    rolling_update: RollingUpdateDeployment | None = None


class DeploymentSpec(KubeObject, frozen=True):
    """`spec` of a Deployment."""

    replicas: Int32 | None = None
    selector: LabelSelector | None = None
    strategy: DeploymentStrategy | None = None
    paused: bool | None = None
    template: PodTemplateSpec = PodTemplateSpec()
    scheduling: OpaqueField | None = None
    min_ready_seconds: Int32 = 0
    progress_deadline_seconds: Int32 | None = None

    unread_fields = "revisionHistoryLimit"


class Deployment(TopLevel, frozen=True):
    """apps/v1 Deployment."""

    spec: DeploymentSpec = DeploymentSpec()
    kschedctl_autoscaler: AutoscalerCommand | None = None
    """Its flags, if it runs Cluster Autoscaler."""
    kschedctl_vm_memory_overhead: float | None = None
    """Its VM_MEMORY_OVERHEAD_PERCENT, if it runs Karpenter."""
    kschedctl_reserved_enis: int = 0
    """Its RESERVED_ENIS, if it runs Karpenter."""
    kschedctl_preference_policy: str = ""
    """Karpenter's PREFERENCE_POLICY, if that is set: `Respect`, `Ignore` or `UNREAD_SETTING`."""
    kschedctl_had_karpenter_label: bool = False
    """Whether redaction has replaced the label that shows that it runs Karpenter."""
    status: WorkloadStatus = WorkloadStatus()
    kschedctl_flags: dict[str, str] | None = None
    """Those of `controller_flags` that it sets."""


class StatefulSetOrdinals(KubeObject, frozen=True):
    """The first ordinal of a StatefulSet."""

    start: Int32 = 0


class RollingUpdateStatefulSet(KubeObject, frozen=True):
    """The StatefulSet rolling update settings, which select the ordinals to update."""

    partition: Int32 | None = None
    max_unavailable: IntOrPercent | None = None


class StatefulSetUpdateStrategy(KubeObject, frozen=True):
    """`spec.updateStrategy`."""

    type: str = ""
    rolling_update: RollingUpdateStatefulSet | None = None


class ClaimRetentionPolicy(KubeObject, frozen=True):
    """Whether a StatefulSet deletes the PVCs of its replicas. An empty value means Retain."""

    when_deleted: str = ""
    when_scaled: str = ""


class StatefulSetSpec(KubeObject, frozen=True):
    """`spec` of a StatefulSet."""

    replicas: Int32 | None = None
    selector: LabelSelector | None = None
    service_name: str = ""
    pod_management_policy: str = ""
    update_strategy: StatefulSetUpdateStrategy | None = None
    ordinals: StatefulSetOrdinals | None = None
    template: PodTemplateSpec = PodTemplateSpec()
    volume_claim_templates: tuple[PersistentVolumeClaim, ...] = ()
    persistent_volume_claim_retention_policy: ClaimRetentionPolicy | None = None

    unread_fields = "minReadySeconds revisionHistoryLimit"


class StatefulSetStatus(KubeObject, frozen=True):
    """`status` of a StatefulSet."""

    update_revision: str = ""
    observed_generation: Int64 = 0
    replicas: Int32 = 0
    conditions: tuple[TimedCondition, ...] = ()
    kschedctl_changed_at: str | None = None


class StatefulSet(TopLevel, frozen=True):
    """apps/v1 StatefulSet."""

    spec: StatefulSetSpec = StatefulSetSpec()
    status: StatefulSetStatus = StatefulSetStatus()
    kschedctl_flags: dict[str, str] | None = None
    """Those of `controller_flags` that it sets."""


class RollingUpdateDaemonSet(KubeObject, frozen=True):
    """The surge and unavailability limits of a DaemonSet's rolling update."""

    max_unavailable: IntOrPercent | None = None
    max_surge: IntOrPercent | None = None


class DaemonSetUpdateStrategy(KubeObject, frozen=True):
    """`spec.updateStrategy`."""

    type: str = ""
    rolling_update: RollingUpdateDaemonSet | None = None


class DaemonSetSpec(KubeObject, frozen=True):
    """`spec` of a DaemonSet."""

    selector: LabelSelector | None = None
    update_strategy: DaemonSetUpdateStrategy | None = None
    template: PodTemplateSpec = PodTemplateSpec()

    unread_fields = "minReadySeconds revisionHistoryLimit"


class DaemonSetStatus(KubeObject, frozen=True):
    """`status` of a DaemonSet."""

    observed_generation: Int64 = 0
    desired_number_scheduled: Int32 = 0
    current_number_scheduled: Int32 = 0
    conditions: tuple[TimedCondition, ...] = ()
    kschedctl_changed_at: str | None = None


class DaemonSet(TopLevel, frozen=True):
    """apps/v1 DaemonSet."""

    spec: DaemonSetSpec = DaemonSetSpec()
    kschedctl_csi_driver: str = ""
    """The CSI driver that it registers, if the path of its socket shows that."""
    status: DaemonSetStatus = DaemonSetStatus()


class PodConditionPattern(KubeObject, frozen=True):
    """A pod condition that a pod failure rule matches."""

    type: str = ""
    status: str = ""


class PodFailureRule(KubeObject, frozen=True):
    """What a Job does about some failed pods."""

    action: str = ""
    on_pod_conditions: tuple[PodConditionPattern, ...] = ()

    unread_fields = "onExitCodes"


class PodFailurePolicy(KubeObject, frozen=True):
    """`spec.podFailurePolicy`. The first matching rule applies."""

    rules: tuple[PodFailureRule, ...] = ()


class JobSpec(KubeObject, frozen=True):
    """`spec` of a Job."""

    parallelism: Int32 | None = None
    completions: Int32 | None = None
    completion_mode: str | None = None
    manual_selector: bool | None = None
    pod_replacement_policy: str | None = None
    suspend: bool | None = None
    template: PodTemplateSpec = PodTemplateSpec()
    backoff_limit: Int32 | None = None
    backoff_limit_per_index: Int32 | None = None
    pod_failure_policy: PodFailurePolicy | None = None
    managed_by: str = ""
    active_deadline_seconds: Int64 | None = None

    unread_fields = "maxFailedIndexes scheduling selector successPolicy ttlSecondsAfterFinished"


class JobStatus(KubeObject, frozen=True):
    """`status` of a Job."""

    succeeded: Int32 = 0
    completed_indexes: str = ""
    failed_indexes: str = ""
    conditions: tuple[TimedCondition, ...] = ()
    failed: Int32 = 0
    active: Int32 = 0
    start_time: str | None = None


class Job(TopLevel, frozen=True):
    """batch/v1 Job."""

    spec: JobSpec = JobSpec()
    status: JobStatus = JobStatus()


class JobTemplateSpec(KubeObject, frozen=True):
    """The Job template of a CronJob."""

    metadata: ObjectMeta = ObjectMeta()
    spec: JobSpec = JobSpec()


class CronJobSpec(KubeObject, frozen=True):
    """`spec` of a CronJob."""

    suspend: bool | None = None
    job_template: JobTemplateSpec = JobTemplateSpec()
    concurrency_policy: str = ""

    unread_fields = "failedJobsHistoryLimit schedule startingDeadlineSeconds successfulJobsHistoryLimit timeZone"


class CronJob(TopLevel, frozen=True):
    """batch/v1 CronJob."""

    spec: CronJobSpec = CronJobSpec()
