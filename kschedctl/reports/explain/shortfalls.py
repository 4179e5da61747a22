"""Reports on workloads that are short of pods: one cause in full, and all of them in an overview."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Callable, Sequence
from shlex import quote
from typing import TYPE_CHECKING, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.causes.refusals import find_refusal
from kschedctl.findings.checks.rejections import host_access_step
from kschedctl.findings.checks.volumes import MULTI_ATTACH, RECREATE_STEP
from kschedctl.findings.start_failures import StartFailure, start_failure_of
from kschedctl.objects.phrases import format_names, plural
from kschedctl.products.sidecar_injectors import injector_of
from kschedctl.reports.blocked_by import blocked_by
from kschedctl.reports.document import (
    RECORDED_LABEL,
    DocumentContext,
    Fact,
    FactList,
    Headline,
    MediaSpecificBlock,
    ReportDocument,
    wide_only,
)
from kschedctl.reports.explain.model import Explanation, NotStarted, RecordReport, ShortfallReport
from kschedctl.reports.follow_up import follow_up_command
from kschedctl.reports.header import header_line
from kschedctl.reports.kueue.document import kueue_next_step
from kschedctl.reports.model import ClusterSummary, NamedObject
from kschedctl.reports.next_steps import TOLERATION_ADVICE
from kschedctl.reports.output_media import DEFAULT_MEDIA, NON_DEFAULT_MEDIA
from kschedctl.reports.quota_increases import quota_advice, quota_refusal_text, unset_fields_advice
from kschedctl.reports.suggest.fixes import not_verified
from kschedctl.reports.suggest.remedies import remedy_rows
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_facts, with_findings
from kschedctl.sources.evidence import bounded
from kschedctl.workloads import WorkloadKey

if TYPE_CHECKING:
    from kschedctl.objects.pod import Pod
    from kschedctl.reports.explain.pending_overview import PodOutcome
    from kschedctl.simulation.records import Record
    from kschedctl.whatif.shortfalls import Shortfall

_MAX_LINES: Final = 40
_TEXT_WIDTH: Final = 60
"""What 80 columns leave beside the labels."""
_MAX_WORKLOADS: Final = 2
_MAX_TEXT: Final = 400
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
_WITHOUT_SURGE_STEP: Final = "or try maxSurge: 0 and maxUnavailable: 1, which frees an old pod's quota first"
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
_SCHEDULABLE: Final = "schedulable"
_FOLLOWING_LABELS: Final = ("stalled", "waiting", _SCHEDULABLE)
_FIRST_STEPS: Final = 3
_EXPLAINED_KINDS: Final = ("Pod", "Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job", "CronJob")
_QUOTA_AMOUNTS: Final = re.compile(r", requested: .*| \([^()]* requested\)")


class ShortWorkload(Struct, frozen=True):
    """Some pods that a workload lacks for one cause.

    Attributes:
        workload: The workload, or a pod without a controller.
        pod_counts: Its ready pods, and its desired ones if they are known.
        count: The number of pods that this cause keeps from being ready.
        label: The stage in words.
        cause: The cause in words.
        group: Equal for entries that have the same cause, although `cause` may quote different names or numbers.
        record: What the cluster recorded in addition to `cause`.
        node: The node of a bound pod.
        is_certain: Whether it makes the answer no.
        next_step: Returns what to do. It may search for a fix, so it is called only if the entry is shown.
        shared_step: Returns one step for all the pods of some workloads, or nothing.
        owner: The object that owns the cause, if it is not the workload.
    """

    workload: WorkloadKey
    pod_counts: tuple[int, int | None]
    count: int
    label: str
    cause: str
    group: str
    record: RecordReport | None = None
    node: str = ""
    is_certain: bool = True
    next_step: Callable[[], str] = str
    shared_step: Callable[[set[WorkloadKey]], str] | None = None
    owner: NamedObject | None = None

    @classmethod
    def of_report(cls, report: Explanation, shortfall: ShortfallReport, next_step: Callable[[], str]) -> ShortWorkload:
        """Summarize a shortfall."""
        reason, workload = shortfall.blocked_by, shortfall.workload
        cause = reason.message
        if reason.code == "earlier-replica":
            cause = "waiting for an earlier replica to be ready (podManagementPolicy: OrderedReady)"
        # Messages about existing pods name each pod, but a refusal names what refuses.
        group = _QUOTA_AMOUNTS.sub("", cause) if reason.stage == "create" else cause.partition(":")[0]
        return cls(
            WorkloadKey(workload.kind, workload.namespace or "", workload.name),
            (shortfall.ready, shortfall.desired),
            shortfall.count,
            _label(shortfall),
            cause,
            group,
            node=report.selected_node or "",
            is_certain=shortfall.certain,
            next_step=next_step if reason.code not in CONSEQUENCES else str,
            shared_step=(lambda _: next_step()) if shortfall.quota_increases else None,
        )

    @classmethod
    def of_pod(
        cls,
        pod: Pod,
        outcome: PodOutcome,
        workload: WorkloadKey,
        pod_counts: tuple[int, int | None],
        record: RecordReport | None,
    ) -> ShortWorkload:
        """Summarize an unscheduled pod."""
        label, cause = _STAGE_LABELS["schedule"], outcome.main_reason
        is_pvc_failure = record is not None and record.object.kind == "PersistentVolumeClaim"
        if outcome.outcome == "Gated":
            gates = format_names([gate.name for gate in pod.spec.scheduling_gates])
            label, cause = _STAGE_LABELS["hold"], f"scheduling gate {gates}" if gates else cause
        elif outcome.outcome == "NoProfile":
            label, cause = "pending", f"left to scheduler {pod.spec.scheduler_name}"
        elif outcome.outcome == "Scheduled":
            label, cause = ("pending", "a PVC is not bound") if is_pvc_failure else (_SCHEDULABLE, "a node fits now")
        elif outcome.outcome == "Preempts":
            cause += "; fits by preemption"
        group = f"{cause} {record.reason}" if record else cause
        is_certain = outcome.outcome != "Scheduled" or is_pvc_failure
        return cls(workload, pod_counts, 1, label, cause, group, record, is_certain=is_certain)

    @property
    def workload_text(self) -> str:
        """The workload with its ready pods: `shop/Deployment/web (1/3 ready)`."""
        ready, desired = self.pod_counts
        return f"{self.workload} ({ready}/{desired} ready)" if desired else str(self.workload)


def record_report(record: Record) -> RecordReport:
    """Convert a record."""
    return RecordReport(
        object=_named(record.subject),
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
        workload=_named(shortfall.workload),
        ready=ready,
        desired=desired,
        count=count,
        blocked_by=replace(reason, message=shortfall.reason.text),
        certain=shortfall.is_certain,
    )


def _named(key: WorkloadKey) -> NamedObject:
    return NamedObject(kind=key.kind, namespace=key.namespace or None, name=key.name)


def _label(shortfall: ShortfallReport) -> str:
    reason = shortfall.blocked_by
    is_crashing = reason.message.startswith("CrashLoopBackOff")
    return "not ready" if is_crashing else _CODE_LABELS.get(reason.code) or _STAGE_LABELS[reason.stage]


def record_rows(records: Sequence[RecordReport]) -> list[tuple[str, str]]:
    """Return the labeled lines that quote records."""
    return [("" if index else RECORDED_LABEL, _record_text(record)) for index, record in enumerate(records)]


def _record_text(record: RecordReport) -> str:
    subject = f" on PVC {record.object.name}" if record.object.kind == "PersistentVolumeClaim" else ""
    return f"{record.reason}{subject}: {record.message}" if record.message else f"{record.reason}{subject}"


def shortfall_document(report: Explanation, shortfall: ShortfallReport, context: DocumentContext) -> ReportDocument:
    """Describe the pods that one workload lacks for one cause."""
    workload, reason = shortfall.workload, shortfall.blocked_by
    title = f"{workload.kind} {workload.namespace}/{workload.name}"
    counts = f" ({shortfall.ready}/{shortfall.desired} ready)" if shortfall.desired else ""
    cause = ". ".join(filter(None, [quota_refusal_text(reason.message), shortfall.remark]))
    steps = list(remedy_rows(shortfall.remedies)) or [("next step", shortfall_step(report))]
    if reason.code == "job-failed":
        verdict = f"{title} has failed"
    elif reason.stage == "create" and _is_surge(workload.kind, shortfall.ready, shortfall.desired):
        cause += ". No old pod stops until a new one is ready"
        may_need_less = shortfall.quota_increases and not (shortfall.remedies or shortfall.too_large)
        steps += [("", _WITHOUT_SURGE_STEP)] if may_need_less else []
        new_pods = f"{plural(shortfall.count, 'new pod')} {_label(shortfall)}"
        verdict = f"Rollout of {title} is stuck: {new_pods} ({plural(shortfall.ready, 'pod')} still ready)"
    else:
        verdict = f"{title} is short of {plural(shortfall.count, 'pod')}: {_label(shortfall)}{counts}"
    caveats = [
        caveat for caveat in report.cluster.caveats if caveat.may_change_answer and caveat.code != "workload-waiting"
    ]
    document = ReportDocument(
        Headline(Tone.NO if shortfall.certain else Tone.MIXED, verdict),
        header_line=header_line(report, context.now),
        changes=report.cluster.changes,
        blocks=[
            FactList.from_pairs([("cause", cause), *steps, *caveat_facts(caveats)]),
            wide_only(FactList.from_pairs([] if reason.message in cause else [(RECORDED_LABEL, reason.message)])),
        ],
        fits_screen=True,
    )
    return with_findings(document, caveats)


def _is_surge(kind: str, ready: int, desired: int | None) -> bool:
    """Check whether the pods that a workload lacks come on top of its replicas."""
    return kind == "Deployment" and 0 < (desired or 0) <= ready


def recorded_start_failure(report: Explanation) -> StartFailure | None:
    """Classify the first record about attaching, mounting or the sandbox."""
    return next(filter(None, (start_failure_of(each.reason, each.message) for each in report.records)), None)


def start_step(report: Explanation, state: NotStarted) -> str:
    """Say what to do about a pod that is bound but has not started."""
    command = f"kubectl describe pod {quote(report.pod.name)} -n {quote(report.pod.namespace)}"
    if not state.node_ready:
        return f"Restore node {state.node}. If it is permanently lost, delete the Node so that its pods are replaced"
    if state.unbound_pvc:
        return "Replace nodeName with a nodeSelector on kubernetes.io/hostname"
    if state.pvc is not None:
        return RECREATE_STEP if state.replaces_pvc_user else MULTI_ATTACH.next_step
    if failure := recorded_start_failure(report):
        return failure.next_step
    hint = next((_START_HINTS[each.reason] for each in state.containers if each.reason in _START_HINTS), "")
    return f"{hint} ({command})" if hint else command


def shortfall_step(report: Explanation) -> str:
    """Say what to do about a report's shortfall."""
    shortfall = report.shortfall
    assert shortfall is not None
    if step := kueue_next_step(shortfall.blocked_by.code):
        return step
    if shortfall.remedies:
        return " ".join(text for _, text in remedy_rows(shortfall.remedies[:1]))
    return not_verified(_refusal_step(shortfall, report.pod.namespace)) or _inspection_step(report, shortfall)


