"""Check that pods do not depend on the labels or taints of an added node that only kubectl has set on its original."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.daemon_set import should_run_on
from kschedctl.control_plane.workloads.uneven_labels import required_labels
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.diagnosis.findings.registry import runs_on
from kschedctl.diagnosis.findings.subjects import CreatedPods, Disruptions, SettledCluster
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.simulation.nodes.node_edits import doubtful_labels, doubtful_taints

_Placement = tuple[PodRecord, Node, WorkloadKey]


@runs_on(SettledCluster)
def copies_in_simulation(settled: SettledCluster) -> Iterator[Finding]:
    """Report the pods that a simulation has placed by such a label or taint, unless it does as well without."""
    result = settled.result
    nodes = {node.name: node for node in result.api_state.nodes if _is_doubtful(node)}
    if not nodes:
        return
    tasks = result.tasks
    placements = [
        (task.record, nodes[task.node], task.workload) for task in tasks if task.record and task.node in nodes
    ]
    findings = _doubts(placements, result.api_state.objects, [task.pod.spec for task in tasks])
    if findings and not _passes_without_hand_set(settled):
        yield from findings


def _passes_without_hand_set(settled: SettledCluster) -> bool:
    """Scores favor an empty node, so a pod may be there although it fits on another."""
    from kschedctl.whatif.changes.changes import AddNode  # a question without a simulation needs neither
    from kschedctl.whatif.simulate import SimulationResult, simulate

    result = settled.result
    if type(result) is not SimulationResult or settled.is_preparation or result.spec.replay is not None:
        return False
    changes = [
        dataclasses.replace(change, drops_hand_set=True) if isinstance(change, AddNode) else change
        for change in result.spec.changes
    ]
    other = simulate(settled.cluster.session, settled.cluster.options, replace(result.spec, changes=changes))
    has_doubts = any(map(_is_doubtful, other.api_state.nodes))
    is_as_good = set(other.affected_workloads) <= set(result.affected_workloads)
    return is_as_good and len(other.evictions) <= len(result.evictions) and not has_doubts


@runs_on(CreatedPods)
def copies_without_simulation(created: CreatedPods) -> Iterator[Finding]:
    """Report the pods that were counted on such a node, or evaluated alone."""
    if created.simulator is not None or not created.pods:
        return
    cluster = created.session.cluster
    nodes = {row: node for row, node in enumerate(cluster.nodes.objects) if _is_doubtful(node)}
    if not nodes:
        return
    chosen_row = cluster.row_of(created.chosen_node or "")
    rows = ((pod, int(cluster.pods.node[pod.id]) if chosen_row is None else chosen_row) for pod in created.pods)
    placements = [(pod, nodes[row], created.workload_of(pod.pod)) for pod, row in rows if row in nodes]
    yield from _doubts(placements, created.session.objects, ())


@runs_on(Disruptions)
def copies_in_trials(disruptions: Disruptions) -> Iterator[Finding]:
    """Report the pods that a loss or a drain may move to such a node."""
    api_state = disruptions.result.api_state
    nodes = {
        (frozenset(doubtful_labels(node)), frozenset(doubtful_taints(node))): node
        for node in api_state.nodes
        if _is_doubtful(node)
    }
    if not nodes:
        return
    displaced = [(pod, api_state.workload_of(pod.pod.source)) for pod in disruptions.displaced if pod.pod.source]
    placements = [(pod, node, workload) for node in nodes.values() for pod, workload in displaced]
    yield from _doubts(placements, api_state.objects, [pod.pod.spec for pod, _ in displaced])


def _is_doubtful(node: Node) -> bool:
    return bool(doubtful_labels(node) or doubtful_taints(node))


def _doubts(placements: Sequence[_Placement], objects: Iterable[TopLevel], rivals: Sequence[PodSpec]) -> list[Finding]:
    """`rivals` are the pods that need a node, in addition to the DaemonSets and pending pods among `objects`."""
    placements = [(pod, node, workload) for pod, node, workload in placements if not is_daemon_set_pod(pod.pod)]
    return [*_label_doubts(placements), *_taint_doubts(placements, objects, rivals)]


def _label_doubts(placements: Iterable[_Placement]) -> Iterator[Finding]:
    keys: set[str] = set()
    workloads: set[WorkloadKey] = set()
    for pod, node, workload in placements:
        if workload not in workloads and (required := required_labels(pod.pod.spec, node, doubtful_labels(node))):
            keys |= required
            workloads.add(workload)
    if workloads:
        from kschedctl.diagnosis.findings.checks.upgrades import only_set_by_kubectl  # slow to import

        yield only_set_by_kubectl("the added nodes", sorted(keys), sorted(workloads))


def _taint_doubts(
    placements: Iterable[_Placement], objects: Iterable[TopLevel], rivals: Sequence[PodSpec]
) -> Iterator[Finding]:
    tolerating = [
        (node, workload)
        for pod, node, workload in placements
        if doubtful_taints(node) and should_run_on(replace(pod.pod.spec, node_name=""), node)
    ]
    if not tolerating:
        return
    from kschedctl.diagnosis.findings.checks.upgrades import UPGRADE_LOSES_LABELS  # slow to import
    from kschedctl.diagnosis.findings.lost_taints import keeps_pods_off, taint_doubt

    objects = list(objects)
    daemon_sets = [obj for obj in objects if type(obj) is DaemonSet]
    pending = (obj for obj in objects if type(obj) is Pod and not (obj.spec.node_name or obj.is_terminal))
    specs = [*rivals, *(pod.spec for pod in pending)]
    nodes = {node.name: node for node, _ in tolerating}
    contested = {
        name for name, node in nodes.items() if keeps_pods_off(node, doubtful_taints(node), daemon_sets, specs)
    }
    if contested:
        keys = {key for name in contested for key in doubtful_taints(nodes[name])}
        workloads = {workload for node, workload in tolerating if node.name in contested}
        yield taint_doubt(UPGRADE_LOSES_LABELS, "the added nodes", keys, workloads)
