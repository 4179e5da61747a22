"""Find the pending pods that can take no part in a disruption, so that its trials need not retry them.

No node could take such a pod even if it were empty, and neither could any node that an autoscaler can add. It is
never scheduled, preempts nothing and gets no node, whatever is lost, drained or restarted. Unlike `beyond_help`, which
tries a few new nodes and shapes the answer, this is a proof and only saves time.
"""

from __future__ import annotations

from typing import Final

from msgspec import json

from kschedctl.control_plane.autoscaling.cluster_autoscaler.detection import has_cluster_autoscaler
from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import node_allocatable
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.workloads.uneven_labels import selects_by_name
from kschedctl.control_plane.workloads.workload import WorkloadKey, is_scaled_to_zero
from kschedctl.objects.karpenter import NodeClaim, NodePool
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL, is_well_known
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.selectors import matches_required_node_affinity
from kschedctl.objects.well_known import TRANSIENT_TAINTS
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Key

_FILTERS: Final = ("NodeAffinity", "NodeResourcesFit", "TaintToleration")
_RESOURCES: Final = ("cpu", "memory")
"""A profile can ignore other resources, or a DeviceClass can supply them."""


def inert_pods(settled: Simulator) -> frozenset[Key]:
    """Return the pods for `Simulator.fork` to leave out, if the fork only loses, drains or restarts something.

    Autoscalers count even if they are off, because a fork may turn them on.
    """
    api_state = settled.api_state
    unscheduled = [pod for pod in api_state.tracked_by_key.values() if pod.node is None]
    unaffected = {key for key in {pod.workload for pod in unscheduled} if _is_never_restarted(key, api_state)}
    pending = [
        (pod.key, pod.record)
        for pod in unscheduled
        if pod.workload in unaffected and pod.record and _is_plain(pod, pod.record, settled)
    ]
    if not pending:
        return frozenset()
    nodes = [*api_state.nodes, *_possible_nodes(api_state)]
    pools = api_state.all(NodePool)
    demands = {key: _demands(record) for key, record in pending}
    samples = {demands[key]: record for key, record in pending}
    unmet_demands = {
        own
        for own, record in samples.items()
        if not any(_may_run_on(record, node) for node in nodes)
        and not any(_may_run_in(record, pool, api_state) for pool in pools)
    }
    return frozenset(key for key, own in demands.items() if own in unmet_demands)


def _demands(pod: PodRecord) -> bytes:
    """Return all that `_may_run_on` and `_may_run_in` read of a pod. Many workloads have the same."""
    spec = pod.pod.spec
    quantities = pod.pod_class.quantities
    requests = [quantities[name].nano if name in quantities else 0 for name in _RESOURCES]
    return json.encode((spec.node_selector, spec.affinity and spec.affinity.node_affinity, spec.tolerations, requests))


def _is_never_restarted(key: WorkloadKey, api_state: ApiState) -> bool:
    """Return whether a workload has no pod to disrupt, no next run, and no replica that waits for another."""
    workload = api_state.ownership.workload(key)
    return (
        key.kind in ("Deployment", "ReplicaSet", "Job", "Pod")
        and not (workload and is_scaled_to_zero(workload))
        and not any(pod.spec.node_name for pod in api_state.descendant_pods(key))
    )


def _is_plain(pod: TrackedPod, record: PodRecord, settled: Simulator) -> bool:
    """Return whether the usual filters judge a pod by itself, on all nodes."""
    session = settled.session
    spec = record.pod.spec
    framework = session.scheduler.framework(spec.scheduler_name)
    return (
        pod.key not in settled.api_state.uncreated_pods
        and not (spec.pod_group or spec.scheduling_gates or spec.resource_claims or selects_by_name(spec))
        and not session.cluster.node_to_try_first(record)
        and session.is_self_contained
        and framework is not None
        and all(framework.runs_plugin_at(name, ExtensionPoint.FILTER) for name in _FILTERS)
    )


def _possible_nodes(api_state: ApiState) -> list[Node]:
    """Return the nodes of launched NodeClaims, and all that Cluster Autoscaler may copy."""
    settings = api_state.autoscaling
    nodes: list[Node] = []
    if has_cluster_autoscaler(settings):
        from kschedctl.control_plane.autoscaling.cluster_autoscaler.discovery import discover  # slow to import

        assert api_state.session is not None
        groups = discover(settings, api_state.session.scheduler.configuration.version).groups.values()
        nodes += [template.node for group in groups for template in group.templates]
        nodes += settings.removed_nodes.values()
    if api_state.all(NodeClaim):
        from kschedctl.simulation.controllers.karpenter import launching_nodes  # slow to import

        nodes += launching_nodes(api_state)
    return nodes


def _may_run_on(pod: PodRecord, node: Node) -> bool:
    spec = pod.pod.spec
    if not (matches_required_node_affinity(spec, node) and _tolerates(spec, node.spec.taints)):
        return False
    allocatable = node_allocatable(node)
    return all(pod.pod_class.requests.get(name, 0) <= allocatable.get(name, 0) for name in _RESOURCES)


def _may_run_in(pod: PodRecord, pool: NodePool, api_state: ApiState) -> bool:
    """Return False only if a NodePool's own labels, its taints or the sizes of all its types rule out a pod."""
    from kschedctl.simulation.controllers.karpenter import node_class_types  # slow to import

    spec = pod.pod.spec
    template = pool.spec.template
    labels = {key: value for key, value in template.metadata.labels.items() if not is_well_known(key)}
    labels[NODE_POOL] = pool.name
    requests = {name: amount.nano for name, amount in pod.pod_class.quantities.items() if name in _RESOURCES}
    return (
        all(labels.get(key, value) == value for key, value in (spec.node_selector or {}).items())
        and _tolerates(spec, template.spec.taints)
        and any(
            all(amount <= capacity.get(name, 0) for name, amount in requests.items())
            for capacity in node_class_types(api_state, template.spec.node_class_ref).table.capacities
        )
    )


def _tolerates(spec: PodSpec, taints: tuple[Taint, ...]) -> bool:
    lasting = (taint for taint in taints if taint.is_hard and not taint.key.startswith(TRANSIENT_TAINTS))
    return all(is_tolerated(spec.tolerations, taint, allow_comparison=True) for taint in lasting)
