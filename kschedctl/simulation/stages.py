"""The stages that a workload passes on its way to running pods, and the reasons that block it at one."""

from __future__ import annotations

from enum import StrEnum
from typing import ClassVar, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.quota import QuotaShortage
from kschedctl.control_plane.admission.rejection import AdmissionRejection, RequiredValues, RuleViolation
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.reporting.mismatch import Mismatch
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.reporting.wording import Wording

REFUSED_REQUEST: Final = "Ask the owner of that admission rule for an exception"
"""The next step if the request has no object that the user could change."""


class TypedNote(str):
    """A note of a simulation that reports treat by its `kind`."""

    kind: ClassVar[str]


class DeletionNote(TypedNote):
    """Says when a change deletes an object."""

    kind = "deletion"


class UnchangedNote(TypedNote):
    """Says that applying a workload starts no rollout."""

    kind = "unchanged"


class Stage(StrEnum):
    """Where a workload can be blocked, in the order in which its pods get there."""

    EVICT = "evict"
    """The Eviction API lets a drain remove the pod that a new one replaces."""
    APPLY = "apply"
    """The API server accepts the manifest, and earlier hooks and sync waves have finished."""
    CREATE = "create"
    """The workload's controller creates the pod, and admission accepts it."""
    HOLD = "hold"
    """No scheduling gate or other controller keeps the pod from the scheduler."""
    SCHEDULE = "schedule"
    """The scheduler selects a node."""
    START = "start"
    """The kubelet admits the pod, and its volumes attach."""


class BlockCode(StrEnum):
    """The codes of the built-in reasons. A controller's `admit_pod` brings its own."""

    DISRUPTION_BUDGET = "disruption-budget"
    NO_CONTROLLER = "no-controller"
    INVALID = "invalid"
    HELM_HOOK = "helm-hook"
    SYNC_WAVE = "sync-wave"
    ADMISSION = "admission-rejected"
    QUOTA = "quota-exceeded"
    MAX_REPLICAS = "max-replicas"
    EARLIER_REPLICA = "earlier-replica"
    OLD_POD_TERMINATING = "old-pod-terminating"
    NEVER_EVICTED = "never-evicted"
    ROLLOUT_STUCK = "rollout-stuck"
    SCHEDULING_GATE = "scheduling-gate"
    GATED = "gated"
    OTHER_SCHEDULER = "other-scheduler"
    SCHEDULER_ERROR = "scheduler-error"
    UNSCHEDULABLE = "unschedulable"
    RETURNS_TO_NODE = "returns-to-node"
    KUBELET = "kubelet-rejected"
    NOT_STARTED = "not-started"


class BlockReason(Struct, frozen=True):
    """Why a pod does not get past a stage.

    Attributes:
        stage: Where the pod is blocked.
        code: A stable identifier, usually a `BlockCode`.
        blocker: The object that blocks it. Its namespace is empty if it is cluster-scoped. None if no single
            object does, as when every node fails a filter.
        text: The details. If `is_waiting`, they continue the words "waits for".
        unset_fields: The requests and limits that a quota demands and the pod does not set.
        settings: The fields at fault. One without an object is the pod's.
        rule: The id of the admission rule, if `code` does not tell.
        next_step: What to do, if the rule's usual advice does not apply.
        required_values: The fields of the pod that the rule demands, with their values.
        server_message: The API server's own words, if a dry run gave the refusal.
        mismatches: The comparisons behind its `settings`, if the stage has them.
        wording: The words for a diagnostic, if they need facts that only the component has.
        shortages: The limits of a quota that one more pod exceeds.
        unset_in: The containers that lack the `unset_fields`, in words.
        unset_containers: The names of those containers.
        pod_status: The `reason` and `message` in the status of a pod that its kubelet rejects.
    """

    stage: Stage
    code: str
    blocker: WorkloadKey | None
    text: str
    unset_fields: tuple[str, ...] = ()
    settings: tuple[Setting, ...] = ()
    rule: str = ""
    next_step: str = ""
    required_values: RequiredValues = ()
    server_message: str = ""
    mismatches: tuple[Mismatch, ...] = ()
    wording: Wording | None = None
    shortages: tuple[QuotaShortage, ...] = ()
    unset_in: str = ""
    unset_containers: tuple[str, ...] = ()
    pod_status: tuple[str, str] = ("", "")

    @property
    def is_waiting(self) -> bool:
        """Whether the pod is valid, but is not created until the blocker changes."""
        is_final = self.code in (BlockCode.INVALID, BlockCode.ROLLOUT_STUCK, BlockCode.MAX_REPLICAS)
        return self.stage in (Stage.APPLY, Stage.CREATE) and not is_final

    @property
    def exceeds_quota(self) -> bool:
        """Whether a higher limit in a ResourceQuota would help."""
        return BlockCode.QUOTA in (self.code, self.rule) and not self.unset_fields

    @property
    def message(self) -> str:
        """The reason as reports print it."""
        return f"not created: waits for {self.text}" if self.is_waiting else self.text


_RULES_WITHOUT_OWN_CODE: Final = ("", "limit-range-rejected", "priority-class-missing")
"""Reports have always given these the general code. Any other refusal has the id of its finding."""


def refusal_reason(rejection: AdmissionRejection) -> BlockReason:
    """Return the reason for a pod that admission refuses, with the object behind the first error."""
    first = rejection.errors[0]
    error = first if isinstance(first, RuleViolation) else RuleViolation.of(first, rule="")
    refused = f"a {error.kind} that admission rejects" if error.kind else "admission, which rejects it"
    return BlockReason(
        Stage.CREATE,
        BlockCode.ADMISSION if error.rule in _RULES_WITHOUT_OWN_CODE else error.rule,
        WorkloadKey(*error.culprit) if error.culprit else None,
        f"{refused} ({rejection.explained})",
        settings=rejection.settings,
        rule=error.rule,
        next_step=error.next_step,
        required_values=error.required_values,
        server_message=error.message if error.rule == "dry-run-pod-rejected" else "",
        wording=_refusal_wording(error, rejection),
    )


def _refusal_wording(error: RuleViolation, rejection: AdmissionRejection) -> Wording:
    from kschedctl.control_plane.admission.refusal_wording import refusal_wording  # only a refusal needs it

    kind, namespace, name = error.culprit or ("", "", "")
    if error.rule == "service-account-missing":
        return Wording(f"it uses {WorkloadKey(kind, namespace, name).in_words}, which does not exist")
    if kind in ("PriorityClass", "RuntimeClass") and not error.rule:  # the cluster may have it
        advice = f"Add the manifest of {kind} {name}, or take the snapshot with that kind"
        return Wording(f"it uses {kind} {name}, which is not in the input", advice=advice)
    namespace = name if kind == "Namespace" else namespace
    wording = refusal_wording(rejection.explained, namespace, problems=rejection.errors)
    has_own_advice = error.hint and error.path and not error.rule.endswith("-missing")
    return replace(wording, advice=str(error.hint).rstrip("."), commands=()) if has_own_advice else wording
