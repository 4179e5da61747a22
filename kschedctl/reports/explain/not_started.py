"""Pods that are Pending although they have a node. Scheduling is over for them; the kubelet has not started them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from shlex import quote
from types import MappingProxyType
from typing import Final

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.reports.document import DocumentContext, FactList, Headline, ReportDocument
from kschedctl.reports.explain.model import Explanation, NotStarted, WaitingContainer
from kschedctl.reports.header import header_line
from kschedctl.reports.model import PodSummary
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_facts, with_findings
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.volumes.multi_attach import ClaimUsers

_INITIALIZING: Final = "PodInitializing"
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


def not_started_report(record: PodRecord, cluster: ClusterState, claim_users: ClaimUsers) -> NotStarted:
    """Collect what the input shows about why a bound pod has not started."""
    status, row = record.pod.status, int(cluster.pods.node[record.id])
    waiting = [
        WaitingContainer(name=container.name, reason=container.waiting_reason, init=is_init)
        for is_init, containers in (
            (True, status.init_container_statuses),
            (False, status.container_statuses),
        )
        for container in containers
        if container.waiting_reason
    ]
    conflict = claim_users.attached_elsewhere(record, row) if row >= 0 else None
    return NotStarted(
        node=record.pod.node_name,
        node_found=row >= 0,
        # PodInitializing only says that a container waits for an earlier one.
        containers=[container for container in waiting if container.reason != _INITIALIZING] or waiting[:1],
        pvc=conflict[0] if conflict else None,
        pvc_user=conflict[1].full_name if conflict else None,
    )


def not_started_document(reports: Sequence[Explanation], context: DocumentContext) -> ReportDocument:
    """Describe one such pod in full, or several in a table."""
    pods = [(report.pod, report.not_started) for report in reports if report.not_started is not None]
    pod, state = pods[0]
    facts = [("cause", "Scheduling succeeded. The problem is on the node (kubelet).")]
    tables = []
    if len(pods) == 1:
        verdict = f"{pod.full_name} is bound to {state.node} but has not started"
        facts += _waiting_detail_rows(state)
    else:
        verdict = f"{len(pods):,} Pending pods are bound to a node but have not started"
        tables.append(_not_started_table(pods))
    facts.append(("next step", f"kubectl describe pod {quote(pod.name)} -n {quote(pod.namespace)}"))
    facts += caveat_facts(caveat for caveat in reports[0].cluster.caveats if caveat.may_change_answer)
    layout = ReportDocument(
        Headline(Tone.MIXED, verdict),
        header_line=header_line(reports[0], context.now),
        changes=reports[0].cluster.changes,
        blocks=[*tables, FactList.from_pairs(facts)],
        nodes=[NamedNode(state.node) for _, state in pods],
    )
    return with_findings(layout, reports[0].cluster.caveats)


def _waiting_detail_rows(state: NotStarted) -> Iterator[tuple[str, str]]:
    for container in state.containers:
        text = f"{container.reason} ({'init ' if container.init else ''}container {container.name})"
        yield "waiting", f"{text}: {_HINTS[container.reason]}" if container.reason in _HINTS else text
    if not state.node_found:
        yield "note", f"Node {state.node} is not in the input; it may have been deleted"
    elif not state.containers:
        yield "waiting", "The input has no waiting reason; check that the node is Ready"
    if state.pvc is not None:
        yield (
            "volume",
            (
                f"PVC {state.pvc} is ReadWriteOnce and in use by {state.pvc_user} on another node (Multi-Attach). "
                "If this pod replaces that one, use the Recreate strategy, which causes downtime."
            ),
        )


def _not_started_table(pods: Sequence[tuple[PodSummary, NotStarted]]) -> Table:
    columns = [Column("pod", CellKind.NAME), Column("node", CellKind.NAME_CUT), Column("reason")]
    rows = [
        Row([pod.full_name, state.node, state.containers[0].reason if state.containers else "<unknown>"])
        for pod, state in pods
    ]
    return Table(columns, rows, row_noun="pod")