def _refusal_step(shortfall: ShortfallReport, namespace: str) -> str:
    """Say what to change, if the API server refuses the pods or no controller replaces them."""
    reason = shortfall.blocked_by
    if shortfall.too_large:
        return (
            f"Lower the {shortfall.too_large} request. If it is right, the pod needs a larger node and a higher quota"
        )
    if reason.kind == "Container":
        return _injected_container_step(reason.name or "", lacks_resources="must specify" in reason.message)
    if reason.kind == "LimitRange":
        return (
            f"Set explicit requests and limits in the template that LimitRange {reason.name} allows, with each limit "
            "at least its request, or change that field of the LimitRange"
        )
    if reason.unset_fields or "must specify" in reason.message:
        return unset_fields_advice(reason.unset_fields)
    if reason.code == "quota-exceeded" or "exceeded quota" in reason.message:
        in_rollout = _is_surge(shortfall.workload.kind, shortfall.ready, shortfall.desired)
        return quota_advice(shortfall.quota_increases, in_rollout=in_rollout)
    if "violates PodSecurity" in reason.message and (step := host_access_step(reason.message, namespace)):
        return step
    if reason.stage == "create" and (refusal := find_refusal(reason.message)):
        return refusal.next_step
    return TOLERATION_ADVICE if reason.code == "never-evicted" else ""


