"""Tell when missing requests are the reason that pods fit, pile up or get no new node.

Most clusters have a few pods without requests, which are not worth a note. They matter if many share a node, if their
node has no room for even a small request, or if an autoscaler ignores many of them.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.resource_index import CPU, MEMORY
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.diagnosis.findings.finding import CheckDefinition, Finding
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.simulation.session import Session

_MIN_PODS_FOR_NOTE: Final = 5
_MIN_PODS_FOR_HEADLINE: Final = 10
_SMALL_REQUESTS: Final = (("cpu", CPU, 100), ("memory", MEMORY, 200 * 2**20))
"""What kube-scheduler assumes for a container without requests when it scores nodes."""


def missing_request_findings(
    check: CheckDefinition, session: Session, placed: Sequence[tuple[int, PodRecord]]
) -> Iterator[Finding]:
    """Yield at most one note on pods without requests, which are given with the rows of their nodes."""
    cluster = session.cluster
    pods_by_row = group_pairs((row, pod) for row, pod in placed if _is_movable_without_requests(pod))
    if not pods_by_row:
        return
    samples = {pod.pod_class.index: pod for pods in pods_by_row.values() for pod in pods}
    workloads = list(dict.fromkeys(root_owner(pod.pod, cluster.objects) for pod in samples.values()))
    names = format_names([workload.full_name for workload in workloads], 1 if len(workloads) > 2 else 2)
    subject = f"{names} {'request' if len(workloads) > 1 else 'requests'} no cpu or memory"
    consequence = (
        ", and no autoscaler adds a node for their load" if session.has_autoscaler else ", however busy it is"
    )
    evidence = [f"Such pods fit until a node reaches its pod limit{consequence}."]
    piles = {row: _pile(cluster, row, pods) for row, pods in pods_by_row.items()}
    pile_size, pile_row = max((len(pile), row) for row, pile in piles.items())
    pile_node = cluster.nodes.names[pile_row]
    # Only pods that run in the real cluster have a usage to measure.
    is_running = any(pod.pod.source and pod.pod.source.spec.node_name for pod in piles[pile_row])
    runs_on_only_node = is_running and cluster.nodes.count == 1 and not session.has_autoscaler
    if pile_size >= _MIN_PODS_FOR_HEADLINE and not runs_on_only_node:
        owners = list(dict.fromkeys(root_owner(pod.pod, cluster.objects) for pod in piles[pile_row]))
        usage_command = shlex.join(["kubectl", "top", "pods", "--containers", "-n", workloads[0].namespace])
        yield check.finding(
            f"{pile_size:,} pods pile up on {pile_node} because they request no cpu or memory",
            workloads,
            evidence=[f"They belong to {_workloads_phrase(owners)}.", *evidence],
            place=session.admission_inputs.release.locate_field(
                workloads[0], (*template_path(workloads[0].kind), "spec", "containers", 0, "resources")
            ),
            next_step=_request_step(owners, is_running=is_running),
            commands=[usage_command] if is_running else [],
        )
        return
    full_nodes = (text for row in pods_by_row for text in _full_node_texts(cluster, row))
    if full_node := next(full_nodes, None):
        message = f"{subject}, which is why a pod fits on {full_node}"
    elif pile_size >= _MIN_PODS_FOR_NOTE:
        message = f"{subject}, and {pile_size:,} such pods share {pile_node}"
    elif session.has_autoscaler and sum(map(len, pods_by_row.values())) >= _MIN_PODS_FOR_NOTE:
        message = f"{subject}, so the load of these pods adds no node"
    else:
        return
    yield replace(check, summary="").finding(message, workloads, evidence=evidence)


def _workloads_phrase(workloads: Sequence[WorkloadKey]) -> str:
    """Name one workload, or count several and give an example."""
    first = workloads[0]
    if len(workloads) == 1:
        return first.in_words
    noun = first.kind if all(workload.kind == first.kind for workload in workloads) else "workload"
    return f"{plural(len(workloads), noun)}, such as {first.full_name}"


def _request_step(workloads: Sequence[WorkloadKey], *, is_running: bool) -> str:
    """Ask for requests. Only a measurement gives their values, so there is no change to test."""
    manifests = (
        f"all {len(workloads):,} manifests" if len(workloads) > 1 else f"the manifest of {workloads[0].in_words}"
    )
    if is_running:
        return f"Add resources.requests for cpu and memory to {manifests}. Take the values from running pods"
    return (
        f"Add resources.requests to {manifests}. "
        "If the usage is unknown, start with cpu: 100m and memory: 200Mi, and adjust them once the pods run"
    )


def _is_movable_without_requests(pod: PodRecord) -> bool:
    return not (any(pod.pod_class.requests.values()) or is_daemon_set_pod(pod.pod) or is_static_pod(pod.pod))


def _pile(cluster: ClusterState, row: int, pods: Sequence[PodRecord]) -> list[PodRecord]:
    """List a node's pods without requests in the namespaces of `pods`. Many Jobs of one pod each also make a pile."""
    namespaces = {pod.namespace for pod in pods}
    # A running pod is off its node while it is evaluated.
    pod_ids = {*cluster.usage.pods[row], *(pod.id for pod in pods if pod.pod.node_name)}
    neighbors = (cluster.pods.records[pod_id] for pod_id in sorted(pod_ids))
    return [pod for pod in neighbors if pod.namespace in namespaces and _is_movable_without_requests(pod)]


def _full_node_texts(cluster: ClusterState, row: int) -> Iterator[str]:
    for resource, column, small_request in _SMALL_REQUESTS:
        requested = cluster.usage.requested[row, column]
        if requested and cluster.nodes.allocatable[row, column] - requested < small_request:
            yield f"{cluster.nodes.names[row]}, whose {resource} is taken"
