"""Reports on workloads that are short of pods: each for one cause."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from shlex import quote
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from kschedctl.causes.base import named
from kschedctl.causes.filter_wording import kueue_next_step
from kschedctl.findings.checks.control_plane import CONTROL_PLANE_STALLED, repair_step
from kschedctl.findings.checks.volumes import MULTI_ATTACH, RECREATE_STEP
from kschedctl.objects.leases import CONTROLLER_MANAGER_LEASE
from kschedctl.objects.phrases import plural
from kschedctl.products.start_failures import StartFailure, start_failure_of
from kschedctl.reports.blocked_by import blocked_by
from kschedctl.reports.cause.chains import only_root
from kschedctl.reports.cause.since import since_rows
from kschedctl.reports.document import (
    RECORDED_LABEL,
    DocumentContext,
    FactList,
    Headline,
    ReportDocument,
    wide_only,
)
from kschedctl.reports.explain.model import Explanation, NotStarted, RecordReport, ShortfallReport
from kschedctl.reports.explain.waiting import cause_block, with_root_step
from kschedctl.reports.header import header_line
from kschedctl.reports.quota_increases import quota_refusal_facts
from kschedctl.reports.suggest.fixes import not_verified
from kschedctl.reports.suggest.sentences import question_rows
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_facts, with_findings

if TYPE_CHECKING:
    from kschedctl.simulation.records import Record
    from kschedctl.whatif.shortfalls import Shortfall

_STAGE_LABELS: Final = {"create": "not created", "hold": "held", "schedule": "unschedulable", "start": "not started"}
_CODE_LABELS: Final = {
    "job-failed": "failed",
    "rollout-stuck": "stalled",
    "node-not-ready": "not ready",
    "never-evicted": "not replaced",
    "earlier-replica": "waiting",
}
CONSEQUENCES: Final = ("earlier-replica", "rollout-stuck")
"""The codes of shortfalls that follow from another pod's."""
_IMAGE_HINT: Final = "Check the image name, registry access and imagePullSecrets"
_START_HINTS: Final = {
    "ContainerCreating": "Check volume mounts, the pod network (CNI, free IP addresses) and image pulls",
    "ErrImagePull": _IMAGE_HINT,
    "ImagePullBackOff": _IMAGE_HINT,
    "InvalidImageName": "Correct the image name",
    "CreateContainerConfigError": "Check its ConfigMaps, Secrets and securityContext",
    "CrashLoopBackOff": "Check its logs",
    "PodInitializing": "Check why its init containers have not finished",
}


def record_report(record: Record) -> RecordReport:
    """Convert a record."""
    return RecordReport(
        object=named(record.subject),
        reason=record.reason,
        message=record.message,
        component=record.component or None,
        time=record.time,
    )


def shortfall_report(shortfall: Shortfall, count: int, ready: int, desired: int | None) -> ShortfallReport:
    """Convert a shortfall that stands for `count` pods."""
    reason = blocked_by(shortfall.reason)
    assert reason is not None
    return ShortfallReport(
        workload=named(shortfall.workload),
        ready=ready,
        desired=desired,
        count=count,
        blocked_by=replace(reason, message=shortfall.reason.text),
        certain=shortfall.is_certain,
    )


def shortfall_state(report: Explanation, shortfall: ShortfallReport) -> str:
    """Say in a word or two how far the pods got."""
    reason = shortfall.blocked_by
    return "not ready" if _is_crashing(report) else _CODE_LABELS.get(reason.code) or _STAGE_LABELS[reason.stage]


def _is_crashing(report: Explanation) -> bool:
    return any(record.reason == "CrashLoopBackOff" for record in report.records[:1])


def shortfall_facts(shortfall: ShortfallReport) -> list[str]:
    """Return the cause, one fact in each entry."""
    is_stuck = shortfall.blocked_by.stage == "create" and is_surge(shortfall)
    facts = [*quota_refusal_facts(shortfall.blocked_by.message), shortfall.remark]
    return [*filter(None, facts), *["no old pod stops until a new one is ready"] * is_stuck]


def record_rows(records: Sequence[RecordReport]) -> list[tuple[str, str]]:
    """Return the labeled lines that quote records."""
    return [("" if index else RECORDED_LABEL, _record_text(record)) for index, record in enumerate(records)]


def _record_text(record: RecordReport) -> str:
    subject = f" on PVC {record.object.name}" if record.object.kind == "PersistentVolumeClaim" else ""
    return f"{record.reason}{subject}: {record.message}" if record.message else f"{record.reason}{subject}"