def _inspection_step(report: Explanation, shortfall: ShortfallReport) -> str:
    """Say where to look."""
    reason, subject = shortfall.blocked_by, report.records[0].object if report.records else shortfall.workload
    namespace = f"-n {quote(report.pod.namespace)}"
    if reason.message.startswith("CrashLoopBackOff"):
        return f"kubectl logs {quote(report.pod.name)} --previous --all-containers {namespace}"
    if reason.code == "node-not-ready":
        return f"kubectl describe node {quote(reason.name or '')}"
    if report.not_started is not None:
        return start_step(report, report.not_started)
    if reason.kind == "Pod" or report.pod.name:
        return f"kubectl describe pod {quote(report.pod.name or reason.name or '')} {namespace}"
    return f"kubectl describe {quote(subject.kind.lower())} {quote(subject.name)} {namespace}"


def _injected_container_step(container: str, *, lacks_resources: bool) -> str:
    if not lacks_resources:
        return f"Change {container} in its injector's settings; the template cannot set its fields"
    step = f"Set requests and limits for {container} in its injector's settings"
    if injector := injector_of(container):
        keys = ", ".join([*injector.request_annotations.values(), *injector.limit_annotations.values()])
        step = f"Annotate the pod template with {keys}"
    return f"{step}, or add a LimitRange with defaults to the namespace"


