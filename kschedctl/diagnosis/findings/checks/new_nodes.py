"""Checks for the DaemonSets of the nodes that a simulation adds."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.control_plane.workloads import workload_key
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import Disruptions, SettledCluster, UpgradedPools
from kschedctl.diagnosis.findings.wording import titles_of
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.reporting.wording import Wording
from kschedctl.simulation.nodes.agents.evidence import AgentEvidence
from kschedctl.simulation.nodes.agents.needs import is_needed_by_tracked, pods_without_driver
from kschedctl.simulation.nodes.agents.new_nodes import lacks_of_copy
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.state.added_nodes import Lack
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
DAEMONSET_SLOT_AT_RISK = register(
    "daemonset-slot-at-risk",
    Stage.SCHEDULE,
    Weight.NOTE,
    "Waiting pods can fill a new node before the pod of a DaemonSet that cannot preempt them is created.",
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
    """Warn of a race that nearly every cluster has, and that therefore does not change the verdict."""
    if not settled.result.api_state.added_nodes:
        return
    if keys := sorted({pod.workload for pod in crowded_out_pods(settled.result)}):
        yield DAEMONSET_SLOT_AT_RISK.finding(
            f"{titles_of(keys)} may get no pod on a new node, because waiting pods can fill the node first",
            keys,
            evidence=["Its pod is created only once the node is ready, and cannot preempt them."],
            next_step=f"Give {'it' if len(keys) == 1 else 'them'} a PriorityClass above that of the waiting pods",
        )
