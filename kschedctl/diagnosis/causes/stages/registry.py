"""Choose the cause class for a `BlockReason`, such as `MissingReference` for the rule `namespace-missing`."""

from __future__ import annotations

from typing import Final

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.causes.refusals import with_recorded_rule
from kschedctl.diagnosis.causes.stages import admission, controllers, holds, quota, start
from kschedctl.diagnosis.causes.stages.base import StageCause
from kschedctl.simulation.stages import BlockCode, BlockReason

CAUSE_BY_RULE: Final[dict[str, type[StageCause]]] = {
    "admission-denied": admission.AdmissionDenied,
    BlockCode.ADMISSION: admission.InvalidPod,
    BlockCode.INVALID: admission.InvalidPod,
    "failed-create": admission.RecordedRefusal,
    BlockCode.MAX_REPLICAS: controllers.MaxReplicas,
    BlockCode.QUOTA: quota.QuotaExceeded,
    "quota-scope": admission.QuotaRequired,
    "priority-needs-quota": admission.QuotaRequired,
    "limit-range-rejected": admission.OutsideLimitRange,
    "namespace-missing": admission.MissingReference,
    "service-account-missing": admission.MissingReference,
    "priority-class-missing": admission.MissingReference,
    "runtime-class-missing": admission.MissingReference,
    "config-missing": admission.MissingReference,
    "pvc-missing": admission.MissingReference,
    "claim-template-missing": admission.MissingReference,
    "pod-security": admission.PodSecurityViolated,
    "platform-unsupported": admission.PlatformRefuses,
    "admission-policy": admission.PolicyDenied,
    "webhook-unavailable": admission.WebhookUnavailable,
    BlockCode.ROLLOUT_STUCK: controllers.RolloutStuck,
    BlockCode.EARLIER_REPLICA: controllers.EarlierReplica,
    BlockCode.OLD_POD_TERMINATING: controllers.OldPodTerminating,
    BlockCode.NEVER_EVICTED: controllers.NeverEvicted,
    BlockCode.NO_CONTROLLER: controllers.NoController,
    "single-replica": controllers.SingleReplica,
    BlockCode.SCHEDULING_GATE: holds.SchedulingGated,
    BlockCode.OTHER_SCHEDULER: holds.OtherScheduler,
    BlockCode.KUBELET: start.KubeletRejects,
    "pvc-never-bound": start.SchedulerBypassed,
    "multi-attach": start.MultiAttach,
}
"""The keys are the codes of reasons and the ids of findings. Other codes get a plain `StageCause`."""


def cause_of_reason(reason: BlockReason, workload: WorkloadKey) -> StageCause:
    """Return the cause of a workload that a component blocks."""
    if reason.server_message:
        reason = with_recorded_rule(reason, reason.server_message, workload.namespace)
    rule = str(reason.rule or reason.code)
    cause_type = CAUSE_BY_RULE.get(rule, holds.QueueHolds if rule.startswith("kueue-") else StageCause)
    # Released reports give the general code instead of the rule in these two cases, and scripts may rely on that.
    keeps_code = cause_type is admission.AdmissionDenied or reason.code == BlockCode.GATED
    code = str(reason.code) if keeps_code else rule
    return cause_type(code=code, workload=workload, reason=reason)
