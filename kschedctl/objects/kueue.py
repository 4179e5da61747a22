"""Kueue's objects, in v1beta2 and v1beta1, and the labels that put a workload in a queue."""

from typing import Final

from kschedctl.objects.constraints import Toleration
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
from kschedctl.objects.node import Taint
from kschedctl.objects.pod import PodTemplateSpec

KUEUE_GROUP: Final = "kueue.x-k8s.io"
QUEUE_LABEL: Final = f"{KUEUE_GROUP}/queue-name"
PRIORITY_CLASS_LABEL: Final = f"{KUEUE_GROUP}/priority-class"
POD_SET_LABEL: Final = f"{KUEUE_GROUP}/podset"
POD_GROUP_LABEL: Final = f"{KUEUE_GROUP}/pod-group-name"
POD_GROUP_SIZE: Final = f"{KUEUE_GROUP}/pod-group-total-count"
MIN_PARALLELISM: Final = f"{KUEUE_GROUP}/job-min-parallelism"
TOPOLOGY_ANNOTATIONS: Final = tuple(
    f"{KUEUE_GROUP}/podset-{level}-topology" for level in ("required", "preferred", "slice-required")
)
DEFAULT_QUEUE: Final = "default"
"""The LocalQueue that takes the new workloads of its namespace that name no queue."""


def is_queued(obj: TopLevel) -> bool:
    """Return whether an object names a LocalQueue, so that Kueue decides when it starts."""
    return bool(obj.metadata.labels.get(QUEUE_LABEL))


class ResourceFlavorSpec(KubeObject, frozen=True):
    """`spec` of a ResourceFlavor."""

    node_labels: dict[str, str] = {}
    node_taints: tuple[Taint, ...] = ()
    tolerations: tuple[Toleration, ...] = ()
    topology_name: str = ""


class ResourceFlavor(TopLevel, frozen=True):
    """A kind of node that quota is given for."""

    spec: ResourceFlavorSpec = ResourceFlavorSpec()


class FlavorResourceQuota(KubeObject, frozen=True):
    """The quota for one resource in one flavor."""

    name: str = ""
    nominal_quota: RawQuantity | None = None
    borrowing_limit: RawQuantity | None = None
    lending_limit: RawQuantity | None = None


class FlavorQuotas(KubeObject, frozen=True):
    """The quotas in one flavor."""

    name: str = ""
    resources: tuple[FlavorResourceQuota, ...] = ()


class QuotaResourceGroup(KubeObject, frozen=True):
    """Resources that a pod set gets from the same flavor, and the flavors in the order in which they are tried."""

    covered_resources: tuple[str, ...] = ()
    flavors: tuple[FlavorQuotas, ...] = ()


class FlavorFungibility(KubeObject, frozen=True):
    """Whether to try the next flavor before borrowing or preempting."""

    when_can_borrow: str = "MayStopSearch"
    when_can_preempt: str = "TryNextFlavor"
    preference: str = ""


class BorrowWithinCohort(KubeObject, frozen=True):
    """Whether a workload may preempt in other ClusterQueues while it borrows."""

    policy: str = "Never"
    max_priority_threshold: Int32 | None = None


class ClusterQueuePreemption(KubeObject, frozen=True):
    """The workloads that a pending workload may preempt."""

    reclaim_within_cohort: str = "Never"
    borrow_within_cohort: BorrowWithinCohort = BorrowWithinCohort()
    within_cluster_queue: str = "Never"


class AdmissionCheckRule(KubeObject, frozen=True):
    """An AdmissionCheck, and the flavors that it applies to. Without any, it applies to all."""

    name: str = ""
    on_flavors: tuple[str, ...] = ()


class AdmissionChecksStrategy(KubeObject, frozen=True):
    """`spec.admissionChecksStrategy`."""

    admission_checks: tuple[AdmissionCheckRule, ...] = ()


class AdmissionScope(KubeObject, frozen=True):
    """`spec.admissionScope`."""

    admission_mode: str = ""


class FairSharing(KubeObject, frozen=True):
    """`spec.fairSharing`."""

    weight: RawQuantity | None = None


class QuotaHolderStatus(KubeObject, frozen=True):
    """`status` of a ClusterQueue or Cohort. Kueue sets `fairSharing` only if that feature is on."""

    fair_sharing: OpaqueField | None = None
    reserving_workloads: Int32 = 0


