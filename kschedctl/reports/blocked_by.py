"""The stage at which a pod or workload is blocked, and the object that blocks it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Annotated

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, Setting, doc
from kschedctl.objects.reporting.wording import Wording
from kschedctl.reports.model import (
    Caveat,
    ClusterSummary,
    PodSummary,
    SimulatedAnswer,
    SourcePlace,
    StageName,
    failure,
)
from kschedctl.reports.quota_increases import QuotaIncrease, quota_advice
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage


class BlockedBy(ReportObject, frozen=True, kw_only=True):
    """Where pods are blocked, and by which object."""

    stage: Annotated[StageName, doc("The stage that the pods do not get past.")]
    code: Annotated[str, doc("A stable identifier for scripts, such as quota-exceeded.")]
    kind: Annotated[str | None, doc("Kind of the blocking object. Null if no single object blocks them.")] = None
    namespace: Annotated[str | None, doc("Its namespace. Null if it is cluster-scoped.")] = None
    name: Annotated[str | None, doc("Its name.")] = None
    message: Annotated[str, doc("The reason in words.")]
    unset_fields: Annotated[list[str], doc("The requests and limits that a quota demands and the pods lack.")] = []
    settings: Annotated[list[Setting], doc("The fields behind a refusal, if they are known.")] = []
    rule: Annotated[str, doc("The admission rule, such as limit-range-rejected, if `code` does not tell.")] = ""
    next_step: Annotated[str, doc("What to do, if the rule's usual advice does not apply.")] = ""
    unset_in: Annotated[str, doc("The containers that lack `unsetFields`, in words.")] = ""
    unset_containers: Annotated[list[str], doc("The names of those containers.")] = []
    wording: Annotated[Wording | None, doc("The reason as a diagnostic words it, if `message` does not tell.")] = None
    pod_status_reason: Annotated[str, doc("The `status.reason` of a pod that its kubelet rejects.")] = ""
    pod_status_message: Annotated[str, doc("Its `status.message`.")] = ""

    @property
    def reason(self) -> BlockReason:
        """It as the simulation has it, with the whole message as its text."""
        blocker = WorkloadKey(self.kind, self.namespace or "", self.name) if self.kind and self.name else None
        fields = tuple(self.unset_fields), tuple(self.settings)
        return BlockReason(
            Stage(self.stage),
            self.code,
            blocker,
            self.message,
            *fields,
            self.rule,
            self.next_step,
            wording=self.wording,
            unset_in=self.unset_in,
            unset_containers=tuple(self.unset_containers),
            pod_status=self._pod_status,
        )

    @property
    def _pod_status(self) -> tuple[str, str]:
        if self.code == BlockCode.KUBELET and not self.pod_status_reason:  # Older reports have both in `message`.
            return self.message.partition(": ")[::2]
        return self.pod_status_reason, self.pod_status_message

    def advice(self, increases: Sequence[QuotaIncrease] = (), *, in_rollout: bool = False) -> str:
        """Return the hint of its cause, or the limits that a quota needs if they are known."""
        from kschedctl.diagnosis.causes.stages.registry import cause_of_reason  # only a failure needs it

        if increases and self.reason.exceeds_quota:
            return quota_advice(increases, in_rollout=in_rollout)
        return cause_of_reason(self.reason, WorkloadKey("", "", "")).hint()

    def failure(self, workloads: Iterable[str] = (), source: SourcePlace | None = None) -> Caveat:
        """Return it as a finding."""
        blocking_objects = (
            [NamedObject(kind=self.kind, namespace=self.namespace, name=self.name)] if self.kind and self.name else []
        )
        finding = failure(
            self.code, self.message, self.stage, objects=blocking_objects, workloads=workloads, source=source
        )
        return replace(finding, settings=self.settings)


def blocked_by(block_reason: BlockReason | None) -> BlockedBy | None:
    """Convert an optional reason."""
    if block_reason is None:
        return None
    kind, namespace, name = block_reason.blocker or (None, None, None)
    return BlockedBy(
        stage=block_reason.stage.value,
        code=str(block_reason.code),
        kind=kind,
        namespace=namespace or None,
        name=name,
        message=block_reason.message,
        unset_fields=list(block_reason.unset_fields),
        settings=list(block_reason.settings),
        rule=block_reason.rule,
        next_step=block_reason.next_step,
        wording=block_reason.wording,
        unset_in=block_reason.unset_in,
        unset_containers=list(block_reason.unset_containers),
        pod_status_reason=block_reason.pod_status[0],
        pod_status_message=block_reason.pod_status[1],
    )


def blocked_by_caveat(caveat: Caveat) -> BlockedBy:
    """Convert the blocker of a check."""
    assert caveat.stage is not None
    blocker = next(iter(caveat.objects), None)
    return BlockedBy(
        stage=caveat.stage,
        code=caveat.code,
        kind=blocker.kind if blocker else None,
        namespace=blocker.namespace if blocker else None,
        name=blocker.name if blocker else None,
        message=caveat.message,
        settings=caveat.settings,
        next_step=caveat.next_step,
        wording=wording_of(caveat),
    )


def wording_of(finding: Caveat) -> Wording | None:
    """Return the words of a check's finding. A failure of the simulation has only a message."""
    if not finding.reason:
        return None
    return Wording(
        finding.reason,
        tuple(finding.evidence),
        finding.next_step,
        tuple(finding.commands),
        names_workload=not finding.follows_state,
        asides=tuple(finding.asides),
        proposals=tuple(finding.proposals),
    )


def pod_answer(outcome: str, cluster: ClusterSummary) -> SimulatedAnswer:
    """Return the answer for a single pod."""
    if outcome in ("Invalid", "Error") and not cluster.unevaluated:
        return "no" if cluster.rejects_manifests else "error"
    return cluster.answer(outcome in ("Scheduled", "Preempts"))


def pod_failure(outcome: str, message: str, pod: PodSummary, block_reason: BlockedBy | None) -> Caveat:
    """Return why a single pod gets no node."""
    block_code = BlockCode.OTHER_SCHEDULER if outcome == "NoProfile" else BlockCode.UNSCHEDULABLE
    return (block_reason or BlockedBy(stage="schedule", code=block_code.value, message=message)).failure(
        [str(workload_of_pod(pod))], pod.source
    )


def workload_of_pod(pod: PodSummary) -> WorkloadKey:
    """Return the workload that a single pod stands for."""
    owner = pod.workload or pod.owner or NamedObject(kind="Pod", namespace=pod.namespace, name=pod.name)
    return WorkloadKey(owner.kind, pod.namespace, owner.name)
