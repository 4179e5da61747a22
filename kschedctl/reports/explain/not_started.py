"""Pods that are Pending although they have a node. Scheduling is over for them; the kubelet has not started them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from shlex import quote
from types import MappingProxyType
from typing import Final

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.phrases import plural
from kschedctl.reports.document import DocumentContext, FactList, Headline, ReportDocument
from kschedctl.reports.explain.model import Explanation, NotStarted, WaitingContainer
from kschedctl.reports.explain.shortfalls import record_rows
from kschedctl.reports.header import header_line
from kschedctl.reports.model import PodSummary
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_facts, with_findings
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.volumes.multi_attach import ClaimUsers
from kschedctl.scheduler.volumes.unscheduled_claims import claim_awaiting_scheduler

_INITIALIZING: Final = "PodInitializing"
_UNBOUND_PVC: Final = (
    "PVC {} waits for the scheduler to select a node (WaitForFirstConsumer), but nodeName bypasses the scheduler. "
    "Replace nodeName with a nodeSelector on kubernetes.io/hostname."
)
_ON_THE_NODE: Final = "Scheduling succeeded. The problem is on the node (kubelet)."
_IMAGE_HINT: Final = "check the image name, registry access and imagePullSecrets"
_HINTS: Final[Mapping[str, str]] = MappingProxyType(
    {
        "ContainerCreating": "check volume mounts, the pod network (CNI, free IP addresses) and image pulls",
        "ErrImagePull": _IMAGE_HINT,
        "ImagePullBackOff": _IMAGE_HINT,
        "InvalidImageName": "check the image name",
        "CreateContainerConfigError": "check its ConfigMaps, Secrets and securityContext",
        "CrashLoopBackOff": "check its logs",
        _INITIALIZING: "the init containers have not finished",
    }
)


def is_not_started(pod: AdmittedPod) -> bool:
    """Check whether a pod is bound to a node but still in phase Pending."""
    return pod.status.phase == "Pending" and bool(pod.node_name) and not pod.is_terminating


def not_started_report(pod_record: PodRecord, cluster: ClusterState, claim_users: ClaimUsers) -> NotStarted:
    """Collect what the input shows about why a bound pod has not started."""
    status, node_row = pod_record.pod.status, int(cluster.pods.node[pod_record.id])
    waiting_containers = [
        WaitingContainer(name=container.name, reason=container.waiting_reason, init=is_init)
        for is_init, containers in ((True, status.init_container_statuses), (False, status.container_statuses))
        for container in containers
        if container.waiting_reason
    ]
    attach_conflict = claim_users.attached_elsewhere(pod_record, node_row) if node_row >= 0 else None
    return NotStarted(
        node=pod_record.pod.node_name,
        node_found=node_row >= 0,
        # PodInitializing only says that a container waits for an earlier one.
        containers=[container for container in waiting_containers if container.reason != _INITIALIZING]
        or waiting_containers[:1],
        pvc=attach_conflict[0] if attach_conflict else None,
        pvc_user=attach_conflict[1].full_name if attach_conflict else None,
        unbound_pvc=claim_awaiting_scheduler(cluster, pod_record) or None,
        node_ready=node_row < 0 or not cluster.nodes.objects[node_row].is_down,
    )


def not_started_document(reports: Sequence[Explanation], context: DocumentContext) -> ReportDocument:
    """Describe one such pod in full, or several in a table."""
    reports = [report for report in reports if not (report.not_started and report.not_started.starting)] or reports
    pods = [(report.pod, report.not_started) for report in reports if report.not_started is not None]
    pod, not_started_state = pods[0]
    if all(state.starting for _, state in pods):
        verdict = f"{plural(len(pods), 'bound pod')} {'is' if len(pods) == 1 else 'are'} starting normally"
        return with_findings(ReportDocument(Headline(Tone.YES, verdict)), reports[0].cluster.caveats)
    fact_rows = [("cause", _ON_THE_NODE)]
    tables = []
    if len(pods) == 1:
        verdict = f"{pod.full_name} is bound to {not_started_state.node} but has not started"
        cause = _known_cause(not_started_state)
        fact_rows = [("cause", cause or _ON_THE_NODE), *_waiting_detail_rows(not_started_state, with_hints=not cause)]
        fact_rows += record_rows([record for record in reports[0].records if record.message])
    else:
        verdict = f"{len(pods):,} Pending pods are bound to a node but have not started"
        tables.append(_not_started_table(pods))
    fact_rows.append(("next step", f"kubectl describe pod {quote(pod.name)} -n {quote(pod.namespace)}"))
    fact_rows += caveat_facts(caveat for caveat in reports[0].cluster.caveats if caveat.may_change_answer)
    report_document = ReportDocument(
        Headline(Tone.NO if any(report.shortfall for report in reports) else Tone.MIXED, verdict),
        header_line=header_line(reports[0], context.now),
        changes=reports[0].cluster.changes,
        blocks=[*tables, FactList.from_pairs(fact_rows)],
        nodes=[NamedNode(not_started_state.node) for _, not_started_state in pods],
    )
    return with_findings(report_document, reports[0].cluster.caveats)


def _known_cause(not_started_state: NotStarted) -> str:
    """Return the cause if the objects show one, or an empty string."""
    if not not_started_state.node_ready:
        return f"Node {not_started_state.node} is not ready or unreachable, and starts no pods"
    if not_started_state.unbound_pvc:
        return _UNBOUND_PVC.format(not_started_state.unbound_pvc)
    if not_started_state.pvc is not None:
        return (
            f"PVC {not_started_state.pvc} is ReadWriteOnce and in use by {not_started_state.pvc_user} on another node "
            "(Multi-Attach). If this pod replaces that one, use the Recreate strategy, which causes downtime."
        )
    return ""


def _waiting_detail_rows(not_started_state: NotStarted, *, with_hints: bool) -> Iterator[tuple[str, str]]:
    for container in not_started_state.containers:
        waiting_text = f"{container.reason} ({'init ' if container.init else ''}container {container.name})"
        yield (
            "waiting",
            f"{waiting_text}: {_HINTS[container.reason]}"
            if with_hints and container.reason in _HINTS
            else waiting_text,
        )
    if not not_started_state.node_found:
        yield "note", f"Node {not_started_state.node} is not in the input; it may have been deleted"
    elif with_hints and not not_started_state.containers:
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
    return Table(columns, rows, row_noun="pod")
