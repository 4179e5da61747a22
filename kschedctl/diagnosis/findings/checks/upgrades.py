"""Checks for node pool upgrades."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.volumes.claims import claim_uses
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_recreated
from kschedctl.control_plane.workloads.daemon_set import matches_node
from kschedctl.control_plane.workloads.uneven_labels import kubectl_labels, required_labels, uneven_labels
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.diagnosis.findings.checks.drains import waiting_replicas
from kschedctl.diagnosis.findings.checks.failures import CONTROL_PLANE_LOST
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, blocker_if
from kschedctl.diagnosis.findings.lost_taints import lost_taints
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import UpgradedPools
from kschedctl.diagnosis.findings.wording import agreeing, listed, split_words, title_of, titles_of
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.store import Store
from kschedctl.simulation.volumes.attachments import local_volumes_by_node
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.disruption.control_plane import ControlPlaneNodes
from kschedctl.whatif.orders import can_repeat

if TYPE_CHECKING:
    from kschedctl.objects.node import Node
    from kschedctl.whatif.disruption.upgrade import UpgradeSimulation
    from kschedctl.whatif.disruption.upgrade_strategy import UpgradePool

UPGRADE_ASSUMED = register(
    "upgrade-assumed",
    Stage.EVICT,
    Weight.UNKNOWN,
    "A node pool upgrade assumes that new nodes start. A note, unless only one node order was simulated.",
    "only one node order was simulated",
    "Run this again with --orders 8, which tries other orders of the nodes",
    excuse=Excuse.SHARED,
)
UPGRADE_ZONES_ASSUMED = register(
    "upgrade-zones-assumed",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "An upgraded pool spans zones and chooses those of its new nodes, but some pods need the zone of a single node.",
    "{} needs a new node in its zone",
    "Use one node pool for each zone, or check after each step that every zone still has a node",
    excuse=Excuse.SHARED,
)
UPGRADE_LOSES_LABELS = register(
    "upgrade-loses-labels",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "Pods require a label that new nodes may lack, because it differs within the pool or only kubectl has set it. "
    "Also, other pods may take their place, because only kubectl has set a taint.",
    "new nodes may lack a label that pods require",
    "Before the upgrade, set the label in the node pool's settings, with one pool for each value",
    excuse=Excuse.SHARED,
)
TIED_TO_DELETED_NODE = register(
    "tied-to-deleted-node",
    Stage.SCHEDULE,
    Weight.BLOCKER,
    "A node that is replaced holds a bound local volume, or a workload's next run can use no other node.",
    "{} needs a node that is deleted",
    "Copy the volume's data off the node before you replace it",
    excuse=Excuse.SHARED,
)
UPGRADE_RESTRICTED = register(
    "upgrade-restricted",
    Stage.EVICT,
    Weight.UNKNOWN,
    "A Karpenter NodePool's limits, status or disruption settings restrict an upgrade.",
    "Karpenter may not follow this plan",
    "Check the NodePool's limits, status and disruption budgets before you start",
    excuse=Excuse.SHARED,
)
UPGRADE_TIMEOUT = register(
    "upgrade-timeout",
    Stage.EVICT,
    Weight.UNKNOWN,
    "A step of a node pool upgrade may outlast the platform's drain timeout.",
    "a step may time out",
    "Drain the nodes of that step yourself before the upgrade, or raise the platform's drain timeout",
    excuse=Excuse.SHARED,
)


@runs_on(UpgradedPools)
def upgrade_assumptions(upgraded_pools: UpgradedPools) -> Iterator[Finding]:
    """Report what the simulation assumes, and the drains that may outlast the platform's timeout."""
    upgrade_simulation = upgraded_pools.result
    session = upgrade_simulation.session
    has_order = bool(len(upgrade_simulation.steps) > 1 and upgrade_simulation.waves)
    if has_order and not can_repeat(session, session.scheduler.options, upgrade_simulation.spec):
        yield UPGRADE_ASSUMED.finding("pods move in several steps, and only one order of the nodes was simulated")
    else:
        yield UPGRADE_ASSUMED.finding(
            "this assumes that the new nodes start and fit the cloud quota", weight=Weight.NOTE
        )
    yield from waiting_replicas(upgrade_simulation.waited_for_node)
    for restriction in _upgrade_restrictions(upgrade_simulation):
        yield UPGRADE_RESTRICTED.finding(split_words(restriction), commands=["kubectl describe nodepools"])
    blocking_pods = {pod.full_name for pod in upgrade_simulation.overdue_pods}
    for step_number, step in enumerate(upgrade_simulation.steps, 1):
        timeout = step.pool.strategy.drain_timeout
        if pods := [name for name in step.terminating_pods if name not in blocking_pods]:
            yield UPGRADE_TIMEOUT.finding(
                f"step {step_number} would wait for {listed(pods)}, which {agreeing(pods, 'is', 'are')} stuck "
                "terminating",
                next_step="Check the finalizers and the node of each such pod before the upgrade",
            )
            return
        if timeout is not None and step.seconds > timeout:
            yield UPGRADE_TIMEOUT.finding(
                f"step {step_number} may take {step.seconds:g}s, which exceeds the platform's drain timeout of "
                f"{timeout}s",
                evidence=["It takes that long if the pods use their whole grace periods."],
            )
            return


