"""Doubt that the new nodes of a pool get the taints that kubectl has set on the old ones."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads.daemon_set import daemon_pod_spec, should_run_on
from kschedctl.diagnosis.findings.finding import CheckDefinition, Finding
from kschedctl.diagnosis.findings.wording import listed, titles_of
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.nodes.taint_roles import is_status_taint
from kschedctl.objects.pod import Pod
from kschedctl.simulation.nodes.node_edits import with_cordon, without_taint
from kschedctl.simulation.state.api_state import ApiState


def lost_taints(
    check: CheckDefinition, api_state: ApiState, replaced: Sequence[Node], moved_pods: Iterable[Pod]
) -> Iterator[Finding]:
    """Report such taints if pods are moved off the nodes, and other pods could then take their capacity."""
    tainted = {node.name: node for node in replaced if node.kschedctl_kubectl_taints}
    pods = [pod for pod in moved_pods if pod.spec.node_name in tainted]
    for node in map(tainted.__getitem__, dict.fromkeys(pod.spec.node_name for pod in pods)):
        if (taints := _hand_set_taints(api_state, node)) and _keeps_pods_off(api_state, node, taints):
            keys = listed(sorted({taint.key for taint in taints}))
            workloads = sorted({api_state.workload_of(pod) for pod in pods})
            yield replace(check, summary="new nodes may lack a taint").finding(
                f"the node that replaces {node.name} may lack the taint {keys}",
                workloads,
                evidence=[
                    "It was set with kubectl, and a new node gets its taints from its pool's settings.",
                    f"Other pods can then take the capacity that {titles_of(workloads)} counts on.",
                ],
                next_step=f"First set the taint {keys} in the node pool's settings",
            )
            return


def _hand_set_taints(api_state: ApiState, node: Node) -> list[Taint]:
    """Kubectl owns the whole list once it has written it. A peer or a NodePool shows which entries are the pool's."""
    peers = (each for each in api_state.loaded.nodes if node_pool(each) == node_pool(node))
    known = [taint for peer in peers if not peer.kschedctl_kubectl_taints for taint in peer.spec.taints]
    if pool := api_state.find(NodePool, node.metadata.labels.get(NODE_POOL, "")):
        known += pool.spec.template.spec.taints
    keys = {taint.key for taint in known}
    lasting = (taint for taint in node.spec.taints if taint.is_hard and not is_status_taint(taint.key))
    return [taint for taint in lasting if taint.key not in keys]


def _keeps_pods_off(api_state: ApiState, node: Node, taints: Sequence[Taint]) -> bool:
    node = bare = with_cordon(node, False)
    for taint in taints:
        bare = without_taint(bare, taint)
    specs = (
        *map(daemon_pod_spec, api_state.all(DaemonSet)),
        *(replace(pod.spec, node_name="") for pod in api_state.pods if pod.metadata.controller),
    )
    return any(should_run_on(spec, bare) and not should_run_on(spec, node) for spec in specs)