def shortfall_document(report: Explanation, shortfall: ShortfallReport, context: DocumentContext) -> ReportDocument:
    """Describe the pods that one workload lacks for one cause."""
    workload = shortfall.workload
    reason = shortfall.blocked_by
    title = f"{workload.kind} {workload.namespace}/{workload.name}"
    counts = f" ({shortfall.ready}/{shortfall.desired} ready)" if shortfall.ready < (shortfall.desired or 0) else ""
    facts = shortfall_facts(shortfall)
    steps = with_root_step(report, shortfall_steps(report, shortfall))
    if reason.code == "job-failed":
        verdict = f"{title} has failed"
    elif reason.stage == "create" and is_surge(shortfall):
        new_pods = f"{plural(shortfall.count, 'new pod')} {shortfall_state(report, shortfall)}"
        verdict = f"Rollout of {title} is stuck: {new_pods} ({plural(shortfall.ready, 'pod')} still ready)"
    else:
        verdict = f"{title} is short of {plural(shortfall.count, 'pod')}: {shortfall_state(report, shortfall)}{counts}"
    caveats = [
        caveat for caveat in report.cluster.caveats if caveat.may_change_answer and caveat.code != "workload-waiting"
    ]
    is_quoted = reason.message in facts and not only_root(report.blocked_workloads)
    document = ReportDocument(
        Headline(Tone.NO if shortfall.certain else Tone.MIXED, verdict),
        header_line=header_line(report, context.now),
        changes=report.cluster.changes,
        blocks=[
            cause_block(report, facts),
            FactList.from_pairs([*steps, *since_rows([report]), *caveat_facts(caveats)]),
            wide_only(FactList.from_pairs([] if is_quoted else [(RECORDED_LABEL, reason.message)])),
        ],
        fits_screen=True,
    )
    return with_findings(document, caveats)


def is_surge(shortfall: ShortfallReport) -> bool:
    """Check whether the pods that a workload lacks come on top of its replicas."""
    return shortfall.workload.kind == "Deployment" and 0 < (shortfall.desired or 0) <= shortfall.ready


def recorded_start_failure(report: Explanation) -> StartFailure | None:
    """Classify the first record about attaching, mounting or the sandbox."""
    return next(filter(None, (start_failure_of(record.reason, record.message) for record in report.records)), None)


def start_step(report: Explanation, state: NotStarted) -> str:
    """Say what to do about a pod that is bound but has not started."""
    command = f"kubectl describe pod {quote(report.pod.name)} -n {quote(report.pod.namespace)}"
    if report.cause is not None:
        return report.cause.next_step
    if not state.node_ready:
        return f"Restore node {state.node}. If it is permanently lost, delete the Node so that its pods are replaced"
    if state.unbound_pvc:
        return "Replace nodeName with a nodeSelector on kubernetes.io/hostname"
    if state.pvc is not None:
        return RECREATE_STEP if state.replaces_pvc_user else MULTI_ATTACH.next_step
    if failure := recorded_start_failure(report):
        return failure.next_step
    hint = next(
        (_START_HINTS[container.reason] for container in state.containers if container.reason in _START_HINTS), ""
    )
    return f"{hint} ({command})" if hint else command


def shortfall_steps(
    report: Explanation, shortfall: ShortfallReport, max_fixes: int | None = None
) -> list[tuple[str, str]]:
    """Return the verified fixes, or else what to change or where to look."""
    step = shortfall_advice(report, shortfall, format_change=not_verified)
    return list(question_rows(report.fixes_for_question[:max_fixes])) or [("next step", step)]


def shortfall_advice(
    report: Explanation, shortfall: ShortfallReport, format_change: Callable[[str], str] = str
) -> str:
    """Return what to change or where to look if there is no verified fix."""
    reason = shortfall.blocked_by
    increases = shortfall.quota_increases
    hint = reason.advice(increases, in_rollout=is_surge(shortfall)) if reason.stage == "create" else ""
    if resource := shortfall.too_large:
        hint = f"Lower the {resource} request. If it is right, the pod needs a larger node and a higher quota"
    return kueue_next_step(reason.code) or format_change(hint) or _inspection_step(report, shortfall)


def _inspection_step(report: Explanation, shortfall: ShortfallReport) -> str:
    """Say where to look."""
    reason = shortfall.blocked_by
    subject = report.records[0].object if report.records else shortfall.workload
    namespace = f"-n {quote(report.pod.namespace)}"
    if reason.next_step:
        return reason.next_step
    if _is_crashing(report):
        return f"kubectl logs {quote(report.pod.name)} --previous --all-containers {namespace}"
    if reason.code == CONTROL_PLANE_STALLED.id:
        return repair_step(CONTROLLER_MANAGER_LEASE)
    if reason.code == "node-not-ready":
        return f"kubectl describe node {quote(reason.name or '')}"
    if report.not_started is not None:
        return start_step(report, report.not_started)
    if reason.kind == "Pod" or report.pod.name:
        return f"kubectl describe pod {quote(report.pod.name or reason.name or '')} {namespace}"
    return f"kubectl describe {quote(subject.kind.lower())} {quote(subject.name)} {namespace}"