@runs_on(UpgradedPools)
def zones_of_new_nodes(upgraded_pools: UpgradedPools) -> Iterator[Finding]:
    """Report the pods that need a zone in which their pool has one node. The simulation copies that node."""
    upgrade = upgraded_pools.result
    store = upgrade.api_state.loaded
    for pool in upgrade.pools if upgrade.succeeds else ():
        if not (pool.name and pool.strategy.chooses_zones) or NODE_POOL in pool.nodes[0].metadata.labels:
            continue
        peers = (node for node in store.nodes if node_pool(node) == pool.name)
        by_zone = group_pairs((node.metadata.first_label(ZONE_KEYS), node) for node in peers)
        alone = {nodes[0].name: nodes[0] for zone, nodes in by_zone.items() if zone and len(nodes) <= 1}
        workloads = {
            drained.workload
            for drained in (upgrade.pods if len(by_zone) > 1 else ())
            if drained.task and drained.node in alone and needs_zone(drained.pod, alone[drained.node], store)
        }
        if workloads:
            yield UPGRADE_ZONES_ASSUMED.finding(
                f"pool {pool.name} may put no new node in the zone of {titles_of(sorted(workloads))}",
                sorted(workloads),
                evidence=[
                    "The pool spans zones and chooses those of its new nodes.",
                    "Pods that need a zone stay pending while it has no node.",
                ],
            )


def needs_zone(pod: Pod, node: Node, store: Store) -> bool:
    """Return whether a volume or a selector ties a pod to the zone of its node."""
    claims = filter(
        None,
        (
            store.find(PersistentVolumeClaim, use.key.name, pod.namespace)
            for use in claim_uses(pod)
            if not use.ephemeral
        ),
    )
    volumes = filter(None, (store.find(PersistentVolume, claim.spec.volume_name) for claim in claims))
    spec = replace(pod.spec, node_name="")
    zones = {other.metadata.first_label(ZONE_KEYS) for other in (node, *store.nodes) if matches_node(spec, other)}
    return len(zones) == 1 or any(volume.spec.node_affinity for volume in volumes)


