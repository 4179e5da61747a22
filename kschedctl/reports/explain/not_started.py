"""Pods that are Pending although they have a node. Scheduling is over for them; the kubelet has not started them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.phrases import plural
from kschedctl.reports.cause.chains import only_root
from kschedctl.reports.cause.since import since_rows
from kschedctl.reports.document import RECORDED_LABEL, DocumentContext, FactList, Headline, ReportDocument
from kschedctl.reports.explain.model import Explanation, NotStarted, WaitingContainer
from kschedctl.reports.explain.shortfalls import record_rows, recorded_start_failure, start_step
from kschedctl.reports.explain.waiting import cause_block, with_root_step
from kschedctl.reports.header import header_line
from kschedctl.reports.model import PodSummary
from kschedctl.reports.next_steps import SHARED_VOLUME_ROLLOUT
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.suggest.sentences import fix_rows
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_facts, with_findings
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.volumes.multi_attach import ClaimUsers, are_revisions
from kschedctl.scheduler.volumes.unscheduled_claims import claim_awaiting_scheduler

_INITIALIZING: Final = "PodInitializing"
_UNBOUND_PVC: Final = (
    "PVC {} waits for the scheduler to select a node (WaitForFirstConsumer), but nodeName bypasses the scheduler"
)
_ON_THE_NODE: Final = "Scheduling succeeded. The problem is on the node (kubelet)"


def is_not_started(pod: AdmittedPod) -> bool:
    """Check whether a pod is bound to a node but still in phase Pending."""
    return pod.status.phase == "Pending" and bool(pod.node_name) and not pod.is_terminating


def not_started_report(pod_record: PodRecord, cluster: ClusterState, claim_users: ClaimUsers) -> NotStarted:
    """Collect what the input shows about why a bound pod has not started."""
    status = pod_record.pod.status
    node_row = int(cluster.pods.node[pod_record.id])
    waiting_containers = [
        WaitingContainer(name=container.name, reason=container.waiting_reason, init=is_init)
        for is_init, containers in ((True, status.init_container_statuses), (False, status.container_statuses))
        for container in containers
        if container.waiting_reason
    ]
    attach_conflict = claim_users.conflict(pod_record, node_row) if node_row >= 0 else None
    return NotStarted(
        node=pod_record.pod.node_name,
        node_found=node_row >= 0,
        # PodInitializing only says that a container waits for an earlier one.
        containers=[container for container in waiting_containers if container.reason != _INITIALIZING]
        or waiting_containers[:1],
        pvc=attach_conflict.claim if attach_conflict else None,
        pvc_user=attach_conflict.holder.full_name if attach_conflict else None,
        pvc_node=attach_conflict.holder_node if attach_conflict else None,
        replaces_pvc_user=attach_conflict is not None and are_revisions(pod_record, attach_conflict.holder),
        unbound_pvc=claim_awaiting_scheduler(cluster, pod_record) or None,
        node_ready=node_row < 0 or not cluster.nodes.objects[node_row].is_down,
        node_cordoned=node_row >= 0 and cluster.nodes.objects[node_row].spec.unschedulable,
    )


def not_started_document(reports: Sequence[Explanation], context: DocumentContext) -> ReportDocument:
    """Describe one such pod in full, or several in a table."""
    reports = [report for report in reports if not (report.not_started and report.not_started.starting)] or reports
    pods = [(report.pod, report.not_started) for report in reports if report.not_started is not None]
    pod, not_started_state = pods[0]
    if all(state.starting for _, state in pods):
        # An init container may wait for anything, so nothing shows that it is making progress.
        in_init = all([container.reason for container in state.containers] == [_INITIALIZING] for _, state in pods)
        tone, activity = (Tone.PLAIN, "still initializing") if in_init else (Tone.YES, "starting normally")
        verdict = f"{plural(len(pods), 'bound pod')} {'is' if len(pods) == 1 else 'are'} {activity}"
        return with_findings(ReportDocument(Headline(tone, verdict)), reports[0].cluster.caveats)
    fact_rows = [("cause", _ON_THE_NODE)]
    tables = []
    if len(pods) == 1:
        verdict = f"{pod.full_name} is bound to {not_started_state.node} but has not started"
        fact_rows = _cause_rows(reports[0], not_started_state)
    else:
        verdict = f"{len(pods):,} Pending pods are bound to a node but have not started"
        tables.append(_not_started_table(pods))
    if only_root(reports[0].blocked_workloads):
        fact_rows = record_rows(reports[0].records)
    steps = list(fix_rows(reports[0].fixes)) or [("next step", start_step(reports[0], not_started_state))]
    fact_rows += with_root_step(reports[0], steps)
    fact_rows += since_rows(reports)
    fact_rows += caveat_facts(caveat for caveat in reports[0].cluster.caveats if caveat.may_change_answer)
    report_document = ReportDocument(
        Headline(Tone.NO if any(report.shortfall for report in reports) else Tone.MIXED, verdict),
        header_line=header_line(reports[0], context.now),
        changes=reports[0].cluster.changes,
        blocks=[cause_block(reports[0], ()), *tables, FactList.from_pairs(fact_rows)],
        nodes=[NamedNode(not_started_state.node) for _, not_started_state in pods],
        fits_screen=True,
    )
    return with_findings(report_document, reports[0].cluster.caveats)


def _cause_rows(report: Explanation, state: NotStarted) -> list[tuple[str, str]]:
    recorded = [text for _, text in record_rows([record for record in report.records if record.message])]
    if cause := _known_cause(state) or (report.cause.text if report.cause else ""):
        rows = [("cause", cause), *((RECORDED_LABEL, text) for text in recorded)]
    elif (failure := recorded_start_failure(report)) and recorded:
        rows = [("cause", f"{failure.cause}. {recorded[0]}")]
    else:
        waiting = [container.reason for container in state.containers]
        rows = [("cause", ": ".join([_ON_THE_NODE, *(recorded or waiting)[:1]]))]
    return [*rows, *_waiting_detail_rows(state, is_explained=bool(cause or recorded))]


def _known_cause(not_started_state: NotStarted) -> str:
    """Return the cause if the objects show one, or an empty string."""
    if not not_started_state.node_ready:
        return f"Node {not_started_state.node} is not ready or unreachable, and starts no pods"
    if not_started_state.unbound_pvc:
        return _UNBOUND_PVC.format(not_started_state.unbound_pvc)
    if not_started_state.pvc is not None:
        return (
            f"PVC {not_started_state.pvc} is ReadWriteOnce and in use by {not_started_state.pvc_user} on "
            f"{not_started_state.pvc_node or 'another node'} (Multi-Attach)"
        ) + f". {SHARED_VOLUME_ROLLOUT}" * not_started_state.replaces_pvc_user
    return ""


def _waiting_detail_rows(not_started_state: NotStarted, *, is_explained: bool) -> Iterator[tuple[str, str]]:
    for container in not_started_state.containers:
        yield "waiting", f"{container.reason} ({'init ' if container.init else ''}container {container.name})"
    if not_started_state.node_cordoned:
        yield "note", f"Node {not_started_state.node} is cordoned, which does not keep DaemonSet pods away"
    if not not_started_state.node_found:
        yield "note", f"Node {not_started_state.node} is not in the input; it may have been deleted"
    elif not is_explained and not not_started_state.containers:
        yield "waiting", "The input has no waiting reason; check that the node is Ready"


def _not_started_table(pods: Sequence[tuple[PodSummary, NotStarted]]) -> Table:
    columns = [Column("pod", CellKind.NAME), Column("node", CellKind.NAME_CUT), Column("reason")]
    rows = [
        Row(
            [
                pod.full_name,
                not_started_state.node,
                not_started_state.containers[0].reason if not_started_state.containers else "<unknown>",
            ]
        )
        for pod, not_started_state in pods
    ]
    return Table(columns, rows, row_noun="pod", is_essential=True)
