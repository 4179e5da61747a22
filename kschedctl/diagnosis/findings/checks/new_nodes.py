"""Checks for the start of the nodes that a simulation adds."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from textwrap import shorten

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.diagnosis.findings.failure_words import MAX_QUOTE
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, unknown_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import (
    Disruptions,
    NodeAutoscaling,
    PlannedNodes,
    SettledCluster,
    UpgradedPools,
)
from kschedctl.diagnosis.findings.wording import agreeing, kubectl_on, titles_of
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.karpenter import NodeClaim
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import duration_phrase
from kschedctl.simulation.nodes.agents.evidence import AgentEvidence
from kschedctl.simulation.nodes.agents.needs import is_needed_by_tracked, pods_without_driver
from kschedctl.simulation.nodes.agents.new_nodes import lacks_of_copy
from kschedctl.simulation.nodes.failed_boots import failed_boots, failing_condition, is_unregistered
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.simulation.recorded.records import Records, loaded_records
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.state.added_nodes import Lack
from kschedctl.simulation.store import Store
from kschedctl.whatif.scale_up.daemon_set_slots import crowded_out_pods
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.whatif.template_proposals import add_toleration, template_proposals

NODE_AGENT_KEPT_OFF = register(
    "node-agent-kept-off",
    Stage.START,
    Weight.BLOCKER,
    "A taint or an edit keeps a DaemonSet that sets up nodes off a new one. A note unless a pod there needs its CSI "
    "driver, or an upgrade waits for the node.",
    "new nodes are not set up",
    "Let that DaemonSet run on the new nodes",
    excuse=Excuse.SHARED,
)
NEW_NODE_NOT_READY = register(
    "new-node-not-ready",
    Stage.START,
    Weight.UNKNOWN,
    "The last real node like an assumed one has not registered or become ready in ten minutes. "
    "A note unless new nodes count.",
    "new nodes may not become ready",
    "Find out why that node does not become ready, and repair that first",
    can_change="yes",
    excuse=Excuse.SHARED,
)
DAEMONSET_SLOT_AT_RISK = register(
    "daemonset-slot-at-risk",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "Waiting pods can fill a new node before the pod of a DaemonSet that cannot preempt them is created. Uncertain "
    "only if those pods are already pending or the change rolls out that DaemonSet, and not in a plan or a drain.",
    "{} may get no pod on a new node",
    "Give the DaemonSet a PriorityClass above that of the waiting pods",
    can_change="yes",
    excuse=Excuse.SHARED,
)


@runs_on(SettledCluster)
def agents_of_new_nodes(settled: SettledCluster) -> Iterator[Finding]:
    """Report the pods that cannot start on a new node, and what else such nodes lack."""
    result = settled.result
    yield from _unmounted_volumes(result)
    api_state = result.api_state
    explained = {lack.effect for _, lack in pods_without_driver(api_state, result.tasks)}
    for lack in _distinct_lacks(result):
        # The cause of a pending pod says the same.
        if lack.effect not in explained and not any(
            is_needed_by_tracked(lack, pod, api_state) for pod in result.pending
        ):
            yield _finding(f"new nodes {lack.effect}", lack, Weight.NOTE)


@runs_on(UpgradedPools)
def agents_of_upgraded_nodes(upgraded: UpgradedPools) -> Iterator[Finding]:
    """Report new nodes that never finish starting, since an upgrade waits for each of them."""
    yield from _unmounted_volumes(upgraded.result)
    for lack in _distinct_lacks(upgraded.result):
        if lack.taint is not None:
            yield _finding(f"new nodes {lack.effect}", lack, Weight.BLOCKER)


@runs_on(SettledCluster)
def boots_of_added_nodes(settled: SettledCluster) -> Iterator[Finding]:
    """Hold the nodes that changes or autoscalers add against the last real ones."""
    yield from _boots_in(settled.result, is_upgrade=bool(settled.result.api_state.replacement_nodes))


@runs_on(PlannedNodes)
def boots_of_planned_nodes(planned: PlannedNodes) -> Iterator[Finding]:
    """Hold the nodes of a plan against the last real ones."""
    yield from _boots_in(planned.result, is_upgrade=False)


@runs_on(UpgradedPools)
def boots_of_upgraded_nodes(upgraded: UpgradedPools) -> Iterator[Finding]:
    """Report an upgrade that has already produced a node which does not start."""
    upgrade = upgraded.result
    records = loaded_records(upgrade.session.autoscaling.loaded)
    # Some platforms reimage nodes under their old names, so the old nodes stand for the new ones.
    nodes = [node for pool in upgrade.pools for node in pool.nodes]
    yield from _boot_findings(records, failed_boots(records, nodes, upgrade.api_state, is_upgrade=True))


@runs_on(NodeAutoscaling)
def boots_of_scale_up(autoscaling: NodeAutoscaling) -> Iterator[Finding]:
    """Hold the nodes of a scale-up against the last real ones."""
    if autoscaling.outcome is not None and (nodes := [each.node for each in autoscaling.outcome.scale_up.nodes]):
        records = loaded_records(autoscaling.session.autoscaling.loaded)
        after = Store(autoscaling.session.objects)
        for finding in _boot_findings(records, failed_boots(records, nodes, after, is_upgrade=False)):
            yield replace(finding, weight=unknown_if(autoscaling.counted))


def _boots_in(result: SimulationResult, *, is_upgrade: bool) -> Iterator[Finding]:
    api_state = result.api_state
    found = api_state.as_found
    if not (any(map(failing_condition, found.nodes)) or any(map(is_unregistered, found.all(NodeClaim)))):
        return
    records = loaded_records(result.session.autoscaling.loaded)
    nodes = [
        node
        for node in api_state.nodes
        if node.name in api_state.replacement_nodes or records.store.find(Node, node.name) is None
    ]
    yield from _boot_findings(records, failed_boots(records, nodes, api_state, is_upgrade=is_upgrade))


def _boot_findings(records: Records, failed_nodes: Sequence[Node | NodeClaim]) -> Iterator[Finding]:
    """Report the latest of some failed nodes."""
    if not failed_nodes:
        return
    node = max(failed_nodes, key=lambda node: node.metadata.creation_timestamp or "")
    age = duration_phrase(records.age(node.metadata.creation_timestamp) or 0)
    if isinstance(node, NodeClaim):
        key = WorkloadKey("NodeClaim", "", node.name)
        yield NEW_NODE_NOT_READY.finding(
            f"the last node like the new ones, that of NodeClaim {node.name}, has not registered in {age}",
            [key],
            next_step="Find out why that instance does not join the cluster, and repair that first",
            commands=[kubectl_on("describe", key)],
        )
        return
    condition = failing_condition(node)
    quote = shorten(condition.message or condition.reason, MAX_QUOTE, placeholder=" [...]") if condition else ""
    key = WorkloadKey("Node", "", node.name)
    yield NEW_NODE_NOT_READY.finding(
        f"the last node like the new ones, {node.name}, has not become ready in {age}",
        [key],
        evidence=[f'Its {condition.type} condition says: "{quote}".'] if condition and quote else [],
        commands=[kubectl_on("describe", key)],
    )


@runs_on(Disruptions)
def agents_of_replacement_nodes(disruptions: Disruptions) -> Iterator[Finding]:
    """Point out the nodes whose replacements would lack something, although no trial replaces a lost node."""
    api_state = disruptions.result.api_state
    if disruptions.reach is not None or not disruptions.survival.is_required:
        return
    found = api_state.as_found
    for node in AgentEvidence.of(found).samples if found.has_any(DaemonSet) else ():
        if lack := next(iter(lacks_of_copy(node, found, api_state)), None):
            # A taint that only some nodes of a pool have says nothing about their replacements.
            peers = (peer for peer in found.nodes if pool_or_instance_type(peer) == pool_or_instance_type(node))
            if all(taint in peer.spec.taints for peer in peers for taint in lack.obstacle.taints):
                yield _finding(f"new nodes like {node.name} would {lack.effect}", lack, Weight.NOTE)


def _distinct_lacks(result: SimulationResult) -> list[Lack]:
    """Return each lack once. A node that keeps a taint has no use for the rest."""
    lacks_by_node = (added.lacks for added in result.api_state.added_nodes.values() if added.lacks)
    lacks = (lack for lacks in lacks_by_node for lack in (lacks[:1] if lacks[0].taint else lacks))
    return list({(lack.effect, str(lack.obstacle)): lack for lack in lacks}.values())


def _unmounted_volumes(result: SimulationResult) -> Iterator[Finding]:
    stuck_pods = pods_without_driver(result.api_state, result.tasks)
    for pairs in group_pairs((lack.effect, (pod, lack)) for pod, lack in stuck_pods).values():
        workloads = list(dict.fromkeys(pod.workload for pod, _ in pairs))
        lack = pairs[0][1]
        message = f"new nodes {lack.effect} for the volumes of {titles_of(workloads)}"
        yield replace(_finding(message, lack, Weight.BLOCKER), blocks=tuple(workloads))


def _finding(message: str, lack: Lack, weight: Weight) -> Finding:
    obstacle = lack.obstacle
    key = workload_key(obstacle.agent)
    proposals: list[Proposal] = []
    if obstacle.taints:
        instruction = f"Tolerate {obstacle.taint_names}"
        proposals = template_proposals(key, instruction, "", *map(add_toleration, obstacle.taints))
    # A screen shows no evidence for a note.
    wording = (
        Wording(f"{message}, because {obstacle}") if weight is Weight.NOTE else Wording(message, (f"{obstacle}.",))
    )
    return NODE_AGENT_KEPT_OFF.finding(wording, [key], weight=weight, next_step=obstacle.advice, proposals=proposals)


@runs_on(SettledCluster)
def slots_of_daemon_sets(settled: SettledCluster) -> Iterator[Finding]:
    """Report the race for a new node.

    Nearly every cluster can lose it in some scale-up. So it is a doubt only if the question is about one of its
    sides: the DaemonSet, or pods that already wait. A plan or a count goes on to a further question, whose answer is
    the same whoever wins.
    """
    result = settled.result
    if not (result.api_state.added_nodes and (keys := {pod.workload for pod in crowded_out_pods(result)})):
        return
    doubted = set[WorkloadKey]()
    if not (settled.further.changes or settled.is_preparation):
        doubted.update(pod.workload for pod in crowded_out_pods(result, only_by_present_pods=True))
        doubted.update(keys.intersection(pod.workload for pod in result.tasks if pod.origin is PodOrigin.NEW))
    for group, weight in ((doubted, Weight.UNKNOWN), (keys - doubted, Weight.NOTE)):
        if group:
            yield DAEMONSET_SLOT_AT_RISK.finding(
                f"{titles_of(sorted(group))} may get no pod on a new node, because waiting pods can fill the node "
                "first",
                sorted(group),
                weight=weight,
                evidence=["Its pod is created only once the node is ready, and cannot preempt them."],
                next_step=f"Give {agreeing(group, 'it', 'them')} a PriorityClass above that of the waiting pods",
            )