@runs_on(UpgradedPools)
def labels_set_by_hand(upgraded_pools: UpgradedPools) -> Iterator[Finding]:
    """Report the pods that fit only because the simulation copies labels that a pool's settings cannot explain."""
    upgrade = upgraded_pools.result
    for pool in upgrade.pools:
        # Karpenter chooses the labels of each node for its pods.
        is_uniform = bool(pool.name) and NODE_POOL not in pool.nodes[0].metadata.labels
        peers = [node for node in upgrade.api_state.nodes if node_pool(node) == pool.name]
        uneven_keys = uneven_labels([*pool.nodes, *peers]) if is_uniform else set()
        keys, workloads = _needed_labels(upgrade, pool, uneven_keys)
        if workloads:
            yield UPGRADE_LOSES_LABELS.finding(
                f"the new nodes of pool {pool.name} may lack the label {listed(keys)}",
                workloads,
                evidence=[
                    "It differs between the pool's nodes, so it may have been set by hand.",
                    f"Pods of {titles_of(workloads)} cannot run without it.",
                ],
            )
        keys, workloads = _needed_labels(upgrade, pool, _kubectl_labels_of(upgrade, pool) - uneven_keys)
        if workloads:
            yield only_set_by_kubectl(f"the new nodes{f' of pool {pool.name}' * bool(pool.name)}", keys, workloads)


@runs_on(UpgradedPools)
def taints_set_by_hand(upgraded_pools: UpgradedPools) -> Iterator[Finding]:
    """Report the pods that keep their capacity only because the simulation copies such a taint."""
    upgrade = upgraded_pools.result
    for pool in (pool for pool in upgrade.pools if not pool.strategy.in_place):
        pods = (each.pod for each in upgrade.pods if each.task)
        yield from lost_taints(UPGRADE_LOSES_LABELS, upgrade.api_state, pool.nodes, pods)


def _kubectl_labels_of(upgrade: UpgradeSimulation, pool: UpgradePool) -> set[str]:
    """Return the labels that end with the pool's Node objects, unless its template has them by now."""
    if pool.strategy.in_place:
        return set()
    peers = [node for node in upgrade.api_state.loaded.nodes if pool.name and node_pool(node) == pool.name]
    keys = kubectl_labels(peers or pool.nodes)
    if karpenter_pool := upgrade.api_state.find(NodePool, pool.nodes[0].metadata.labels.get(NODE_POOL, "")):
        template = karpenter_pool.spec.template
        keys -= {*template.metadata.labels, *(requirement.key for requirement in template.spec.requirements)}
    return keys


def _needed_labels(
    upgrade: UpgradeSimulation, pool: UpgradePool, keys: set[str]
) -> tuple[list[str], list[WorkloadKey]]:
    """Return those of some label keys that the pool's evicted pods require, and the workloads of these pods."""
    required_keys: set[str] = set()
    workloads: set[WorkloadKey] = set()
    for step in (step for step in upgrade.steps if keys and step.pool is pool):
        nodes = {node.name: node for node in step.nodes}
        for drained in (drained for drained in step.pods if is_recreated(drained.pod)):
            if own_keys := required_labels(drained.pod.spec, nodes[drained.node], keys):
                required_keys |= own_keys
                workloads.add(upgrade.api_state.workload_of(drained.pod))
    return sorted(required_keys), sorted(workloads)


def only_set_by_kubectl(new_nodes: str, keys: Sequence[str], workloads: Sequence[WorkloadKey]) -> Finding:
    """Doubt that some new nodes get the labels that kubectl has set on the old ones."""
    return UPGRADE_LOSES_LABELS.finding(
        f"{new_nodes} may lack the label {listed(keys)}",
        workloads,
        evidence=[
            "It was set with kubectl, and a new node gets its labels from its pool's settings.",
            f"Pods of {titles_of(workloads)} cannot run without it.",
        ],
        next_step=f"First set the label {listed(keys)} in the node pool's settings",
    )


