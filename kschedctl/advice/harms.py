"""Judge from a trial what a fix costs the workload that it helps."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from kschedctl.objects.node import Node, Taint
from kschedctl.objects.pod import Pod
from kschedctl.objects.tolerations import is_tolerated
from kschedctl.objects.well_known import ARCH
from kschedctl.simulation.nodes import lasting_taints
from kschedctl.simulation.store import Store
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.daemon_set import matches_node


def placement_harms(pod: Pod, key: WorkloadKey, result: SimulationResult) -> Iterator[str]:
    """Yield a clause for each way in which the nodes that a fix opens differ from those that a workload ran on.

    `pod` is one of the workload without the fix, and `result` the trial with it.
    """
    state = result.api_state
    former = _nodes(state.loaded, (old.spec.node_name for old in state.loaded.descendant_pods(key)))
    hosts = [new.spec.node_name for new in state.descendant_pods(key)]
    hosts += (new.node or "" for new in result.tasks if new.workload == key)
    opened = [node for node in _nodes(state, hosts) if not _is_open(node, pod)]
    architectures = {node.metadata.labels.get(ARCH) for node in former}
    for node in opened:
        architecture = node.metadata.labels.get(ARCH)
        is_guarded = any(taint.key == ARCH for taint in _closing_taints(node, pod))
        if architecture and architecture not in architectures and (former or is_guarded):
            yield f"its images must support {architecture}"
    former_taints = {taint.key for node in former for taint in node.spec.taints}
    for taint in (taint for node in opened for taint in _closing_taints(node, pod)) if former else ():
        if taint.key not in (ARCH, *former_taints):
            yield "it moves onto nodes that are reserved for other workloads"


def _nodes(store: Store, names: Iterable[str]) -> list[Node]:
    return [node for name in dict.fromkeys(names) if name and (node := store.find(Node, name))]


def _closing_taints(node: Node, pod: Pod) -> list[Taint]:
    taints = (taint for taint in lasting_taints(node) if taint.is_hard)
    return [taint for taint in taints if not is_tolerated(pod.spec.tolerations, taint, allow_comparison=True)]


def _is_open(node: Node, pod: Pod) -> bool:
    return matches_node(pod.spec, node) and not _closing_taints(node, pod)