def overview_document(
    entries: Sequence[ShortWorkload], cluster: ClusterSummary, lead_lines: Sequence[str], details_hint: bool
) -> ReportDocument:
    """List the workloads by cause, the earliest stage first. `details_hint` says that no reports follow."""
    workload_count = len({entry.workload for entry in entries})
    headline = (
        f"{plural(workload_count, 'workload')} {'is' if workload_count == 1 else 'are'} short of "
        f"{plural(sum(entry.count for entry in entries), 'pod')}"
    )
    if all(
        each.label == _STAGE_LABELS["create"] and _is_surge(each.workload.kind, *each.pod_counts) for each in entries
    ):
        headline = f"{plural(workload_count, 'rollout')} {'is' if workload_count == 1 else 'are'} stuck"
    by_size = _groups(entries)
    rows = []
    if details_hint:
        kind, namespace, name = by_size[0][0].workload
        command = f"explain {quote(f'{kind.lower()}/{name}')} -n {quote(namespace)}"
        rows.append(
            ("details", follow_up_command(command if kind in _EXPLAINED_KINDS else "explain -o wide", cluster))
        )
        rows += caveat_facts(caveat for caveat in cluster.caveats if caveat.may_change_answer)
    head_lines = [
        headline,
        *lead_lines,
        *(f"Cause: {each.message} {each.next_step}" for each in cluster.caveats if each.blocks),
    ]
    document = ReportDocument(
        Headline(Tone.NO if any(entry.is_certain for entry in entries) else Tone.MIXED, headline),
        lead_lines=lead_lines,
        blocks=[
            MediaSpecificBlock(DEFAULT_MEDIA, lambda: cause_facts(entries, rows, head_lines)),
            MediaSpecificBlock(
                NON_DEFAULT_MEDIA, lambda: FactList([_group_fact(group, is_brief=False) for group in by_size])
            ),
        ],
        is_summary=True,
    )
    return with_findings(document, cluster.caveats)


def _groups(entries: Sequence[ShortWorkload]) -> list[list[ShortWorkload]]:
    """Group by cause, the one with the most pods first and those that need no action last."""
    groups: dict[tuple[str, str], list[ShortWorkload]] = {}
    for entry in entries:
        groups.setdefault((entry.label, entry.group), []).append(entry)
    short = {_named(entry.workload) for entry in entries if entry.owner != _named(entry.workload)}

    def follows(entry: ShortWorkload) -> bool:
        return entry.label in _FOLLOWING_LABELS or entry.owner in short

    return sorted(groups.values(), key=lambda group: (follows(group[0]), -_pod_count(group)))


