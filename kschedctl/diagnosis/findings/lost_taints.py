"""Doubt that the new nodes of a pool get the taints that kubectl has set on the old ones."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import chain

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.daemon_set import daemon_pod_spec, should_run_on
from kschedctl.diagnosis.findings.finding import CheckDefinition, Finding
from kschedctl.diagnosis.findings.wording import listed, titles_of
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.simulation.nodes.hand_set_taints import hand_set_taints
from kschedctl.simulation.nodes.node_edits import with_cordon, without_taints
from kschedctl.simulation.state.api_state import ApiState


def lost_taints(
    check: CheckDefinition, api_state: ApiState, replaced: Sequence[Node], moved_pods: Iterable[Pod]
) -> Iterator[Finding]:
    """Report such taints if pods are moved off the nodes, and other pods could then take their capacity."""
    tainted = {node.name: node for node in replaced if node.kschedctl_kubectl_taints}
    pods = [pod for pod in moved_pods if pod.spec.node_name in tainted]
    for node in map(tainted.__getitem__, dict.fromkeys(pod.spec.node_name for pod in pods)):
        keys = {taint.key for taint in hand_set_taints(api_state, node)}
        rivals = (pod for pod in api_state.pods if pod.metadata.controller)
        if keys and keeps_pods_off(node, keys, api_state.all(DaemonSet), (pod.spec for pod in rivals)):
            workloads = {api_state.workload_of(pod) for pod in pods}
            yield taint_doubt(check, f"the node that replaces {node.name}", keys, workloads)
            return


def taint_doubt(
    check: CheckDefinition, new_nodes: str, keys: Iterable[str], workloads: Iterable[WorkloadKey]
) -> Finding:
    """Doubt that some new nodes get the taints that reserve them for some workloads."""
    taints = listed(sorted(keys))
    workloads = sorted(workloads)
    return replace(check, summary="new nodes may lack a taint").finding(
        f"{new_nodes} may lack the taint {taints}",
        workloads,
        evidence=[
            "It was set with kubectl, and a new node gets its taints from its pool's settings.",
            f"Other pods can then take the capacity that {titles_of(workloads)} counts on.",
        ],
        next_step=f"First set the taint {taints} in the node pool's settings",
    )


def keeps_pods_off(
    node: Node, keys: Collection[str], daemon_sets: Iterable[DaemonSet], specs: Iterable[PodSpec]
) -> bool:
    """Return whether only the taints with some keys keep a DaemonSet, or a pod with one of `specs`, off a node."""
    node = with_cordon(node, False)
    bare = without_taints(node, keys)
    rivals = chain(map(daemon_pod_spec, daemon_sets), (replace(spec, node_name="") for spec in specs))
    return any(should_run_on(spec, bare) and not should_run_on(spec, node) for spec in rivals)