class ClusterQueueSpec(KubeObject, frozen=True):
    """`spec` of a ClusterQueue. `cohort` and `admissionChecks` are fields of v1beta1."""

    resource_groups: tuple[QuotaResourceGroup, ...] = ()
    cohort_name: str = ""
    cohort: str = ""
    queueing_strategy: str = "BestEffortFIFO"
    namespace_selector: LabelSelector | None = None
    flavor_fungibility: FlavorFungibility = FlavorFungibility()
    preemption: ClusterQueuePreemption = ClusterQueuePreemption()
    stop_policy: str = "None"
    admission_checks: tuple[str, ...] = ()
    admission_checks_strategy: AdmissionChecksStrategy = AdmissionChecksStrategy()
    admission_scope: AdmissionScope = AdmissionScope()
    fair_sharing: FairSharing | None = None


class ClusterQueue(TopLevel, frozen=True):
    """A pool of quota, and the queue of the workloads that wait for it."""

    spec: ClusterQueueSpec = ClusterQueueSpec()
    status: QuotaHolderStatus = QuotaHolderStatus()


class CohortSpec(KubeObject, frozen=True):
    """`spec` of a Cohort."""

    parent_name: str = ""
    resource_groups: tuple[QuotaResourceGroup, ...] = ()
    fair_sharing: FairSharing | None = None


class Cohort(TopLevel, frozen=True):
    """ClusterQueues and other Cohorts that lend each other their unused quota."""

    spec: CohortSpec = CohortSpec()
    status: QuotaHolderStatus = QuotaHolderStatus()


class LocalQueueSpec(KubeObject, frozen=True):
    """`spec` of a LocalQueue."""

    cluster_queue: str = ""
    stop_policy: str = "None"

    unread_fields = "fairSharing"


class LocalQueue(TopLevel, frozen=True):
    """A namespace's entry to a ClusterQueue."""

    spec: LocalQueueSpec = LocalQueueSpec()


class WorkloadPriorityClass(TopLevel, frozen=True):
    """A priority that counts in Kueue, but not in kube-scheduler."""

    value: Int32 = 0

    unread_fields = "description"


class KueuePodSet(KubeObject, frozen=True):
    """The pods of a Workload that share a template. With `minCount`, fewer of them may be admitted."""

    name: str = "main"
    template: PodTemplateSpec = PodTemplateSpec()
    count: Int32 = 1
    min_count: Int32 | None = None

    unread_fields = "topologyRequest"


class KueueWorkloadSpec(KubeObject, frozen=True):
    """`spec` of a Workload."""

    pod_sets: tuple[KueuePodSet, ...] = ()
    queue_name: str = ""
    priority: Int32 = 0
    active: bool = True

    unread_fields = (
        "maximumExecutionTimeSeconds preemptionGates priorityClassName priorityClassRef priorityClassSource"
    )


class PodSetAssignment(KubeObject, frozen=True):
    """The quota that a pod set holds, and the flavor of each resource."""

    name: str = "main"
    flavors: dict[str, str] = {}
    resource_usage: ResourceList = {}
    count: Int32 | None = None


class KueueAdmission(KubeObject, frozen=True):
    """`status.admission`."""

    cluster_queue: str = ""
    pod_set_assignments: tuple[PodSetAssignment, ...] = ()


class ReclaimablePods(KubeObject, frozen=True):
    """How many pods of a pod set have finished and need no more quota."""

    name: str = ""
    count: Int32 = 0


class AdmissionCheckState(KubeObject, frozen=True):
    """The state of one AdmissionCheck: Pending, Ready, Retry or Rejected."""

    name: str = ""
    state: str = ""


class KueueWorkloadStatus(KubeObject, frozen=True):
    """`status` of a Workload."""

    conditions: tuple[TimedCondition, ...] = ()
    admission: KueueAdmission | None = None
    reclaimable_pods: tuple[ReclaimablePods, ...] = ()
    admission_checks: tuple[AdmissionCheckState, ...] = ()


class KueueWorkload(TopLevel, frozen=True):
    """The unit that Kueue admits: a Job, a custom resource, a group of pods or one pod."""

    spec: KueueWorkloadSpec = KueueWorkloadSpec()
    status: KueueWorkloadStatus = KueueWorkloadStatus()

    def condition(self, condition_type: str, status: str = "True") -> TimedCondition | None:
        """Return the condition of a type if it has this status."""
        for condition in self.status.conditions:
            if condition.type == condition_type and condition.status == status:
                return condition
        return None

    @property
    def is_waiting(self) -> bool:
        """Whether it has neither finished nor been admitted."""
        has_passed_checks = all(check.state == "Ready" for check in self.status.admission_checks)
        return not self.condition("Finished") and not (self.status.admission and has_passed_checks)
