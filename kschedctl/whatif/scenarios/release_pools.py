"""Find the node pools that the pods of a release can use."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.mutation.fargate import is_fargate_node
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.pod import Pod
from kschedctl.whatif.changes.utilization import is_tainted_control_plane, unschedulable_reason
from kschedctl.whatif.replica_nodes import ReplicaNodes, one_per_controller
from kschedctl.whatif.scenarios.context import CheckContext
from kschedctl.whatif.scenarios.values import LimitedPool


def release_pools(context: CheckContext) -> tuple[dict[LimitedPool, list[str]], bool]:
    """Return the schedulable nodes of each pool, and whether all pools count because no pod singles out any.

    Nodes without a pool label may be of any kind, so among them only the usable ones count.
    """
    all_nodes = context.result.api_state.nodes
    # A Fargate node is made to fit its one pod.
    nodes = [node for node in all_nodes if not (unschedulable_reason(node) or is_fargate_node(node))]
    names = {node.name for node in nodes}
    workers = {node.name for node in nodes if not is_tainted_control_plane(node)}
    usable: set[str] = set()
    for own in _nodes_by_workload(context) if context.manifests else ():
        usable |= (own & workers) or (own & names)
    counted = usable or workers
    pools = {}
    for group, members in group_pairs((LimitedPool.of(node), node) for node in nodes).items():
        others = frozenset(node.name for node in members if node.name not in counted)
        if len(others) < len(members):
            excluded = others - workers if node_pool(members[0]) else others
            pools[replace(group, excluded=excluded)] = sorted({node.name for node in members} - excluded)
    return pools, not usable


def _nodes_by_workload(context: CheckContext) -> Iterator[frozenset[str]]:
    """Yield the nodes of the manifests' templates and pods, and those of any other pods that the change creates."""
    result = context.result
    api_state = result.api_state
    replica_nodes = ReplicaNodes(api_state)
    for manifest in result.spec.manifests:
        if isinstance(manifest, WORKLOAD_TYPES):
            # The stored object has the patches. It may have no pods now, as when it is suspended.
            pod = _template_pod(api_state.find(type(manifest), manifest.name, manifest.namespace) or manifest)
            admitted = result.session.admit(pod)
            yield replica_nodes.usable_by(admitted if isinstance(admitted, AdmittedPod) else pod)
    for key in context.manifests:
        own_pod = api_state.find(Pod, key.name, key.namespace) if key.kind == "Pod" else None
        pods = [own_pod] if own_pod else [pod for pod in api_state.descendant_pods(key) if not pod.is_terminal]
        hosts = frozenset(pod.spec.node_name for pod in pods)
        yield hosts.union(*map(replica_nodes.usable_by, one_per_controller(pods)))
    created = (
        (task.record.pod_class.index, task.record.pod)
        for task in result.tasks
        if task.record and not (task.was_pending or is_daemon_set_pod(task.pod))
    )
    yield from map(replica_nodes.usable_by, dict(created).values())


def _template_pod(workload: Workload) -> Pod:
    template = pod_template(workload)
    metadata = replace(template.metadata, name=workload.name, namespace=workload.namespace)
    return Pod(metadata=metadata, spec=template.spec)