@runs_on(UpgradedPools)
def tied_to_deleted_nodes(upgraded_pools: UpgradedPools) -> Iterator[Finding]:
    """Report the volumes and the future pods that need a node which is replaced. No eviction shows these."""
    from kschedctl.whatif.risks.search import pods_by_workload

    if not upgraded_pools.result.succeeds:
        return
    api_state = upgraded_pools.result.api_state
    deleted = [node for pool in upgraded_pools.result.pools if not pool.strategy.in_place for node in pool.nodes]
    volumes_by_node = local_volumes_by_node(api_state.loaded)
    if volumes := sorted(volume for node in deleted for volume in volumes_by_node.get(node.name, ())):
        yield TIED_TO_DELETED_NODE.finding(
            f"the data of the bound PersistentVolume {format_names(volumes)} is deleted with its node",
            (WorkloadKey("PersistentVolume", "", volume) for volume in volumes),
        )
    for key, pods in pods_by_workload(api_state).items():
        if pods or (workload := api_state.ownership.workload(key)) is None:
            continue
        matches = partial(matches_node, pod_template(workload).spec)
        if any(map(matches, deleted)) and not any(map(matches, api_state.nodes)):
            yield TIED_TO_DELETED_NODE.finding(
                f"the next run of {title_of(key)} requires a node that is replaced",
                [key],
                next_step="Change its node selector to a label that the new nodes have too",
            )


@runs_on(UpgradedPools)
def control_plane_during_upgrade(upgraded_pools: UpgradedPools) -> Iterator[Finding]:
    """Report the first step that takes down too many control plane nodes before their replacements exist."""
    control_plane = ControlPlaneNodes(upgraded_pools.result.api_state.loaded)
    for number, step in enumerate(upgraded_pools.result.steps, 1):
        nodes = {node.name for node in step.nodes[step.pool.max_surge :]}
        if reason := control_plane.outage(nodes):
            # Members can leave etcd one by one, as long as one is left. A node that only restarts keeps its data.
            is_lost = control_plane.is_proven and control_plane.names <= nodes
            weight = Weight.NOTE if step.pool.strategy.in_place else blocker_if(is_lost)
            yield CONTROL_PLANE_LOST.finding(f"step {number} stops the control plane, because {reason}", weight=weight)
            return


@runs_on(UpgradedPools)
def resources_unknown_to_karpenter(upgraded_pools: UpgradedPools) -> Iterator[Finding]:
    """Report the pods for which Karpenter launches no node. One that it launches for other pods may take them."""
    upgrade = upgraded_pools.result
    if not upgrade.api_state.all(NodePool):
        return
    from kschedctl.whatif.disruption.upgrade_karpenter import unprovisioned_requests

    nodes = [node for step in upgrade.steps for node in step.nodes]
    for (pool, resource), pods in group_pairs(unprovisioned_requests(upgrade.api_state, nodes, upgrade.pods)).items():
        workloads = sorted({pod.workload for pod in pods})
        yield UPGRADE_RESTRICTED.finding(
            f"Karpenter may launch no replacement node for {titles_of(workloads)}",
            workloads,
            evidence=[
                f"The pods request more {resource} than Karpenter expects of a new node in NodePool {pool}.",
                "It replaces their nodes only if they fit on other nodes that already run.",
            ],
            next_step=f"Before the upgrade, add {resource} to the capacity of a NodeOverlay for that NodePool",
            can_change="yes",
        )


def _upgrade_restrictions(upgrade_simulation: UpgradeSimulation) -> Iterator[str]:
    for pool in upgrade_simulation.pools:
        yield from pool.restrictions
        node_pool_name = pool.nodes[0].metadata.labels.get(NODE_POOL)
        if node_pool_name and upgrade_simulation.api_state.find(NodePool, node_pool_name) is None:
            yield (
                f"the input has no karpenter.sh/v1 NodePool {node_pool_name}, so its limits and budgets were not "
                "checked"
            )
    if delays := [text for text, is_blocking in upgrade_simulation.karpenter_obstacles.items() if not is_blocking]:
        yield f"an upgrade by Karpenter may have to wait: {format_names(delays)}"