def cause_facts(
    entries: Sequence[ShortWorkload], rows: Sequence[tuple[str, str]], head_lines: Sequence[str]
) -> FactList:
    """Fill one screen below `head_lines` with the causes and then `rows`.

    Every cause gets its lines before any but the first few gets a next step. Causes that do not fit are counted.
    """
    groups, last_facts = _groups(entries), FactList.from_pairs(rows).facts
    free_lines = _MAX_LINES - 2 - sum(len(textwrap.wrap(line, 76)) for line in head_lines)
    free_lines -= sum(map(_height, last_facts))
    shown: list[list[Fact]] = []

    def add(facts: list[Fact], fact: Fact) -> bool:
        nonlocal free_lines
        if fits := (_height(fact) <= free_lines or (not shown[1:] and not facts[1:] and facts is shown[0])):
            facts.append(fact)
            free_lines -= _height(fact)
        return fits

    def add_step(index: int) -> None:
        first, *others = groups[index]
        if free_lines <= 1 and index:
            return
        if others and first.shared_step and (step := first.shared_step({each.workload for each in groups[index]})):
            add(shown[index], Fact("next step", [step]))
        elif step := first.next_step():
            is_for_one = any(other.workload != first.workload for other in others)
            add(shown[index], Fact("next step", [f"For {first.workload.name}: " * is_for_one + step]))

    for index, group in enumerate(groups):
        shown.append([])
        if not add(shown[-1], _group_fact(group, is_brief=True)):
            shown.pop()
            break
        if index < _FIRST_STEPS:
            add_step(index)
    for index in range(_FIRST_STEPS, len(shown)):
        add_step(index)
    facts = [fact for group_facts in shown for fact in group_facts]
    if omitted := groups[len(shown) :]:
        pods_text = plural(sum(map(_pod_count, omitted)), "pod")
        facts.append(Fact("other", [f"{plural(len(omitted), 'more cause')} ({pods_text}), see -o wide"]))
    return FactList([*facts, *last_facts])


def _height(fact: Fact) -> int:
    texts = [*fact.texts, *("  " * depth + text for depth, text in fact.nested_lines)]
    return sum(len(textwrap.wrap(text, _TEXT_WIDTH, break_on_hyphens=False, break_long_words=False)) for text in texts)


def _pod_count(group: Sequence[ShortWorkload]) -> int:
    return sum(entry.count for entry in group)


def _group_fact(group: Sequence[ShortWorkload], *, is_brief: bool) -> Fact:
    first = group[0]
    nodes = {entry.node for entry in group}
    location = f" on node {first.node}" if len(nodes) == 1 and first.node and first.node not in first.cause else ""
    # Only an example can be quoted if the messages differ.
    is_example = any(entry.cause != first.cause for entry in group)
    cause = first.cause
    if is_example and first.label == "unschedulable":
        is_one_workload = all(entry.workload == first.workload for entry in group)
        cause = f"For example, {cause}" if is_one_workload else f"For {first.workload.name}: {cause}"
    elif is_example:
        cause = first.group if first.label == "not created" else cause.replace(": ", ", such as: ", 1)
    is_own = first.label == _STAGE_LABELS["schedule"]  # other causes quote messages of any length
    if first.record is not None:
        record_text = _record_text(first.record)
        cause += f". {_shortened(record_text) if is_brief else record_text}"
    names = list(dict.fromkeys(entry.workload_text for entry in group))
    names_text = format_names(names, _MAX_WORKLOADS + (len(names) == _MAX_WORKLOADS + 1) if is_brief else len(names))
    pods_text = f"{plural(_pod_count(group), 'pod')}{location}: {names_text}"
    if is_brief and not is_own:
        cause = _shortened(cause)
    return Fact("cause" if is_own else first.label, [cause], [(1, pods_text)])


def _shortened(text: str) -> str:
    return bounded(text, _MAX_TEXT).rsplit(" ", 1)[0] + " ..." if len(text) > _MAX_TEXT else text
